#include "forwarder/producer_request.h"

#include <algorithm>

#include "crypto/text.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::string_view kHasBodyHeader = "Holdfast-Has-Body";

bool payload_equals_query(const Envelope& envelope) {
  return !envelope.payload.empty() && as_text(envelope.payload) == producer_query(envelope);
}

}  // namespace

std::string producer_path(const Envelope& envelope) {
  if (const auto target = find_header(envelope, kPathHeader)) return std::string(target->substr(0, target->find('?')));
  std::string path = '/' + envelope.subject;
  std::ranges::replace(path, '.', '/');
  return path;
}

std::string_view producer_query(const Envelope& envelope) {
  const std::string_view target = find_header(envelope, kPathHeader).value_or("");
  const std::size_t mark = target.find('?');
  return mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

bool payload_is_query(const Envelope& envelope) {
  return payload_equals_query(envelope) && !find_header(envelope, kHasBodyHeader);
}

void mark_payload_as_body(Envelope& envelope) {
  if (payload_equals_query(envelope)) envelope.headers.push_back({std::string(kHasBodyHeader), "1"});
}

void note_dropped_query(RetentionCheck& retention, const Envelope& envelope, const char* remedy) {
  if (producer_query(envelope).empty() || payload_equals_query(envelope)) return;
  (void)retention.verify("dropped query", system_clock(), [remedy] {
    return std::vector<RetentionFinding>{
        {Risk::weak, kQueryDropped,
         std::string("records are delivered without their request's query. To keep it, ") + remedy}};
  });
}

}  // namespace holdfast
