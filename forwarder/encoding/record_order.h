// What a record says about its order (D5 and D14 in forwarder/delivery/RULES.md). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_piece.h"
#include "spool/due.h"

namespace holdfast {

// Whether it may replace what an earlier record of its subject has said. A file does not.
inline bool may_be_state(const Envelope& envelope) {
  return !is_whole_file(envelope) && !is_piece(envelope);
}

// Carries a device's keep_order in bundles and in the hub's spool. No other target gets it.
inline constexpr std::string_view kOrderHeader = "Holdfast-Order";

inline void add_order_header(Envelope& envelope) {
  if (!find_header(envelope, kOrderHeader)) envelope.headers.push_back({std::string(kOrderHeader), ""});
}

// Turns that header of another device's record into a DueRecord::shared_order of its subject alone.
inline void take_order_header(DueRecord& record) {
  const auto is_mark = [](const Header& header) { return header.name == kOrderHeader; };
  if (record.from_other_device() && std::erase_if(record.envelope.headers, is_mark) > 0)
    record.shared_order = '>' + record.envelope.subject;
}

}  // namespace holdfast
