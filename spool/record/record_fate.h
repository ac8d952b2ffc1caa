// What has become of a record. The numbers are stored in the index, and the names are shown to producers. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace holdfast {

enum class RecordFate : std::uint8_t {
  unknown,  // it is no longer here, and may or may not have been delivered
  queued,
  delivered,  // to every required target
  quarantined,
  expired,
  evicted,
  discarded,
  lost,
};

inline std::string_view fate_name(RecordFate fate) {
  constexpr std::array<std::string_view, 8> kNames{"unknown", "queued",  "delivered", "quarantined",
                                                   "expired", "evicted", "discarded", "lost"};
  return kNames.at(static_cast<std::size_t>(fate));
}

}  // namespace holdfast
