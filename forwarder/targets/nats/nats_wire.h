// The wire contract of the NATS target: what a record becomes on its way, and what an answer to it means. Pure.
//
// Subject and payload as they are. The producer's headers are kept, but for those that instruct a server (the id for
// its duplicate check, what it expects of the stream, roll-up): they were meant for the server that the message came
// from, are true of no other, and travel under Holdfast- instead of Nats-. Added: Nats-Msg-Id (the key) and the
// Holdfast- headers; what the target expects of the stream, where it is told to; and Holdfast-Subject, the subject as
// it came, where the record goes to another one.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/nats/header_block.h"
#include "forwarder/target.h"
#include "forwarder/targets/nats/nats_bucket.h"

namespace holdfast {

inline constexpr std::string_view kIdHeader = "Nats-Msg-Id";
inline constexpr std::string_view kBucketOperation = "KV-Operation";

// Where a target's records go.
struct NatsDestination {
  std::string stream;                      // the only one that may take them; empty: whichever takes the subject
  std::optional<SubjectTemplate> subject;  // none: that of the record
  std::optional<NatsBucket> bucket;        // a key-value bucket, in place of stream and subject
  std::string domain = {};                 // the JetStream domain of the stream; empty: found out
  bool provenance = false;                 // adds the header of provenance_header.h
  bool skips_existing = false;             // on_existing = "skip"
};

// What is true of one publish and not of the record.
struct Wire {
  std::string subject;                           // where it goes
  std::string stream{};                          // empty: whichever takes it
  bool bucket = false;                           // a value of a key, so that no header may make it a deletion
  std::optional<std::uint64_t> expected_last{};  // the subject's last message; 0: there is none
  bool provenance = false;
};

// Nothing: the template makes no subject or key of it that can be sent.
std::optional<Wire> wire_for(const Delivery& delivery, const NatsDestination& to, const std::string& site);

// Replaces the content of `headers`.
void wire_headers(const Delivery& delivery, const std::string& site, const Wire& wire, HeaderBlock& headers);

// Why it cannot be sent to a server that takes `max_payload` bytes of headers and payload; nothing: it can.
std::optional<Outcome> refuse_unsent(const Wire& wire, const HeaderBlock& headers, ByteView payload,
                                     std::size_t max_payload);

// The bytes that a message takes in a file store.
std::size_t stored_size(const Wire& wire, const HeaderBlock& headers, ByteView payload);
// A file store cannot read back more than 32 MiB, although older servers confirm it. The margin is for the framing
// that a cluster adds.
inline constexpr std::size_t kMaxStoredSize = (32u << 20) - 512;

// What the server said of one record: a status of its own (0: none) or a document. Nothing: this is no answer of
// JetStream's (something else listens on the subject and answered too), so another may still come.
std::optional<Outcome> outcome_of_answer(int status, std::string_view document);
// Of such an outcome: the subject's last message is another one than was expected.
bool says_taken(const Outcome& outcome);
// The stream refuses further messages on this subject. It may hold this very record.
bool says_subject_full(const Outcome& outcome);

}  // namespace holdfast
