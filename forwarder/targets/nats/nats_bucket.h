// A key-value bucket of JetStream (NATS ADR-8) as the place that records go to: keys, and what is there already. Both
// are specified in docs/reference/targets/nats.md, "Key-value buckets". Pure.
//
// A key that was deleted or purged has no value, only a marker: it is created again, on the marker's revision.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/nats/nats_messages.h"
#include "forwarder/clients/on_existing.h"
#include "forwarder/clients/subject_template.h"
#include "forwarder/target.h"

namespace holdfast {

struct NatsBucket {
  std::string name;
  std::optional<SubjectTemplate> key;  // none: the wire key
  OnExisting existing = OnExisting::fail;
};

bool valid_bucket_name(std::string_view name);  // letters, digits, - and _; at most 200
// The text around the variables of a key's template: bytes that a key may have, and no dots that it may not.
bool valid_key_template(std::string_view text);

std::string bucket_stream(std::string_view bucket);
// Nothing: a name that is empty or longer than a subject can be.
std::optional<std::string> bucket_subject(std::string_view bucket, std::string_view name);

// What the last message on a key says of a record that was not created because there is one.
struct ExistingVerdict {
  std::optional<Outcome> outcome;
  std::uint64_t revision = 0;  // without an outcome: of the marker that may be replaced
};
ExistingVerdict judge_existing(const StoredContent& existing, const Delivery& delivery, OnExisting policy);

// The message is this record's: its wire key, and its payload.
bool is_same_message(const StoredContent& stored, const Delivery& delivery);

}  // namespace holdfast
