#include "forwarder/targets/nats/nats_bucket.h"

#include <algorithm>

#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/targets/nats/nats_wire.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostBucketName = 200;  // with KV_ before it, a stream's name
constexpr std::string_view kReserved = "_kv";

std::string escape_key(std::string_view name) {
  return hex_escaped(name, '=', [&](char c, std::size_t n) {
    const bool inner_dot = c == '.' && n > 0 && n + 1 < name.size() && name[n - 1] != '.';
    const bool reserved = n == 0 && name.starts_with(kReserved);
    return (is_alphanumeric_or(c, "-_/") && !reserved) || inner_dot;
  });
}

std::string_view value_of(const std::vector<Header>& headers, std::string_view name) {
  const auto found = std::find_if(headers.begin(), headers.end(),
                                  [&](const Header& header) { return equal_ignoring_case(header.name, name); });
  return found == headers.end() ? std::string_view() : std::string_view(found->value);
}

// Deleted or purged by a client, or by the server when its time was over (Nats-Marker-Reason, nats-server 2.11).
bool is_marker(const StoredContent& stored) {
  const std::string_view operation = value_of(stored.headers, kBucketOperation);
  return operation == "DEL" || operation == "PURGE" || !value_of(stored.headers, "Nats-Marker-Reason").empty();
}

}  // namespace

bool valid_bucket_name(std::string_view name) {
  return !name.empty() && name.size() <= kMostBucketName && is_alphanumeric_or(name, "-_");
}

bool valid_key_template(std::string_view text) {
  const auto parsed = SubjectTemplate::parse(text);
  return parsed && escape_key(parsed->shape()) == parsed->shape();
}

std::string bucket_stream(std::string_view bucket) {
  return std::string("KV_").append(bucket);
}

std::optional<std::string> bucket_subject(std::string_view bucket, std::string_view name) {
  if (name.empty()) return std::nullopt;
  std::string subject = std::string("$KV.").append(bucket).append(".").append(escape_key(name));
  if (!subject_fits_wire(subject)) return std::nullopt;
  return subject;
}

bool is_same_message(const StoredContent& stored, const Delivery& delivery) {
  return value_of(stored.headers, kIdHeader) == delivery.wire_key &&
         stored.payload == delivery.record->envelope.payload;
}

ExistingVerdict judge_existing(const StoredContent& existing, const Delivery& delivery, OnExisting policy) {
  if (is_marker(existing)) return {std::nullopt, existing.place.sequence};
  // The record was not stored, so it cannot count as a replacement.
  const OnExisting kept = policy == OnExisting::replace ? OnExisting::fail : policy;
  return {outcome_of_existing(kept, is_same_message(existing, delivery)), 0};
}

}  // namespace holdfast
