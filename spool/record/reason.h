// Why a record was set aside, or left without being delivered. Numbers are on disk (notes, index) and never reused.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace holdfast {

enum class Reason : std::uint16_t {
  none = 0,
  // refused at the intake
  no_identity = 1,          // the strategy finds no key in it
  no_route = 2,             // no route matches its subject
  too_large = 3,            // above what a record may be
  undecodable_headers = 4,  // headers that the client library cannot read
  payload_omitted = 5,      // a payload-derived identity and no payload
  // the identity is a field of the payload, and
  not_json = 6,              // the payload is not JSON, and its path leads nowhere else
  field_missing = 7,         // it is not there, or what should hold it is no object
  field_null = 8,            // it is null
  field_object = 9,          // an object
  field_array = 10,          // an array
  field_empty = 11,          // an empty string
  identity_too_long = 12,    // a string of more than 1 MiB (a message id, too)
  field_absurd_number = 13,  // a number of more than 100 characters when it is written out
  field_repeated = 14,       // an object on the way to it has the same key twice
  // the source has `provenance = true`
  no_provenance = 15,  // the message does not begin with a valid Holdfast-Provenance header
  // the source has `split = "csv"`
  bad_row = 16,  // the payload is the text of a row that could not be converted
  // found in custody
  conflict = 20,          // same identity as an earlier record, other content
  duplicate_record = 21,  // of 0.1.0: same identity and content as an earlier record
  duplicate = 25,         // same identity and content as an earlier message, kept because the source asks for it
  damaged = 22,           // bytes that are not what was written
  unopenable = 23,        // sealed with a key that is not there, or altered
  undecodable = 24,       // opened, but not a record body that this version knows
  unfiled = 26,           // sound, but no file could be made of it: directory out of reach, or name taken
  // said by a target, which has accepted others since
  rejected = 40,          // the request was malformed for it (400, 422, a schema)
  oversize = 41,          // above what it takes
  unencodable = 42,       // the target's protocol cannot carry it (a header, a subject, a name)
  exists_otherwise = 43,  // it has other content under the same key
  // A target has refused some of its items, and may have stored others. A repeat would store those twice, so this
  // rejection is final at once (D1), and `requeue_every` leaves it alone.
  partly_stored = 44,  // receipts use 45 (forwarder/bundle/FORMAT.md)
  // found before it is sent
  bad_time = 46,  // its source names a time that cannot be read
  // decided by an operator or a policy
  discarded = 60,
  expired = 61,
};

// The snake_case name, as shown and as written in --json.
std::string_view reason_text(Reason reason);
std::optional<Reason> reason_from_text(std::string_view text);

}  // namespace holdfast
