#include "appliance/intake/sources/nats/consumer_binding.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "appliance/intake/sources/nats/acknowledged_mark.h"
#include "appliance/intake/sources/nats/low_wear.h"
#include "forwarder/clients/nats/nats_storage.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr auto kAnswerLimit = std::chrono::seconds(4);       // for one question to JetStream
constexpr auto kLookAgain = std::chrono::milliseconds(600);  // before it is believed that a stream went back
constexpr int kNobody = 503;
constexpr const char* kAnotherStream = "earlier";  // in place of a time of creation that is no longer known

// The answer of JetStream; an error of the connection where there is none.
template <typename T>
Result<ApiReply<T>> ask(NatsConnection& connection, const std::string& domain, const std::string& subject,
                        const std::string& request, ApiReply<T> (*parse)(std::string_view)) {
  const auto reply = connection.request(in_domain(subject, domain), request, kAnswerLimit);
  if (!reply.ok()) return reply.error();
  if (reply->status != 0) return ApiReply<T>(ApiError{reply->status, 0, {}});
  return parse(reply->payload);
}

bool means_no_stream(const ApiError& error) {
  return error.is(ApiCode::stream_not_found) || error.is(ApiCode::not_enabled) ||
         error.is(ApiCode::not_enabled_for_account) || (error.code == kNobody && error.err_code == 0);
}

Error failed(const Error& cause) {
  return with_kind(ErrorKind::unavailable, cause);
}

Error unanswered(const Error& cause, std::string_view advice = "") {
  return {ErrorKind::unavailable, fmt::format("JetStream request failed: {}{}", cause.text, advice), cause.code};
}

Error held(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

// What a question about one stored message came to; a message that is not there is an answer.
Result<std::optional<StoredMessage>> stored_or_none(Result<ApiReply<StoredMessage>> answer) {
  if (!answer.ok()) return answer.error();
  if (auto* message = std::get_if<StoredMessage>(&*answer)) return std::optional(std::move(*message));
  const ApiError& error = std::get<ApiError>(*answer);
  if (error.is(ApiCode::no_message)) return std::optional<StoredMessage>{};
  return Error{ErrorKind::unavailable, "cannot read a stored message: " + error_name(error)};
}

std::string start_text(std::uint64_t start) {
  return start > 1 ? fmt::format("from sequence {}", start) : "from the beginning";
}

std::string range_text(const Skipped& skipped) {
  return skipped.first == skipped.last ? fmt::format("{}", skipped.first)
                                       : fmt::format("{} to {}", skipped.first, skipped.last);
}

// The creation time that nats-server 2.9 and 2.10 report for a consumer changes when it restarts: slightly, or by any
// amount if the consumer was edited.
bool survived_restart(const ConsumerInfo& before, const ConsumerInfo& now) {
  if (before.config != now.config) return false;
  if (now.floor_sequence > 0 && now.delivered_sequence >= before.delivered_sequence) return true;
  constexpr std::int64_t kMillisecond = 1'000'000, kLargestShiftMs = 1000;
  const auto created_ms = [](const ConsumerInfo& one) { return parse_time(one.created).value_or(0) / kMillisecond; };
  return std::abs(created_ms(now) - created_ms(before)) < kLargestShiftMs;
}

}  // namespace

ConsumerBinding::ConsumerBinding(const NatsSourceOptions& options, const StreamMemory& memory, Owner& owner)
    : options_(options),
      memory_(memory),
      owner_(owner),
      naming_(options, [&owner] { return owner.take_denied_request(); }) {}

// Stream and consumer as they are; the consumer is made when it is not there.
Result<ConsumerBinding::Found> ConsumerBinding::find(NatsConnection& connection) {
  Found found;
  const auto stream = ask(connection, options_.domain, stream_info_subject(options_.stream), "", parse_stream_info);
  if (!stream.ok())
    return unanswered(stream.error(), connection.alive()
                                          ? "; check that the NATS user has the permission to subscribe to _INBOX.>"
                                          : "");
  if (const auto* error = std::get_if<ApiError>(&*stream)) {
    const std::string why =
        fmt::format("stream {}{}", options_.stream,
                    error->is(ApiCode::stream_not_found) ? " not found; create it, or correct `stream`"
                                                         : ": " + error_name(*error));
    return Error{means_no_stream(*error) ? ErrorKind::not_found : ErrorKind::unavailable, why};
  }
  found.stream = std::get<StreamInfo>(*stream);
  HOLDFAST_TRY(recall(found.stream));
  const auto chosen =
      naming_.choose_consumer(connection, found.stream, consumer_, owner_.name_is_shared(), bound_name_.empty(), used_);
  if (!chosen.ok()) return failed(chosen.error());
  use_consumer(*chosen);

  const auto consumer = consumer_info(connection, consumer_);
  if (!consumer.ok()) return unanswered(consumer.error());
  const auto* info = std::get_if<ConsumerInfo>(&*consumer);
  if (const auto compared = recognise_edited_stream(connection, found.stream, info); !compared.ok())
    return failed(compared.error());
  if (info != nullptr) {
    found.consumer = *info;
    owner_.note_pending(info->pending);  // also shown while the source is on hold
    if (naming_.must_mark(info->config)) HOLDFAST_TRY(mark_consumer(connection, found));
    return found;
  }
  const ApiError& error = std::get<ApiError>(*consumer);
  if (!error.is(ApiCode::consumer_not_found)) {
    const std::string why = fmt::format("consumer {}: {}", consumer_, error_name(error));
    return Error{means_no_stream(error) ? ErrorKind::not_found : ErrorKind::unavailable, why};
  }
  if (options_.bind_only) {
    return held(fmt::format("consumer {} of stream {} not found; create it, or remove consumer_mode = \"bind\"",
                            consumer_, options_.stream));
  }
  const auto start = start_of_missing(connection, found.stream);
  HOLDFAST_TRY(make_consumer(connection, found, start));
  // A consumer in memory ends with every server restart.
  const bool expected = wants_memory_consumer(options_, found.stream) && !naming_.lost_to_other_site();
  if (!seen_.created.empty() && !expected) {
    // After a restart, the earlier name is not known if holdfast chose it.
    const std::string& earlier = bound_name_.empty() && consumer_ == options_.consumer.name ? consumer_ : bound_name_;
    owner_.note_find(
        fmt::format("{} {}; created consumer {}, which reads {}{}",
                    earlier.empty() ? "the previous consumer" : "consumer " + earlier,
                    naming_.lost_to_other_site() ? "is now used by another site" : "no longer existed", consumer_,
                    found.stream.work_queue ? "the messages that remain in the work queue"
                                            : "the stream " + start_text(start.value_or(0)),
                    found.stream.by_interest
                        ? "; this interest stream has discarded any messages that no other consumer was waiting for"
                        : ""),
        /*went_back=*/false);
  }
  return found;
}

// What earlier lives have left, asked once: whether this consumer is known, and its stream is still the same.
Result<void> ConsumerBinding::recall(const StreamInfo& stream) {
  if (beginnings_) return {};
  auto known = memory_.beginnings();
  if (!known.ok()) return failed(known.error());
  if (!options_.site.empty()) {
    const auto unique = memory_.has_unique_name();
    const auto first = memory_.first_committed();
    if (!unique.ok() || !first.ok()) return failed(unique.ok() ? first.error() : unique.error());
    if (!known->empty() || *first) used_ = ReadThrough::default_name;
    if (*unique) used_ = ReadThrough::unique_name;
  }
  beginnings_ = *std::move(known);
  if (beginnings_->empty()) return {};
  seen_.created = beginning_in(stream) == nullptr ? kAnotherStream : stream.created;
  return {};
}

const Beginning* ConsumerBinding::beginning_in(const StreamInfo& stream) const {
  const std::int64_t created = parse_time(stream.created).value_or(0);
  const auto at = std::ranges::find(*beginnings_, created, &Beginning::stream_created_ns);
  return at == beginnings_->end() ? nullptr : &*at;
}

// On 2.9 and 2.10, a stream that was edited between two server restarts reports a new creation time. It is still the
// same stream if its consumer is older than that, or if it has the last committed message (a new mirror would have it
// too).
Result<void> ConsumerBinding::recognise_edited_stream(NatsConnection& connection, const StreamInfo& stream,
                                                      const ConsumerInfo* consumer) {
  bool same = consumer != nullptr && (consumer->created == owner_.known().created ||
                                      parse_time(consumer->created) < parse_time(stream.created));
  if (seen_.created.empty() || seen_.created == stream.created || beginnings_->empty()) return {};
  // A new work queue would still have its first message, because nothing has consumed it.
  if (consumer == nullptr && wants_memory_consumer(options_, stream))
    same = stream.first_sequence > 1 && stream.last_sequence >= owner_.known().delivered_sequence;
  if (!same && stream.only_subjects) {
    const auto last = memory_.last_committed(stream.last_sequence);
    if (!last.ok()) return last.error();
    if (last->empty()) return {};
    const auto message = questions(connection).stored(last->front().sequence);
    if (!message.ok()) return message.error();
    same = *message && std::ranges::count(*last, (*message)->timestamp_ns, &StreamPosition::timestamp_ns) > 0;
  }
  if (!same) return {};
  if (beginning_in(stream) == nullptr) {
    // The lowest candidate: starting too early repeats messages, starting too late loses them.
    std::uint64_t sequence = std::ranges::min(*beginnings_, {}, &Beginning::sequence).sequence;
    if (consumer != nullptr) sequence = std::min(sequence, acknowledged_up_to(*consumer) + 1);
    beginnings_->push_back({sequence, parse_time(stream.created).value_or(0)});
    memory_.note_beginning(beginnings_->back());
  }
  seen_.created = stream.created;
  return {};
}

// The floor is 0 until the first acknowledgement, even if the consumer started later in the stream.
std::uint64_t ConsumerBinding::first_unacknowledged(const Found& found) const {
  const ConsumerInfo& consumer = found.consumer;
  if (consumer.floor_sequence > 0 || consumer.config.deliver_policy == "all") return consumer.floor_sequence + 1;
  const Beginning* began = beginning_in(found.stream);
  if (began == nullptr) return 1;
  const std::uint64_t named = consumer.config.start_sequence;
  return named > 0 ? std::min(named, began->sequence) : began->sequence;
}

// All that lies before is not for this consumer, or was acknowledged to whoever read from it before us.
void ConsumerBinding::note_beginning(const Found& found) {
  if (!options_.site.empty() && used_ != ReadThrough::unique_name) {
    used_ = consumer_ == kDefaultConsumer ? ReadThrough::default_name : ReadThrough::unique_name;
    if (used_ == ReadThrough::unique_name) memory_.note_unique_name();
  }
  if (beginning_in(found.stream) != nullptr) return;
  beginnings_->push_back({acknowledged_up_to(found.consumer) + 1, parse_time(found.stream.created).value_or(0)});
  memory_.note_beginning(beginnings_->back());
}

// Where to begin when the consumer is gone. Nothing: as configured, for one that is new, whoever else reads the stream
// (and in a work queue, which has nothing of what was acknowledged, and lets its consumers begin at the beginning
// only). Else behind its floor, if the stream is the one that it belonged to: all up to there was acknowledged. One
// that only an earlier life knew: where it began then, whatever has come meanwhile; "new" would skip it.
std::optional<std::uint64_t> ConsumerBinding::start_of_missing(NatsConnection& connection, const StreamInfo& stream) {
  if (stream.work_queue) return std::nullopt;
  if (seen_.created.empty()) return std::nullopt;
  if (seen_.created != stream.created) return 0;
  Found before{stream, owner_.known()};
  std::uint64_t start = first_unacknowledged(before);
  if (before.consumer.created.empty()) {
    const auto last = memory_.last_committed(std::numeric_limits<std::int64_t>::max());
    // More than the stream has: it went back.
    if (!last.ok() || (!last->empty() && last->front().sequence > stream.last_sequence)) return 0;
    const Beginning* began = beginning_in(stream);
    if (began == nullptr) return 0;  // it went before it was first pulled from
    start = began->sequence;
    before.consumer.delivered_sequence = stream.last_sequence;
  }
  const auto verdict = check(connection, before);
  if (!verdict.ok()) return 0;
  return verdict->went_back ? verdict->resume_at : start;
}

void ConsumerBinding::use_consumer(const std::string& name) {
  if (std::exchange(consumer_, name) != name) owner_.note_name(name);
}

Result<void> ConsumerBinding::make_consumer(NatsConnection& connection, Found& found,
                                            std::optional<std::uint64_t> start) {
  ConsumerConfig config = asked_;
  config.name = consumer_;
  if (!options_.site.empty() && consumer_ == kDefaultConsumer) config.description = kRenamableDescription;
  if (naming_.is_inherited(consumer_)) config.description = naming_.kept_description();
  if (start) {
    config.deliver_policy = *start > 1 ? "by_start_sequence" : "all";
    config.start_sequence = *start > 1 ? *start : 0;
    config.start_time.clear();
  }
  auto made = create(connection, config, wants_memory_consumer(options_, found.stream));
  if (!made) return made.error();
  made_ = made->created;
  found.consumer = *std::move(made);
  return {};
}

Result<ConsumerInfo> ConsumerBinding::create(NatsConnection& connection, const ConsumerConfig& config, bool in_memory) {
  const std::string request = create_consumer_request(options_.stream, config);
  const auto made = ask(connection, options_.domain, create_consumer_subject(options_.stream, config.name),
                        in_memory ? with_memory_storage(request) : request, parse_consumer_info);
  if (!made.ok()) return unanswered(made.error());
  if (const auto* error = std::get_if<ApiError>(&*made)) {
    if (error->is(ApiCode::consumer_create_failed) && config.name == consumer_) {
      ConsumerConfig other = config;
      other.name = naming_.replacement_name(consumer_);
      other.description = asked_.description;
      if (!other.name.empty()) {
        auto replacement = create(connection, other, in_memory);
        if (replacement.ok()) {
          use_consumer(other.name);
          return replacement;
        }
        // The first error is the one to report, so a denial of this attempt is dropped.
        if (replacement.error().kind == ErrorKind::unavailable) owner_.take_denied_request();
      }
    }
    const std::string why = fmt::format("cannot create consumer {}: {} ({})", config.name,
                                        creation_advice(*error, options_.stream, config.name, options_.cli()),
                                        error_name(*error));
    return Error{means_no_stream(*error) ? ErrorKind::not_found : ErrorKind::invalid, why};
  }
  return std::get<ConsumerInfo>(*made);
}

Result<void> ConsumerBinding::remove(NatsConnection& connection, const std::string& consumer) {
  const auto deleted = connection.request(
      in_domain(delete_consumer_subject(options_.stream, consumer), options_.domain), "", kAnswerLimit);
  if (!deleted.ok()) return unanswered(deleted.error());
  return {};
}

StreamQuestions ConsumerBinding::questions(NatsConnection& connection) {
  const std::string subject = get_message_subject(options_.stream);
  StreamQuestions questions;
  questions.committed = memory_.last_committed;
  questions.first_committed = memory_.first_committed;
  questions.stored = [this, &connection, subject](std::uint64_t sequence) {
    return stored_or_none(
        ask(connection, options_.domain, subject, get_message_request(sequence), parse_stored_message));
  };
  questions.next = [this, &connection, subject](std::uint64_t at_or_above, const std::string& filter) {
    return stored_or_none(
        ask(connection, options_.domain, subject, next_message_request(at_or_above, filter), parse_stored_message));
  };
  questions.in_hand = [this](std::uint64_t sequence) { return owner_.in_hand(sequence); };
  return questions;
}

std::optional<Envelope> ConsumerBinding::stored(NatsConnection& connection, std::uint64_t sequence) const {
  auto reply = ask(connection, options_.domain, get_message_subject(options_.stream), get_message_request(sequence),
                   parse_stored_content);
  if (!reply.ok()) connection.abort();  // or each message of a batch would wait as long
  auto* content = reply.ok() ? std::get_if<StoredContent>(&*reply) : nullptr;
  if (content == nullptr) return std::nullopt;
  return Envelope{options_.name,
                  std::move(content->place.subject),
                  std::move(content->headers),
                  std::move(content->payload),
                  {options_.stream, sequence, content->place.timestamp_ns}};
}

Result<StreamVerdict> ConsumerBinding::check(NatsConnection& connection, const Found& found) {
  // Of a consumer that is new nothing can be concluded from what was seen before it.
  const StreamSeen seen = owner_.known().created == found.consumer.created ? seen_ : StreamSeen();
  return check_stream(found.stream, found.consumer, seen, questions(connection));
}

// Deletes the consumer and makes it anew. A stream that keeps by interest would drop what waits for it, and what comes
// meanwhile: there a spare one waits, too, until all is well (bind), in whatever life.
Result<void> ConsumerBinding::make_again(NatsConnection& connection, Found& found, std::uint64_t start) {
  if (found.stream.by_interest) HOLDFAST_TRY(create(connection, spare_consumer(options_.consumer.name)));
  HOLDFAST_TRY(remove(connection, consumer_));
  return make_consumer(connection, found, start);
}

// The server cannot change a consumer's storage. A work queue keeps its messages while it has no consumer.
Result<void> ConsumerBinding::move_to_memory(NatsConnection& connection, Found& found) {
  const auto in_memory = consumer_is_in_memory(connection, options_, consumer_);
  if (!in_memory.ok()) return unanswered(in_memory.error());
  return *in_memory ? Result<void>() : make_again(connection, found, 0);
}

Result<void> ConsumerBinding::remove_spare(NatsConnection& connection) {
  const ConsumerConfig spare = spare_consumer(options_.consumer.name);
  const auto there = consumer_info(connection, spare.name);
  if (!there.ok()) {
    if (connection.alive()) return {};  // who may not ask for it gets no answer, and has made none
    return unanswered(there.error());
  }
  const auto* info = std::get_if<ConsumerInfo>(&*there);
  if (info == nullptr || info->config.description != spare.description) return {};
  return remove(connection, spare.name);
}

// Tells other devices that this site uses the consumer now. One that is bound to it notices the edit and binds again.
Result<void> ConsumerBinding::mark_consumer(NatsConnection& connection, Found& found) {
  ConsumerConfig marked = found.consumer.config;
  marked.description = naming_.kept_description();
  const auto in_memory = consumer_is_in_memory(connection, options_, consumer_);
  if (!in_memory.ok()) return unanswered(in_memory.error());
  const std::string request = update_consumer_request(options_.stream, marked);
  const auto reply = ask(connection, options_.domain, create_consumer_subject(options_.stream, consumer_),
                         *in_memory ? with_memory_storage(request) : request, parse_consumer_info);
  if (!reply.ok()) return unanswered(reply.error());
  if (const auto* info = std::get_if<ConsumerInfo>(&*reply)) {
    found.consumer = *info;
  } else if (!naming_.is_inherited(consumer_) || !naming_.rename_instead()) {
    return held(fmt::format("cannot record the new site in consumer {} ({}); set `consumer` to that name, unless "
                            "another device uses it",
                            consumer_, error_name(std::get<ApiError>(*reply))));
  }
  return {};
}

// The old consumer holds the position, so it is removed last: after an interruption, the next bind starts over. Where
// the stream allows no second consumer, the old one goes first, unless the stream would then discard its messages.
Result<void> ConsumerBinding::rename_consumer(NatsConnection& connection, Found& found) {
  const std::uint64_t start = found.stream.work_queue ? 0 : first_unacknowledged(found);
  note_beginning(found);  // if both consumers are gone, the next one must not start at deliver_policy
  const std::string old_name = consumer_;
  use_consumer(naming_.rename_to());
  bool made = false;
  if (!found.stream.work_queue) {
    HOLDFAST_TRY(remove(connection, naming_.rename_to()));
    auto attempt = make_consumer(connection, found, start);
    made = attempt.ok();
    if (!made && (found.stream.by_interest || attempt.error().kind == ErrorKind::unavailable)) return attempt;
  }
  HOLDFAST_TRY(remove(connection, old_name));
  if (!made) HOLDFAST_TRY(make_consumer(connection, found, start));
  owner_.note_find(
      fmt::format("{}; consumer {} was renamed to {} and keeps its position",
                  old_name == kDefaultConsumer ? "the server joined a leaf node network" : "the site has changed",
                  old_name, consumer_),
      /*went_back=*/false);
  return {};
}

Result<void> ConsumerBinding::return_to_stream(NatsConnection& connection, Found& found, const StreamVerdict& verdict) {
  if (options_.bind_only || !is_ours(found.consumer.config)) {
    return held(
        fmt::format("stream {} rolled back, so consumer {} would skip messages, and holdfast does not manage it; "
                    "{}recreate the consumer with `--deliver all`",
                    options_.stream, consumer_, precaution(found.stream, options_.cli())));
  }
  HOLDFAST_TRY(make_again(connection, found, verdict.resume_at));
  owner_.note_find(
      fmt::format("stream {} rolled back (its last sequence is {}); consumer {} was recreated and reads {}",
                  options_.stream, found.stream.last_sequence, consumer_, start_text(verdict.resume_at)),
      /*went_back=*/true);
  seen_ = {found.stream.created, 0};
  return {};
}

// The store was replaced by an older copy of all of it, while we were away or the connection was.
Result<void> ConsumerBinding::note_common_return(NatsConnection& connection, const Found& found) {
  const ConsumerInfo known = owner_.known();
  const bool is_first_look = known.created.empty();
  const bool fell =
      known.created == found.consumer.created && found.consumer.delivered_sequence < known.delivered_sequence;
  const bool restarted = known.created != found.consumer.created && wants_memory_consumer(options_, found.stream);
  if (seen_.created != found.stream.created || !(is_first_look || fell || restarted)) return {};
  const auto together = went_back_together(found.stream, found.consumer, questions(connection));
  if (!together.ok()) return failed(together.error());
  const bool shorter = restarted && found.stream.last_sequence < known.delivered_sequence;
  if (!*together && !shorter) return {};
  owner_.note_find(
      fmt::format("stream {} rolled back (its last sequence is {}) together with consumer {}, which reads {}",
                  options_.stream, found.stream.last_sequence, consumer_,
                  start_text(found.consumer.floor_sequence + 1)),
      /*went_back=*/true);
  owner_.forget_known();  // what was pulled from it is of the other history
  return {};
}

// A consumer that stands behind what was never taken hands it out after all. Of somebody else's, who named the place
// where it begins has said that what lies before is left out; else it is for him to decide.
Result<void> ConsumerBinding::return_to_skipped(NatsConnection& connection, Found& found, std::string& drift) {
  const auto skipped = find_skipped(found.stream, found.consumer, questions(connection));
  if (!skipped.ok()) return failed(skipped.error());
  if (skipped->first == 0) return {};
  const ConsumerConfig& config = found.consumer.config;
  if (options_.bind_only || !is_ours(config)) {
    const bool said = config.deliver_policy == "by_start_sequence" && config.start_sequence > skipped->last;
    if (said) {
      drift += fmt::format("{}it starts after sequence {} of stream {}, which holdfast has not stored",
                           drift.empty() ? "" : "; ", range_text(*skipped), options_.stream);
      return {};
    }
    return held(fmt::format(
        "consumer {} is past sequence {} of stream {}, which holdfast has not stored; {}recreate the consumer with "
        "start sequence {} to read those messages, or {} to skip them",
        consumer_, range_text(*skipped), options_.stream, precaution(found.stream, options_.cli()), skipped->first,
        skipped->last + 1));
  }
  HOLDFAST_TRY(make_again(connection, found, skipped->first));
  owner_.note_find(
      fmt::format(
          "consumer {} was past sequence {} of stream {}, which holdfast had not stored; it was recreated and reads {}",
          consumer_, range_text(*skipped), options_.stream, start_text(skipped->first)),
      /*went_back=*/false);
  return {};
}

Result<ConsumerBinding::Found> ConsumerBinding::bind(NatsConnection& connection,
                                                     const std::function<void(Nanoseconds)>& rest) {
  auto found = find(connection);
  if (!found) return found;
  auto verdict = check(connection, *found);
  if (verdict.ok() && verdict->went_back) {
    // Once more, of a fresh look: an acknowledged message of a work queue takes a moment to go, a new one to come.
    rest(kLookAgain);
    found = find(connection);
    if (!found) return found;
    verdict = check(connection, *found);
  }
  if (!verdict.ok()) return failed(verdict.error());
  HOLDFAST_TRY(verdict->went_back ? return_to_stream(connection, *found, *verdict)
                                  : note_common_return(connection, *found));

  if (found->consumer.paused) {
    return held(fmt::format("consumer {} is paused (pause_until); wait, or run {}", consumer_,
                            options_.cli().command({"consumer", "resume", options_.stream, consumer_})));
  }
  if (owner_.handed_out_foreign()) {
    return held(
        fmt::format("consumer {} of stream {} delivers messages that do not match `subjects`; correct `subjects` or "
                    "the consumer's filter",
                    consumer_, options_.stream));
  }
  const ConsumerConfig required = required_consumer(options_.consumer);
  ConsumerFit fit = fit_of(required, found->consumer.config, found->stream, options_.cli());
  if (!fit.hold.empty()) {
    return held(fmt::format("consumer {} of stream {}: {}", consumer_, options_.stream, fit.hold));
  }
  HOLDFAST_TRY(return_to_skipped(connection, *found, fit.drift));
  if (!naming_.rename_to().empty()) {
    HOLDFAST_TRY(rename_consumer(connection, *found));
    fit = fit_of(required, found->consumer.config, found->stream, options_.cli());
  }
  if (wants_memory_consumer(options_, found->stream) && is_ours(found->consumer.config)) {
    HOLDFAST_TRY(move_to_memory(connection, *found));
    fit = fit_of(required, found->consumer.config, found->stream, options_.cli());
  }
  if (naming_.is_inherited(consumer_) && !is_ours(found->consumer.config)) {
    fit.drift += fmt::format("{}it is named after a former site, so a copy of this device would use it too; set "
                             "`consumer` on each device",
                             fit.drift.empty() ? "" : "; ");
  }
  const bool may_be_spare = found->stream.by_interest && !options_.bind_only && is_ours(found->consumer.config);
  if (may_be_spare) HOLDFAST_TRY(remove_spare(connection));
  if (!fit.drift.empty()) found->drift = fmt::format("consumer {}: {}", consumer_, fit.drift);
  return found;
}

ConsumerBinding::Change ConsumerBinding::enter(const Found& found, const ConsumerInfo& known) {
  const bool other_stream = seen_.created != found.stream.created;
  const bool other_consumer = known.created != found.consumer.created;
  const std::string start = start_text(acknowledged_up_to(found.consumer) + 1);
  Change change{.replaced = other_stream || other_consumer};
  if (other_stream && !seen_.created.empty()) {
    change.went_back = true;
    change.find = fmt::format("stream {} was recreated; reading {}", options_.stream, start);
  } else if (other_consumer && !known.created.empty() && found.consumer.created != made_ &&
             !survived_restart(known, found.consumer)) {
    change.find = fmt::format("consumer {} was replaced; the new one reads {}", consumer_, start);
  }
  seen_ = {found.stream.created, found.stream.last_sequence};
  bound_name_ = consumer_;
  return change;
}

std::optional<StreamInfo> ConsumerBinding::recheck_stream(NatsConnection& connection, const ConsumerInfo& consumer) {
  const auto stream = ask(connection, options_.domain, stream_info_subject(options_.stream), "", parse_stream_info);
  const auto* info = stream.ok() ? std::get_if<StreamInfo>(&*stream) : nullptr;
  if (info == nullptr) return std::nullopt;
  const auto verdict = check(connection, {*info, consumer});
  if (!verdict.ok() || verdict->went_back) return std::nullopt;
  seen_.last_sequence = std::max(seen_.last_sequence, info->last_sequence);
  return *info;
}

bool ConsumerBinding::has_next_message(NatsConnection& connection, const ConsumerInfo& consumer) {
  const auto may_have = [&](const std::string& filter) {
    const auto next = questions(connection).next(consumer.delivered_sequence + 1, filter);
    return !next.ok() || next->has_value();
  };
  return consumer.config.filters.empty() ? may_have(">") : std::ranges::any_of(consumer.config.filters, may_have);
}

std::optional<std::uint64_t> ConsumerBinding::waiting_sequence(NatsConnection& connection,
                                                               const ConsumerInfo& consumer) const {
  std::optional<std::uint64_t> first;
  for (const std::string& filter : consumer.config.filters) {
    const auto next = stored_or_none(ask(connection, options_.domain, get_message_subject(options_.stream),
                                         next_message_request(consumer.delivered_sequence + 1, filter),
                                         parse_stored_message));
    if (!next.ok()) return std::nullopt;
    if (const auto& message = *next) first = std::min(first.value_or(message->sequence), message->sequence);
  }
  return first;
}

Result<ApiReply<ConsumerInfo>> ConsumerBinding::consumer_info(NatsConnection& connection,
                                                              const std::string& name) const {
  return ask(connection, options_.domain, consumer_info_subject(options_.stream, name), "", parse_consumer_info);
}

}  // namespace holdfast
