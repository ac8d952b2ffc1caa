// How a CSV row's record carries the remarks that were skipped before it (docs/reference/sources/csv.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/encoding/percent_decoding.h"
#include "spool/base/text_encoding.h"
#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::string_view kRemarksHeader = "Holdfast-Remarks";  // percent-encoded
// In tables and points. The prefix keeps it apart from a logger's own column.
inline constexpr std::string_view kRemarksField = "holdfast_remarks";

// UTF-8 without NUL. Empty if the record has none.
inline std::string remarks_of(const Envelope& envelope) {
  const std::string_view header = find_header(envelope, kRemarksHeader).value_or("");
  if (header.empty()) return {};
  std::string text = percent_decoded(header).value_or(std::string(header));
  std::erase(text, '\0');
  return replace_invalid_utf8(text);
}

}  // namespace holdfast
