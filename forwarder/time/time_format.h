// An entry of a table's `time_formats`: reads a time by a format of strptime(3), with English names. Pure.
//
// The C library does the parsing, because cctz's parser ignores the day of the year, which many loggers write.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

class TimeFormat {
 public:
  // Refuses a format that could give a wrong time. An error's text is the rest of a sentence.
  static Result<TimeFormat> parse(std::string_view text);

  // The time in ISO 8601, with an offset only if the format has one. Nothing unless all of `text` is a valid time.
  std::optional<std::string> read(std::string_view text) const;
  const std::string& text() const { return text_; }

 private:
  bool has_any_of(std::string_view letters) const { return letters_.find_first_of(letters) != std::string::npos; }
  Result<void> append(std::string_view text);
  std::string take_fraction(std::string& text) const;

  std::string text_;                   // as configured
  std::string format_;                 // for strptime
  std::string letters_;                // of its conversions
  std::size_t seconds_end_ = 0;        // in format_, if a fraction may follow there
  std::vector<std::string> touching_;  // pairs of numbers without a separator, like "%H%M"
};

}  // namespace holdfast
