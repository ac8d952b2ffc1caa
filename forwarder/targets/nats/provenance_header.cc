#include "forwarder/targets/nats/provenance_header.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/settings/rules.h"
#include "spool/record/copy_key.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// Targets rely on these limits for paths and headers, as they do for the records of a bundle.
bool has_valid_names(const RecordBody& body, const Provenance& provenance) {
  constexpr std::size_t kLongestProvenanceSite = 64;
  return is_printable_word(provenance.site, kLongestProvenanceSite, "/") && !is_copy_key(body.key) &&
         is_printable_word(body.key, body.key.size(), "") && valid_subject(body.envelope.subject);
}

// A headers-only consumer adds this header when it removes the payload.
bool lost_its_payload(const Envelope& message, const Envelope& original) {
  const auto sizes = [](const Envelope& one) {
    return std::ranges::count(one.headers, std::string_view("Nats-Msg-Size"), &Header::name);
  };
  return message.payload.empty() && sizes(message) > sizes(original);
}

}  // namespace

std::string provenance_header(const DueRecord& record, const std::string& site) {
  const Envelope& whole = record.envelope;
  std::vector<Header> headers = whole.headers;
  std::erase_if(headers, [&](const Header& header) { return is_withheld_from_nats(header, whole); });
  const Envelope without_payload{.source = whole.source,
                                 .subject = whole.subject,
                                 .headers = std::move(headers),
                                 .payload = {},
                                 .origin = whole.origin,
                                 .payload_omitted = whole.payload_omitted,
                                 .original_size = whole.original_size,
                                 .provenance = Provenance{record.site(site), record.first_accepted()},
                                 .reading = whole.reading};
  Bytes bytes{record.first_priority()};
  encode_body(record.key, without_payload, bytes);
  return to_base64(bytes);
}

std::optional<RestoredIdentity> restore_from_provenance(Envelope& message) {
  if (message.headers.empty() || message.headers.front().name != kProvenanceHeader) return std::nullopt;
  const auto bytes = from_base64(message.headers.front().value);
  if (!bytes || bytes->empty() || bytes->front() >= kPriorities) return std::nullopt;
  auto body = decode_body(ByteView(*bytes).subspan(1));
  if (!body) return std::nullopt;
  Envelope& original = body->envelope;
  if (!original.provenance || original.provenance->via != Origin() || !original.payload.empty()) return std::nullopt;
  if (!has_valid_names(*body, *original.provenance) || lost_its_payload(message, original)) return std::nullopt;
  if (original.payload_omitted && !message.payload.empty()) return std::nullopt;

  original.provenance->via = std::move(message.origin);
  original.payload = std::move(message.payload);
  message = std::move(original);
  return RestoredIdentity{std::move(body->key), bytes->front()};
}

}  // namespace holdfast
