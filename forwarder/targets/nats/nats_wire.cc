#include "forwarder/targets/nats/nats_wire.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_messages.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/targets/nats/provenance_header.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kServerPrefix = "Nats-";
constexpr std::string_view kOurPrefix = "Holdfast-";

constexpr int kUnavailable = 503;
constexpr int kTooManyRequests = 10167;
constexpr std::string_view kSubjectFull =
    "the stream is at its per-subject limit (error 10077); raise max_msgs_per_subject or remove the earlier message";

constexpr std::string_view kStreamHeader = "Nats-Expected-Stream";
constexpr std::string_view kLastHeader = "Nats-Expected-Last-Subject-Sequence";

// Those of later servers too: a time to live would let a record go, a batch would never be acknowledged by itself.
constexpr std::array<std::string_view, 9> kInstructions = {kIdHeader,
                                                           "Nats-Rollup",
                                                           "Nats-TTL",
                                                           "Nats-Incr",
                                                           "Nats-Counter-Sources",
                                                           "Nats-Marker-Reason",
                                                           "Nats-Stream-Source",
                                                           "Nats-Stream-Identity",
                                                           "Nats-Required-Api-Level"};
constexpr std::array<std::string_view, 4> kInstructionPrefixes = {"Nats-Expected-", "Nats-Schedule", "Nats-Batch-",
                                                                  "Nats-Trace-"};

bool is_instruction(std::string_view name) {
  const auto is = [&](std::string_view other) { return equal_ignoring_case(name, other); };
  const auto begins = [&](std::string_view prefix) {
    return equal_ignoring_case(name.substr(0, prefix.size()), prefix);
  };
  return std::ranges::any_of(kInstructions, is) || std::ranges::any_of(kInstructionPrefixes, begins);
}

// The server has one error number for every failure of its store.
Outcome outcome_of_store_failure(ApiError error) {
  const auto says = [&](std::string_view part) { return error.words.find(part) != std::string::npos; };
  if (says("too large") || says("to large")) return rejected(Reason::oversize, std::move(error.words));
  if (says("per subject")) {
    Outcome hold = with_detail(hold_lane("stream_full"), std::string(kSubjectFull));
    hold.scope = FailureScope::subject;
    return hold;
  }
  if (says("maximum")) return hold_lane("stream_full");
  return with_detail(hold_lane("stream_full"),
                     "the stream could not store the record (error 10077); see the server's log");
}

// By what could make it succeed later; an error that is not known is not a verdict on the record.
Outcome outcome_of_error(ApiError error) {
  // Of a cluster whose stream is between two leaders: it has no code for that.
  if (error.code == kUnavailable && error.err_code == 0) return retry("in_progress");
  if (error.err_code == kTooManyRequests) return retry("stream_busy");
  switch (static_cast<ApiCode>(error.err_code)) {
    case ApiCode::too_large:
    case ApiCode::header_too_large:
      return rejected(Reason::oversize, std::move(error.words));
    case ApiCode::store_failed:
      return outcome_of_store_failure(std::move(error));
    case ApiCode::account_full:
    case ApiCode::no_resources:
    case ApiCode::no_storage:
      return hold_lane("no_resources");
    case ApiCode::wrong_stream:
      return hold_lane("wrong_stream");
    case ApiCode::stream_sealed:
      return hold_lane("stream_sealed");
    case ApiCode::stream_not_found:
    case ApiCode::stream_offline:
    case ApiCode::not_enabled:
    case ApiCode::not_enabled_for_account:
      return hold_lane("no_stream");
    case ApiCode::wrong_last_sequence:
    case ApiCode::wrong_last_sequence_meanwhile:
      return retry("key_taken");
    case ApiCode::duplicate_in_progress:
      return retry("in_progress");
    default:
      return with_detail(hold_lane("unknown_error"),
                         fmt::format("JetStream returned error {} (status {})", error.err_code, error.code));
  }
}

}  // namespace

std::optional<Wire> wire_for(const Delivery& delivery, const NatsDestination& to, const std::string& site) {
  Wire wire;
  wire.stream = to.stream;
  wire.provenance = to.provenance;
  if (to.bucket) {
    const auto name = to.bucket->key ? to.bucket->key->render(delivery, site) : delivery.wire_key;
    auto subject = name ? bucket_subject(to.bucket->name, *name) : std::nullopt;
    if (!subject) return std::nullopt;
    wire.subject = *std::move(subject);
    wire.stream = bucket_stream(to.bucket->name);
    wire.bucket = true;
    if (to.bucket->existing != OnExisting::replace) wire.expected_last = 0;
    return wire;
  }
  if (!to.subject) {
    wire.subject = delivery.record->envelope.subject;
    return wire;
  }
  auto subject = to.subject->render(delivery, site);
  if (!subject || !subject_fits_wire(*subject)) return std::nullopt;
  wire.subject = *std::move(subject);
  return wire;
}

void wire_headers(const Delivery& delivery, const std::string& site, const Wire& wire, HeaderBlock& headers) {
  const DueRecord& record = *delivery.record;
  const Envelope& envelope = record.envelope;
  const auto add_number = [&](std::string_view name, std::uint64_t number) {
    const fmt::format_int digits(number);
    headers.add_generated(name, {digits.data(), digits.size()});
  };
  headers.clear();
  if (wire.provenance) headers.add_generated(kProvenanceHeader, provenance_header(record, site));
  headers.add(kIdHeader, delivery.wire_key);
  if (!wire.stream.empty()) headers.add(kStreamHeader, wire.stream);
  if (wire.expected_last) add_number(kLastHeader, *wire.expected_last);
  if (wire.subject != envelope.subject) headers.add("Holdfast-Subject", envelope.subject);
  headers.add("Holdfast-Site", delivery.record->site(site));
  if (!envelope.origin.stream.empty()) {
    headers.add("Holdfast-Stream", envelope.origin.stream);
    add_number("Holdfast-Sequence", envelope.origin.sequence);
  }
  const Acceptance accepted = record.first_accepted();
  if (accepted.sequence > 0) add_number("Holdfast-Spool-Sequence", accepted.sequence);
  headers.add_generated("Holdfast-Accepted-At", format_time(accepted.wall_ns));
  headers.add_generated("Holdfast-Clock", accepted.clock_trusted ? "trusted" : "untrusted");
  for (const Header& header : envelope.headers) {
    if (is_withheld_from_nats(header, envelope)) continue;
    if (wire.provenance && !valid_header(header.name, header.value)) continue;  // the provenance carries it
    if (wire.bucket && equal_ignoring_case(header.name, kBucketOperation)) {
      headers.add(std::string(kOurPrefix).append(header.name), header.value);
    } else if (!is_instruction(header.name)) {
      headers.add(header.name, header.value);
    } else if (header.value != delivery.wire_key || !equal_ignoring_case(header.name, kIdHeader)) {
      headers.add(std::string(kOurPrefix).append(header.name, kServerPrefix.size()), header.value);
    }
  }
}

std::optional<Outcome> refuse_unsent(const Wire& wire, const HeaderBlock& headers, ByteView payload,
                                     std::size_t max_payload) {
  if (!subject_fits_wire(wire.subject) || !headers.valid()) return rejected(Reason::unencodable);
  if (headers.bytes() + payload.size() > max_payload) return rejected(Reason::oversize);
  return std::nullopt;
}

std::size_t stored_size(const Wire& wire, const HeaderBlock& headers, ByteView payload) {
  constexpr std::size_t kFraming = 34;
  return kFraming + wire.subject.size() + headers.bytes() + payload.size();
}

std::optional<Outcome> outcome_of_answer(int status, std::string_view document) {
  if (status == kUnavailable)  // no responders
    return with_detail(hold_lane("no_stream"),
                       "no stream matches the subject, or its cluster is electing a leader; add the subject to a "
                       "stream, or enable JetStream and create one");
  if (status != 0) return with_detail(hold_lane("unknown_error"), fmt::format("the server returned status {}", status));
  auto answer = parse_pub_ack(document);
  if (auto* error = std::get_if<ApiError>(&answer)) {
    if (error->code == 0) return std::nullopt;
    return outcome_of_error(std::move(*error));
  }
  Outcome outcome = accepted(std::get<PubAck>(answer).duplicate ? OutcomeKind::duplicate : OutcomeKind::delivered);
  outcome.is_unchecked = outcome.kind == OutcomeKind::duplicate;
  return outcome;
}

bool says_subject_full(const Outcome& outcome) {
  return outcome.scope == FailureScope::subject && std::string_view(outcome.state) == "stream_full";
}

bool says_taken(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::retry && std::string_view(outcome.state) == "key_taken";
}

}  // namespace holdfast
