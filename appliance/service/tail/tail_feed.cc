// Gives each reader of `holdfast tail` a bounded queue, which the sources fill and its requests empty (RULES.md).
#include "appliance/service/tail/tail_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <utility>

#include "appliance/intake/source.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/record_queries.h"
#include "appliance/service/custody.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/settings/quantity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostTailReaders = 8;    // half of the control socket's connections
constexpr std::size_t kMostTailPatterns = 64;  // the intake compares each message with all of them
constexpr std::size_t kTailQueueBytes = std::size_t{4} << 20;
// A line shows less, but a query that became the payload must stay whole, or its credentials would not be recognised.
constexpr std::size_t kTailTextPayloadBytes = std::size_t{64} << 10;
constexpr std::size_t kTailWholePayloadBytes = std::size_t{1} << 20;
// A reader that was killed cannot be told from one that was stopped (T3).
constexpr Nanoseconds kTailReplaceableAfter = std::chrono::seconds(5), kTailEmptiedAfter = std::chrono::minutes(1);

constexpr std::size_t kTailShownBytes = 1000;  // of a payload in a line of text; most readings are shorter
constexpr std::size_t kLongestCharacter = 4;

// A reader's copy of a committed message, and the line that shows it (T4 in RULES.md). Pure.
struct TailMessage {
  // A payload above `most_payload_bytes` is cut to what a line of text shows.
  TailMessage(const Incoming& message, WallTime now, std::size_t most_payload_bytes);

  std::size_t memory() const { return sizeof(TailMessage) + encoded_size(body.key, body.envelope); }

  RecordBody body;
  std::uint64_t payload_bytes;  // before it was cut
  Verdict verdict;
  bool ignored;
  WallTime time;
};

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

TailMessage::TailMessage(const Incoming& message, WallTime now, std::size_t most_payload_bytes)
    : body{message.key, message.envelope.payload.size() > most_payload_bytes
                            ? with_beginning_of_payload(message.envelope)
                            : message.envelope},
      payload_bytes(message.envelope.payload.size()),
      verdict(message.verdict),
      ignored(message.ignored),
      time(now) {}

// Those of the request's query. Call it before the functions below, which leave out those in headers.
void hide_credentials(TailMessage& message) {
  const bool is_whole = !is_payload_cut(message);
  hide_query_credentials(message.body);
  if (is_whole) message.payload_bytes = message.body.envelope.payload.size();  // the payload may be the query
}

// Neither has a newline or a character that a terminal would act on. `time` is the text of the message's.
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

// What the command line needs to preview the record. Null if it is not queued, or its payload was cut.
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

struct TailReader {
  std::vector<std::string> patterns;  // none: every subject
  bool json = false, with_records = false;
  Nanoseconds asked_at{0};    // monotonic
  std::uint64_t matched = 0;  // since its first request, whether they were queued or not
  std::deque<TailMessage> queue{};
  std::size_t bytes = 0;  // that were queued since its last request

  void offer(std::span<const Incoming> batch, WallTime now) {
    for (const Incoming& message : batch) {
      if (!patterns.empty() && !any_pattern_matches(patterns, message.envelope.subject)) continue;
      ++matched;
      if (bytes >= kTailQueueBytes) continue;
      bytes += queue.emplace_back(message, now, json || with_records ? kTailWholePayloadBytes : kTailTextPayloadBytes)
                   .memory();
    }
  }
};

class TailFeed final : public TailService, public std::enable_shared_from_this<TailFeed> {
 public:
  void attach(const FeatureContext& context) override {
    configure(context.custody.spool->site(), system_clock(context.config.appliance.trust_clock));
    context.custody.observers.push_back(shared_from_this());
  }

  void configure(const std::string& site, const Clock& clock) override {
    const std::lock_guard lock(mutex_);
    site_ = site;
    clock_ = &clock;
    configuration_ = next_id_++;
  }

  void observe(std::span<const Incoming> batch) override {
    if (!has_readers_.load(std::memory_order_relaxed)) return;
    const std::lock_guard lock(mutex_);
    const Nanoseconds now = clock_->monotonic();
    for (auto& [id, reader] : readers_) {
      if (now - reader.asked_at >= kTailEmptiedAfter) {
        reader.queue.clear();
        reader.bytes = kTailQueueBytes;
      }
      reader.offer(batch, clock_->wall());
    }
  }

  Result<Json> answer(const Json& arguments) override {
    return arguments["reader"].is_null() ? add_reader(arguments)
                                         : read(arguments["reader"].count(), arguments["close"].flag());
  }

 private:
  Result<Json> add_reader(const Json& arguments) {
    TailReader reader{{}, arguments["json"].flag(), arguments["records"].flag()};
    for (const Json& pattern : arguments["subjects"].list()) reader.patterns.push_back(pattern.text());
    if (reader.patterns.size() > kMostTailPatterns || !std::ranges::all_of(reader.patterns, valid_pattern))
      return Error{ErrorKind::invalid, fmt::format("give at most {} patterns such as pump.>", kMostTailPatterns)};
    const std::lock_guard lock(mutex_);
    reader.asked_at = clock_->monotonic();
    if (readers_.size() == kMostTailReaders) {
      const auto idlest = std::ranges::min_element(readers_, {}, [](const auto& one) { return one.second.asked_at; });
      if (reader.asked_at - idlest->second.asked_at < kTailReplaceableAfter)
        return Error{ErrorKind::full,
                     fmt::format("`holdfast tail` is running {} times, which is the limit; end one", kMostTailReaders)};
      readers_.erase(idlest);
    }
    const std::uint64_t id = next_id_++;
    readers_.emplace(id, std::move(reader));
    has_readers_ = true;
    return Json(Json::Fields{{"reader", id}, {"configuration", configuration_}});
  }

  Result<Json> read(std::uint64_t id, bool closes) {
    std::unique_lock lock(mutex_);
    const auto found = readers_.find(id);
    if (found == readers_.end())
      return Error{ErrorKind::not_found, "the service has restarted, or other readers have replaced this one"};
    TailReader& reader = found->second;
    std::deque<TailMessage> messages = std::exchange(reader.queue, {});
    reader.bytes = 0;
    reader.asked_at = clock_->monotonic();
    Json answer = Json::Fields{{"matched", reader.matched}, {"configuration", configuration_}};
    const bool json = reader.json, with_records = reader.with_records;
    const std::string site = site_;
    if (closes) readers_.erase(found);
    has_readers_ = !readers_.empty();
    lock.unlock();  // the sources must not wait for the rest (T1)

    Json::List lines, records;
    std::pair<Nanoseconds, std::string> time{Nanoseconds::min(), ""};  // formatted once for each batch
    for (; !messages.empty() && !closes; messages.pop_front()) {
      TailMessage& message = messages.front();
      if (const Nanoseconds at = message.time.since_1970; at != time.first) time = {at, wall_text(at.count())};
      hide_credentials(message);
      if (with_records) records.push_back(tail_record(message));
      lines.emplace_back(json ? tail_json(std::move(message), site) : tail_text(message, time.second));
    }
    answer.set("lines", std::move(lines));
    answer.set("records", std::move(records));
    return answer;
  }

  std::atomic<bool> has_readers_ = false;
  std::mutex mutex_;  // guards the rest
  std::string site_;
  std::uint64_t configuration_ = 0;  // changes at each reload and restart (T5)
  const Clock* clock_ = &system_clock();
  std::map<std::uint64_t, TailReader> readers_;
  // No reader of an earlier run has one of these.
  std::uint64_t next_id_ = static_cast<std::uint64_t>(system_clock().monotonic().count() / 1000);
};

Result<Json> answer_tail(const Features& features, const Json& arguments) {
  return find_feature<TailService>(features)->answer(arguments);
}

constexpr Command kTailCommands[] = {{.name = "tail",
                                      .effect = CommandEffect::decrypts,
                                      .form = AnswerForm::messages,
                                      .needs_service = true,
                                      .run_beside_reloads = answer_tail}};

}  // namespace

std::shared_ptr<TailService> make_tail_service() {
  return std::make_shared<TailFeed>();
}

FeatureType tail_feature() {
  return {.make_lasting = []() -> std::shared_ptr<Feature> { return make_tail_service(); },
          .commands = [] { return std::span<const Command>(kTailCommands); }};
}

}  // namespace holdfast
