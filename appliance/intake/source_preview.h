// What a source type needs to show `holdfast preview` the messages that it would make of a producer's input.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "appliance/base/json.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/intake/source.h"

namespace holdfast {

struct SourcePreview {
  // Called for each message. `detail` says more about an unreadable one.
  std::function<void(Incoming message, std::string_view detail)> take;
  std::function<void(const std::string&)> warn;
  std::string file_name{};  // of the input, without its directory; empty for standard input
  OriginCounter origins{};
  std::uint64_t inputs = 0;  // for a source that numbers them
  Json csv{};                // output: the settings with which a CSV file was read
  Json csv_lines{};          // output: its lines that are not rows
};

}  // namespace holdfast
