#include "appliance/intake/sources/mqtt/mqtt_own_output.h"

#include <algorithm>
#include <functional>

#include "appliance/intake/subject_route.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/percent_decoding.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kOwnOutputBuckets = std::size_t{1} << 14;  // 65,536 records in 1 MiB
constexpr std::size_t kOwnOutputSubjects = 4096, kOwnOutputSubjectBytes = std::size_t{256} << 10;
// A record may return on another route, for further processing. So many passes are a cycle through several routes.
constexpr std::uint8_t kOwnOutputPasses = 4;
constexpr std::size_t kMostLaterSites = 16;  // in one loop
constexpr std::string_view kForwardedHeaderPrefix = "Holdfast-Header-";

// FNV-1a, because std::hash has only 32 bits on some devices.
std::uint64_t own_key_hash(std::string_view key) {
  std::uint64_t hash = 0xcbf29ce484222325U;
  for (const char c : key) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3U;
  return hash;
}

std::size_t own_bucket_of(std::uint64_t key_hash) {
  return static_cast<std::size_t>((key_hash ^ (key_hash >> 32U)) % kOwnOutputBuckets);
}

// Not cryptographic: a publisher that forges a match only suppresses its own message.
std::uint32_t own_payload_hash(ByteView payload) {
  return static_cast<std::uint32_t>(std::hash<std::string_view>()(as_text(payload)));
}

// Whether it starts as `body = "envelope"` does for this key (forwarder/encoding/file_content.h).
bool is_envelope_of(std::string_view key, ByteView payload) {
  std::string start = R"({"key":")";
  append_json_escaped(start, key, JsonEscapes::numeric_controls);
  return as_text(payload).starts_with(start + R"(","subject)");
}

}  // namespace

MqttOwnOutput::MqttOwnOutput() : buckets_(kOwnOutputBuckets), subjects_(1) {}

MqttOwnOutput::Entry MqttOwnOutput::find(const Claim& claim) const {
  std::string key(claim.key);
  for (std::size_t site = 0; site < claim.later_sites; ++site) key = percent_decoded(key).value_or("");
  const std::uint64_t hash = own_key_hash(key);
  const Bucket& bucket = buckets_[own_bucket_of(hash)];
  const auto found = std::ranges::find(bucket, hash, &Entry::key_hash);
  return found == bucket.end() ? Entry() : *found;
}

// Each site puts its key before those that it has received.
std::optional<OwnOutput::Claim> MqttOwnOutput::latest_known(const Envelope& message) const {
  for (const Header& header : message.headers) {
    Claim claim;
    claim.key = header.value;
    std::string_view name = header.name;
    for (; name.starts_with(kForwardedHeaderPrefix) && claim.later_sites < kMostLaterSites; ++claim.later_sites)
      name.remove_prefix(kForwardedHeaderPrefix.size());
    if (equal_ignoring_case(name, kIdempotencyKeyHeader) && find(claim).passes > 0) return claim;
  }
  return std::nullopt;
}

std::uint16_t MqttOwnOutput::subject_index(const std::string& subject) {
  if (const auto found = subject_indexes_.find(subject); found != subject_indexes_.end()) return found->second;
  if (subjects_.size() > kOwnOutputSubjects || subject_bytes_ + subject.size() > kOwnOutputSubjectBytes) return 0;
  subject_bytes_ += subject.size();
  subjects_.push_back(subject);
  return subject_indexes_[subject] = static_cast<std::uint16_t>(subjects_.size() - 1);
}

void MqttOwnOutput::note(const DueRecord& record) {
  Entry entry{own_key_hash(wire_key(record.key)), own_payload_hash(record.envelope.payload), 0, 1};
  const std::lock_guard lock(mutex_);
  entry.subject = subject_index(record.envelope.subject);
  if (const auto earlier = latest_known(record.envelope))
    entry.passes = static_cast<std::uint8_t>(std::min(find(*earlier).passes + 1, +kOwnOutputPasses));
  // It replaces its own earlier entry, or else the oldest.
  Bucket& bucket = buckets_[own_bucket_of(entry.key_hash)];
  const auto replaced = std::ranges::find(bucket.begin(), bucket.end() - 1, entry.key_hash, &Entry::key_hash);
  std::copy_backward(bucket.begin(), replaced, replaced + 1);
  bucket.front() = entry;
}

std::optional<OwnOutput::Claim> MqttOwnOutput::claim(const Envelope& message) const {
  if (!find_header(message, kIdempotencyKeyHeader)) return std::nullopt;
  const std::lock_guard lock(mutex_);
  return latest_known(message);
}

bool MqttOwnOutput::would_loop(const Claim& claim, const Envelope& message, const Router& router) const {
  const std::lock_guard lock(mutex_);
  const Entry entry = find(claim);
  if (entry.passes >= kOwnOutputPasses) return true;
  if (entry.subject == 0) return false;  // its route is unknown, and a few more copies are better than a loss
  return route_of_subject(router, message.subject, message) ==
         route_of_subject(router, subjects_[entry.subject], message);
}

bool MqttOwnOutput::remembers(const Claim& claim, const Envelope& message) const {
  const std::uint32_t payload_hash = own_payload_hash(message.payload);
  const std::lock_guard lock(mutex_);
  const Entry entry = find(claim);
  return entry.passes > 0 && (entry.payload_hash == payload_hash || is_envelope_of(claim.key, message.payload));
}

}  // namespace holdfast
