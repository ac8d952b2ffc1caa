#include "appliance/service/tail/tail_message.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/service/control/record_queries.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kTailShownBytes = 1000;  // of a payload in a line of text; most readings are shorter
constexpr std::size_t kLongestCharacter = 4;

std::string_view tail_outcome(const TailMessage& message) {
  // Only a message from the hub has a key although it was not stored.
  if (message.ignored) return message.body.key.empty() ? "ignored" : "refused";
  if (message.verdict.kind == VerdictKind::duplicate && message.verdict.sequence == 0) return "duplicate";
  if (message.verdict.kind == VerdictKind::conflict) return "conflict";  // `on_conflict` decides where it went
  return message.verdict.reason == Reason::none ? "queued" : "quarantined";
}

std::string tail_note(const TailMessage& message) {
  const std::string_view outcome = tail_outcome(message);
  if (outcome == "queued") return "";
  if (outcome == "ignored") return "[ignored by its route] ";
  if (outcome == "refused") return "[refused: it has no route, or is too large] ";
  if (outcome == "duplicate") return "[duplicate] ";
  if (outcome == "conflict") return "[conflict: an earlier message has the same key] ";
  return fmt::format("[quarantined: {}] ", reason_text(message.verdict.reason));
}

std::string tail_payload_text(const TailMessage& message) {
  const Envelope& envelope = message.body.envelope;
  const auto size = [&] { return bytes_text(message.payload_bytes); };
  if (is_piece(envelope))
    return fmt::format("(piece of {})", find_header(envelope, kPieceFileHeader).value_or("a file"));
  if (envelope.payload_omitted) return fmt::format("(headers only, of {})", bytes_text(envelope.original_size));
  const bool is_long = envelope.payload.size() > kTailShownBytes;
  std::string_view text = as_text(envelope.payload).substr(0, kTailShownBytes);
  const std::size_t valid = find_invalid_utf8(text).value_or(text.size());
  const bool is_cut_character = is_long && valid + kLongestCharacter > text.size();
  if ((valid < text.size() && !is_cut_character) || text.find('\0') != std::string_view::npos)
    return fmt::format("(binary, {})", size());
  if (is_long) return fmt::format("{}... ({})", text.substr(0, valid), size());
  text = text.substr(0, text.find_last_not_of("\r\n") + 1);
  return text.empty() ? "(empty)" : std::string(text);
}

// Without copying the rest, which may be 64 MiB.
Envelope with_beginning_of_payload(const Envelope& whole) {
  const ByteView start = ByteView(whole.payload).first(kTailShownBytes + 1);
  return {whole.source, whole.subject,         whole.headers,       Bytes(start.begin(), start.end()),
          whole.origin, whole.payload_omitted, whole.original_size, whole.provenance,
          whole.reading};
}

bool is_payload_cut(const TailMessage& message) {
  return message.body.envelope.payload.size() < message.payload_bytes;
}

}  // namespace

TailMessage::TailMessage(const Incoming& message, WallTime now, std::size_t most_payload_bytes)
    : body{message.key, message.envelope.payload.size() > most_payload_bytes
                            ? with_beginning_of_payload(message.envelope)
                            : message.envelope},
      payload_bytes(message.envelope.payload.size()),
      verdict(message.verdict),
      ignored(message.ignored),
      time(now) {}

void hide_credentials(TailMessage& message) {
  const bool is_whole = !is_payload_cut(message);
  hide_query_credentials(message.body);
  if (is_whole) message.payload_bytes = message.body.envelope.payload.size();  // the payload may be the query
}

std::string tail_text(const TailMessage& message, const std::string& time) {
  const Envelope& envelope = message.body.envelope;
  return escape_line(fmt::format("{} {}{} {}{}", time, envelope.provenance ? envelope.provenance->site + ' ' : "",
                                 envelope.subject, tail_note(message), tail_payload_text(message)));
}

std::string tail_json(TailMessage message, const std::string& own_site) {
  const std::string_view outcome = tail_outcome(message);
  if (Envelope& envelope = message.body.envelope; is_payload_cut(message)) {
    envelope.payload.clear();
    envelope.payload_omitted = true;
    envelope.original_size = message.payload_bytes;
  }
  OpenedRecord record;
  record.summary.id = message.verdict.id;
  record.summary.sequence = message.verdict.sequence;
  record.summary.accepted_wall_ns = message.time.since_1970.count();
  record.clock_trusted = message.time.trusted;
  record.reason = message.verdict.reason;
  record.site = message.body.envelope.provenance ? message.body.envelope.provenance->site : own_site;
  record.body = std::move(message.body);
  Json::Fields fields = opened_answer(record, {}, PayloadForm::compact).fields();
  // Only the spool knows the first four.
  std::erase_if(fields, [&](const auto& field) {
    const std::string& name = field.first;
    return name == "priority" || name == "bytes" || name == "in" || name == "waits_for" ||
           (message.ignored && (name == "id" || name == "sequence"));
  });
  Json json = std::move(fields);
  json.set("outcome", outcome);
  return escape_json(json_text(json));
}

Json tail_record(const TailMessage& message) {
  if (tail_outcome(message) != "queued" || is_payload_cut(message)) return {};
  Envelope envelope = message.body.envelope;
  std::erase_if(envelope.headers, holds_credential);
  Bytes body;
  encode_body(message.body.key, envelope, body);
  return Json::Fields{{"sequence", message.verdict.sequence},
                      {"accepted_ns", message.time.since_1970.count()},
                      {"clock", message.time.trusted},
                      {"body_base64", to_base64(body)}};
}

}  // namespace holdfast
