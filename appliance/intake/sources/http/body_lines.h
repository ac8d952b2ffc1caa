// Walks through the non-empty lines of a request's body, in constant memory. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "appliance/intake/rows/line_splitter.h"

namespace holdfast {

class BodyLines {
 public:
  // With `keeps_points_whole`, a line break in a string of InfluxDB's line protocol does not end a line.
  explicit BodyLines(bool keeps_points_whole, const Charset& encoding = {})
      : keeps_points_whole_(keeps_points_whole), splitter_(encoding) {}

  // Each call must get the same body. Returns the next line in the body's encoding, or nothing at the end. An error
  // means that the body is not text that can be split.
  Result<std::optional<std::string_view>> next(std::string_view body);

  // That of the line that next() has returned last, from 1.
  std::size_t number() const { return number_; }
  const LineSplitter& splitter() const { return splitter_; }

 private:
  bool keeps_points_whole_;
  LineSplitter splitter_;
  std::size_t offset_ = 0, number_ = 0;
};

}  // namespace holdfast
