#include "forwarder/targets/coherence/coherence_entry.h"

#include <boost/json.hpp>
#include <utility>

#include "forwarder/encoding/file_content.h"
#include "forwarder/encoding/json_document.h"

namespace holdfast {
namespace {

// Coherence turns an integer beyond a Java long into a double. It also miscounts the digits of one that is very close
// below a power of ten, such as 99999999999999999, and returns it with a stray byte.
bool is_unsafe_integer(std::string_view digits) {
  constexpr std::string_view kLargest = "9223372036854775807", kNines = "99999999999999";
  if (digits.starts_with('-')) digits.remove_prefix(1);
  return digits.starts_with(kNines) || std::pair(digits.size(), digits) > std::pair(kLargest.size(), kLargest);
}

// A quote within a string is escaped, so the search can only find the member itself.
void quote_if_unsafe(std::string& document, std::string_view member) {
  const std::size_t found = document.rfind(member);
  if (found == std::string::npos) return;
  const std::size_t begin = found + member.size(), end = document.find_first_of(",}", begin);
  if (!is_unsafe_integer(std::string_view(document).substr(begin, end - begin))) return;
  document.insert(end, 1, '"');
  document.insert(begin, 1, '"');
}

}  // namespace

std::string coherence_key(std::string_view prefix, std::string_view wire_key) {
  return boost::json::serialize(boost::json::string(std::string(prefix).append(wire_key)));
}

std::string coherence_value(const Delivery& delivery) {
  std::string document(as_text(FileContent(*delivery.record, delivery.wire_key, FileFormat::json).bytes()));
  document.pop_back();  // the newline
  quote_if_unsafe(document, "\"sequence\":");
  quote_if_unsafe(document, "\"timestamp_ns\":");
  if (delivery.record->envelope.payload_omitted) quote_if_unsafe(document, "\"original_size\":");
  return document;
}

CoherenceMatch compare_coherence_values(std::string_view ours, std::string_view stored) {
  const boost::json::value sent = parse_json_document(ours), held = parse_json_document(stored);
  if (!sent.is_object() || !held.is_object()) return CoherenceMatch::different;
  const boost::json::object &expected = sent.get_object(), &found = held.get_object();
  CoherenceMatch match = CoherenceMatch::identical;
  for (const auto& member : expected) {
    const boost::json::value* other = found.if_contains(member.key());
    if (other != nullptr && *other == member.value()) continue;
    const std::string_view name = member.key();
    if (name.starts_with("key") || name.starts_with("subject") || name == "payload") return CoherenceMatch::different;
    match = CoherenceMatch::same_record;
  }
  return expected.empty() ? CoherenceMatch::different : match;
}

}  // namespace holdfast
