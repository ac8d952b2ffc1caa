// The part of the source that finds what to pull from: the stream, the consumer, and whether they can be trusted.
#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "appliance/sources/nats/nats_source.h"

namespace holdfast {
namespace {

constexpr auto kAnswerLimit = std::chrono::seconds(4);       // for one question to JetStream
constexpr auto kLookAgain = std::chrono::milliseconds(600);  // before it is believed that a stream went back
constexpr auto kPauseForArrival = std::chrono::milliseconds(10);
constexpr int kNobody = 503;
constexpr const char* kAnotherStream = "earlier";  // in place of a time of creation that is no longer known
constexpr Nanoseconds kShortestBackoff = std::chrono::seconds(1);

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

// What a question about one stored message came to; a message that is not there is an answer.
Result<std::optional<StoredMessage>> stored_or_none(Result<ApiReply<StoredMessage>> answer) {
  if (!answer.ok()) return answer.error();
  if (auto* message = std::get_if<StoredMessage>(&*answer)) return std::optional(std::move(*message));
  const ApiError& error = std::get<ApiError>(*answer);
  if (error.is(ApiCode::no_message)) return std::optional<StoredMessage>{};
  return Error{ErrorKind::unavailable, "asking for a stored message gave " + error_name(error)};
}

std::string start_text(std::uint64_t start) {
  return start > 1 ? fmt::format("from sequence {} on", start) : "from its beginning on";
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

void NatsSource::note_find(std::string text) {
  ++status_.finds;
  status_.last_find = std::move(text);
}

NatsSource::Bind NatsSource::refuse(SourceState state, std::string why) {
  const std::lock_guard lock(mutex_);
  status_.state = state;
  status_.why = std::move(why);
  return Bind::not_yet;
}

NatsSource::Bind NatsSource::fail(std::string why) {
  const std::lock_guard lock(mutex_);
  status_.state = SourceState::connecting;
  status_.why = denied_request_.empty() ? std::move(why) : denial_text(std::exchange(denied_request_, {}));
  return Bind::failed;
}

// Stream and consumer as they are; the consumer is made when it is not there. Nothing: `end` says how it went.
std::optional<NatsSource::Found> NatsSource::find(NatsConnection& connection, Bind& end) {
  Found found;
  const auto stream = ask(connection, options_.domain, stream_info_subject(options_.stream), "", parse_stream_info);
  if (!stream.ok()) {
    end = fail("JetStream does not answer: " + stream.error().text +
               (connection.alive() ? "; check that the NATS user has the permission to subscribe to _INBOX.>" : ""));
    return std::nullopt;
  }
  if (const auto* error = std::get_if<ApiError>(&*stream)) {
    const std::string why =
        fmt::format("stream {}{}", options_.stream,
                    error->is(ApiCode::stream_not_found) ? " is not there" : ": " + error_name(*error));
    end = means_no_stream(*error) ? refuse(SourceState::no_stream, why) : fail(why);
    return std::nullopt;
  }
  found.stream = std::get<StreamInfo>(*stream);
  if (!recall(found.stream, end)) return std::nullopt;
  if (const auto chosen = choose_consumer(connection, found.stream); !chosen.ok()) {
    end = fail(chosen.error().text);
    return std::nullopt;
  }

  const auto consumer =
      ask(connection, options_.domain, consumer_info_subject(options_.stream, consumer_), "", parse_consumer_info);
  if (!consumer.ok()) {
    end = fail("JetStream does not answer: " + consumer.error().text);
    return std::nullopt;
  }
  const auto* info = std::get_if<ConsumerInfo>(&*consumer);
  if (const auto compared = recognise_edited_stream(connection, found.stream, info); !compared.ok()) {
    end = fail(compared.error().text);
    return std::nullopt;
  }
  if (info != nullptr) {
    found.consumer = *info;
    const std::lock_guard lock(mutex_);
    status_.pending = info->pending;  // also shown while the source is on hold
    return found;
  }
  const ApiError& error = std::get<ApiError>(*consumer);
  if (!error.is(ApiCode::consumer_not_found)) {
    const std::string why = fmt::format("consumer {}: {}", consumer_, error_name(error));
    end = means_no_stream(error) ? refuse(SourceState::no_stream, why) : fail(why);
    return std::nullopt;
  }
  if (options_.bind_only) {
    end = refuse(SourceState::held, fmt::format("consumer {} of stream {} is not there, and consumer_mode is \"bind\"",
                                                consumer_, options_.stream));
    return std::nullopt;
  }
  const auto start = start_of_missing(connection, found.stream);
  auto made = make_consumer(connection, start, end);
  if (!made) return std::nullopt;
  found.consumer = *std::move(made);
  const std::lock_guard lock(mutex_);
  if (!seen_.created.empty()) {
    // After a restart, the earlier name is not known if holdfast chose it.
    const std::string& earlier = bound_name_.empty() && consumer_ == options_.consumer.name ? consumer_ : bound_name_;
    note_find(
        fmt::format("{} was gone; created consumer {}, which reads {}{}",
                    earlier.empty() ? "the previous consumer" : "consumer " + earlier, consumer_,
                    found.stream.work_queue ? "the messages that remain in the work queue"
                                            : "the stream " + start_text(start.value_or(0)),
                    found.stream.by_interest
                        ? "; this interest stream has discarded any messages that no other consumer was waiting for"
                        : ""));
  }
  return found;
}

// What earlier lives have left, asked once: whether this consumer is known, and its stream is still the same.
bool NatsSource::recall(const StreamInfo& stream, Bind& end) {
  if (beginnings_) return true;
  auto known = memory_.beginnings();
  if (!known.ok()) {
    end = fail(known.error().text);
    return false;
  }
  beginnings_ = *std::move(known);
  if (beginnings_->empty()) return true;
  const std::lock_guard lock(mutex_);
  seen_.created = beginning_in(stream) == nullptr ? kAnotherStream : stream.created;
  return true;
}

const Beginning* NatsSource::beginning_in(const StreamInfo& stream) const {
  const std::int64_t created = parse_time(stream.created).value_or(0);
  const auto at = std::ranges::find(*beginnings_, created, &Beginning::stream_created_ns);
  return at == beginnings_->end() ? nullptr : &*at;
}

// On 2.9 and 2.10, a stream that was edited between two server restarts reports a new creation time. It is still the
// same stream if its consumer is older than that, or if it has the last committed message (a new mirror would have it
// too).
Result<void> NatsSource::recognise_edited_stream(NatsConnection& connection, const StreamInfo& stream,
                                                 const ConsumerInfo* consumer) {
  std::string earlier;
  bool same = false;
  {
    const std::lock_guard lock(mutex_);
    earlier = seen_.created;
    same = consumer != nullptr &&
           (consumer->created == known_.created || parse_time(consumer->created) < parse_time(stream.created));
  }
  if (earlier.empty() || earlier == stream.created || beginnings_->empty()) return {};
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
  const std::lock_guard lock(mutex_);
  seen_.created = stream.created;
  return {};
}

// The floor is 0 until the first acknowledgement, even if the consumer started later in the stream.
std::uint64_t NatsSource::first_unacknowledged(const Found& found) const {
  const ConsumerInfo& consumer = found.consumer;
  if (consumer.floor_sequence > 0 || consumer.config.deliver_policy == "all") return consumer.floor_sequence + 1;
  const Beginning* began = beginning_in(found.stream);
  if (began == nullptr) return 1;
  const std::uint64_t named = consumer.config.start_sequence;
  return named > 0 ? std::min(named, began->sequence) : began->sequence;
}

// All that lies before is not for this consumer, or was acknowledged to whoever read from it before us.
void NatsSource::note_beginning(const Found& found) {
  if (beginning_in(found.stream) != nullptr) return;
  beginnings_->push_back({acknowledged_up_to(found.consumer) + 1, parse_time(found.stream.created).value_or(0)});
  memory_.note_beginning(beginnings_->back());
}

// Where to begin when the consumer is gone. Nothing: as configured, for one that is new, whoever else reads the stream
// (and in a work queue, which has nothing of what was acknowledged, and lets its consumers begin at the beginning
// only). Else behind its floor, if the stream is the one that it belonged to: all up to there was acknowledged. One
// that only an earlier life knew: where it began then, whatever has come meanwhile; "new" would skip it.
std::optional<std::uint64_t> NatsSource::start_of_missing(NatsConnection& connection, const StreamInfo& stream) {
  if (stream.work_queue) return std::nullopt;
  Found before{stream, {}};
  {
    const std::lock_guard lock(mutex_);
    if (seen_.created.empty()) return std::nullopt;
    if (seen_.created != stream.created) return 0;
    before.consumer = known_;
  }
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

std::optional<ConsumerInfo> NatsSource::make_consumer(NatsConnection& connection, std::optional<std::uint64_t> start,
                                                      Bind& end) {
  ConsumerConfig config = asked_;
  config.name = consumer_;
  if (!options_.site.empty() && consumer_ == kDefaultConsumer) config.description = kRenamableDescription;
  if (start) {
    config.deliver_policy = *start > 1 ? "by_start_sequence" : "all";
    config.start_sequence = *start > 1 ? *start : 0;
    config.start_time.clear();
  }
  auto made = create(connection, config, end);
  if (made) made_ = made->created;
  return made;
}

std::optional<ConsumerInfo> NatsSource::create(NatsConnection& connection, const ConsumerConfig& config, Bind& end) {
  const auto made = ask(connection, options_.domain, create_consumer_subject(options_.stream, config.name),
                        create_consumer_request(options_.stream, config), parse_consumer_info);
  if (!made.ok()) {
    end = fail("JetStream does not answer: " + made.error().text);
    return std::nullopt;
  }
  if (const auto* error = std::get_if<ApiError>(&*made)) {
    if (error->is(ApiCode::consumer_create_failed) && config.name == consumer_) {
      ConsumerConfig other = config;
      other.name = replacement_name();
      other.description = asked_.description;
      if (auto replacement = other.name.empty() ? std::nullopt : create(connection, other, end)) {
        use_consumer(other.name);
        return replacement;
      }
    }
    const std::string why = fmt::format("consumer {} cannot be made: {}; {}", config.name, error_name(*error),
                                        creation_advice(*error, options_.stream, config.name));
    end = means_no_stream(*error) ? refuse(SourceState::no_stream, why) : refuse(SourceState::held, why);
    return std::nullopt;
  }
  return std::get<ConsumerInfo>(*made);
}

bool NatsSource::remove(NatsConnection& connection, const std::string& consumer, Bind& end) {
  const auto deleted = connection.request(
      in_domain(delete_consumer_subject(options_.stream, consumer), options_.domain), "", kAnswerLimit);
  if (!deleted.ok()) end = fail("JetStream does not answer: " + deleted.error().text);
  return deleted.ok();
}

StreamQuestions NatsSource::questions(NatsConnection& connection) {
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
  questions.in_hand = [this](std::uint64_t sequence) {
    const std::lock_guard lock(mutex_);
    return in_hand_.has(sequence);
  };
  return questions;
}

std::optional<Envelope> NatsSource::stored(std::uint64_t sequence) {
  Connection connection;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_;
  }
  if (!connection) return std::nullopt;
  auto reply = ask(*connection, options_.domain, get_message_subject(options_.stream), get_message_request(sequence),
                   parse_stored_content);
  if (!reply.ok()) connection->abort();  // or each message of a batch would wait as long
  auto* content = reply.ok() ? std::get_if<StoredContent>(&*reply) : nullptr;
  if (content == nullptr) return std::nullopt;
  return Envelope{options_.name,
                  std::move(content->place.subject),
                  std::move(content->headers),
                  std::move(content->payload),
                  {options_.stream, sequence, content->place.timestamp_ns}};
}

Result<StreamVerdict> NatsSource::check(NatsConnection& connection, const Found& found) {
  StreamSeen seen;
  {
    const std::lock_guard lock(mutex_);
    // Of a consumer that is new nothing can be concluded from what was seen before it.
    if (known_.created == found.consumer.created) seen = seen_;
  }
  return check_stream(found.stream, found.consumer, seen, questions(connection));
}

// Deletes the consumer and makes it anew. False: `end` says how it went. A stream that keeps by interest would drop
// what waits for it, and what comes meanwhile: there a spare one waits, too, until all is well (bind), in whatever
// life.
bool NatsSource::make_again(NatsConnection& connection, Found& found, std::uint64_t start, Bind& end) {
  if (found.stream.by_interest && !create(connection, spare_consumer(options_.consumer.name), end)) return false;
  if (!remove(connection, consumer_, end)) return false;
  auto made = make_consumer(connection, start, end);
  if (!made) return false;
  found.consumer = *std::move(made);
  return true;
}

bool NatsSource::remove_spare(NatsConnection& connection, Bind& end) {
  const ConsumerConfig spare = spare_consumer(options_.consumer.name);
  const auto there =
      ask(connection, options_.domain, consumer_info_subject(options_.stream, spare.name), "", parse_consumer_info);
  if (!there.ok()) {
    if (connection.alive()) return true;  // who may not ask for it gets no answer, and has made none
    end = fail("JetStream does not answer: " + there.error().text);
    return false;
  }
  const auto* info = std::get_if<ConsumerInfo>(&*there);
  return info == nullptr || info->config.description != spare.description || remove(connection, spare.name, end);
}

bool NatsSource::return_to_stream(NatsConnection& connection, Found& found, const StreamVerdict& verdict, Bind& end) {
  if (options_.bind_only || !is_ours(found.consumer.config)) {
    end = refuse(SourceState::held, fmt::format("stream {} went back and consumer {} is not ours: {}make it again",
                                                options_.stream, consumer_, precaution(found.stream)));
    return false;
  }
  if (!make_again(connection, found, verdict.resume_at, end)) return false;
  const std::lock_guard lock(mutex_);
  ++went_back_;
  note_find(fmt::format("stream {} went back (its last sequence is {}); consumer {} was made again and hands out {}",
                        options_.stream, found.stream.last_sequence, consumer_, start_text(verdict.resume_at)));
  seen_ = {found.stream.created, 0};
  return true;
}

// The store was replaced by an older copy of all of it, while we were away or the connection was.
bool NatsSource::note_common_return(NatsConnection& connection, const Found& found, Bind& end) {
  {
    const std::lock_guard lock(mutex_);
    const bool is_first_look = known_.created.empty();
    const bool fell =
        known_.created == found.consumer.created && found.consumer.delivered_sequence < known_.delivered_sequence;
    if (seen_.created != found.stream.created || !(is_first_look || fell)) return true;
  }
  const auto together = went_back_together(found.stream, found.consumer, questions(connection));
  if (!together.ok()) {
    end = fail(together.error().text);
    return false;
  }
  if (!*together) return true;
  const std::lock_guard lock(mutex_);
  ++went_back_;
  note_find(fmt::format("stream {} went back (its last sequence is {}) together with consumer {}, which hands out {}",
                        options_.stream, found.stream.last_sequence, consumer_,
                        start_text(found.consumer.floor_sequence + 1)));
  known_ = {};  // what was pulled from it is of the other history
  return true;
}

// A consumer that stands behind what was never taken hands it out after all. Of somebody else's, who named the place
// where it begins has said that what lies before is left out; else it is for him to decide.
bool NatsSource::return_to_skipped(NatsConnection& connection, Found& found, std::string& drift, Bind& end) {
  const auto skipped = find_skipped(found.stream, found.consumer, questions(connection));
  if (!skipped.ok()) {
    end = fail(skipped.error().text);
    return false;
  }
  if (skipped->first == 0) return true;
  const ConsumerConfig& config = found.consumer.config;
  const std::string& name = consumer_;
  if (options_.bind_only || !is_ours(config)) {
    const bool said = config.deliver_policy == "by_start_sequence" && config.start_sequence > skipped->last;
    if (said) {
      drift += fmt::format("{}begins behind sequence {} of stream {}, which was not taken", drift.empty() ? "" : "; ",
                           range_text(*skipped), options_.stream);
      return true;
    }
    end = refuse(SourceState::held,
                 fmt::format("consumer {} stands behind sequence {} of stream {}, which was never taken, and is not "
                             "ours: {}make it again with that as its start sequence, or with {} to leave it out",
                             name, range_text(*skipped), options_.stream, precaution(found.stream), skipped->last + 1));
    return false;
  }
  if (!make_again(connection, found, skipped->first, end)) return false;
  const std::lock_guard lock(mutex_);
  note_find(
      fmt::format("consumer {} stood behind sequence {} of stream {}, which was never taken; it was made again "
                  "and hands out {}",
                  name, range_text(*skipped), options_.stream, start_text(skipped->first)));
  return true;
}

bool NatsSource::handed_out_foreign() {
  const std::lock_guard lock(mutex_);
  return std::exchange(foreign_, false);
}

NatsSource::Bind NatsSource::bind(NatsConnection& connection, const std::stop_token& stop) {
  Bind end = Bind::failed;
  const Moment asked_at = std::chrono::steady_clock::now();
  auto found = find(connection, end);
  if (!found) return end;
  auto verdict = check(connection, *found);
  if (verdict.ok() && verdict->went_back) {
    // Once more, of a fresh look: an acknowledged message of a work queue takes a moment to go, a new one to come.
    rest(kLookAgain, stop);
    found = find(connection, end);
    if (!found) return end;
    verdict = check(connection, *found);
  }
  if (!verdict.ok()) return fail(verdict.error().text);
  if (verdict->went_back ? !return_to_stream(connection, *found, *verdict, end)
                         : !note_common_return(connection, *found, end))
    return end;

  if (found->consumer.paused) {
    return refuse(SourceState::held,
                  fmt::format("consumer {0} is paused (pause_until); wait, or run `nats consumer resume {1} {0}`",
                              consumer_, options_.stream));
  }
  if (handed_out_foreign()) {
    return refuse(SourceState::held, fmt::format("consumer {} of stream {} hands out messages outside the subjects",
                                                 consumer_, options_.stream));
  }
  ConsumerFit fit = fit_of(asked_, found->consumer.config, found->stream);
  if (!fit.hold.empty()) {
    return refuse(SourceState::held, fmt::format("consumer {} of stream {}: {}", consumer_, options_.stream, fit.hold));
  }
  if (!return_to_skipped(connection, *found, fit.drift, end)) return end;
  if (!rename_to_.empty()) {
    if (!rename_consumer(connection, *found, end)) return end;
    fit = fit_of(asked_, found->consumer.config, found->stream);
  }
  const bool may_be_spare = found->stream.by_interest && !options_.bind_only && is_ours(found->consumer.config);
  if (may_be_spare && !remove_spare(connection, end)) return end;
  note_floor(*found, found->stream.last_sequence, asked_at);
  note_beginning(*found);
  enter(connection, *found, fit.drift.empty() ? "" : fmt::format("consumer {}: {}", consumer_, fit.drift));
  watch_progress(connection, found->consumer);
  return Bind::bound;
}

void NatsSource::enter(NatsConnection& connection, const Found& found, std::string drift) {
  const std::size_t max_payload = connection.max_payload();
  const std::lock_guard lock(mutex_);
  const bool other_stream = seen_.created != found.stream.created;
  const bool other_consumer = known_.created != found.consumer.created;
  const std::string start = start_text(acknowledged_up_to(found.consumer) + 1);
  if (other_stream && !seen_.created.empty()) {
    ++went_back_;
    note_find(fmt::format("stream {} was made again; it is read {}", options_.stream, start));
  } else if (other_consumer && !known_.created.empty() && found.consumer.created != made_ &&
             !survived_restart(known_, found.consumer)) {
    note_find(fmt::format("consumer {} was replaced by another; it hands out {}", consumer_, start));
  }
  // What was pulled from another incarnation comes again, and so must what may have been left out.
  if (other_stream || other_consumer || omitted_at_) {
    ++incarnation_;
    queue_.clear();
    in_hand_.forget();
    omitted_at_.reset();
  }
  ++binding_;
  credit_.forget();
  inbox_ = connection.new_inbox();
  const auto& [its_own, backoff] = std::tie(found.consumer.config.ack_wait, found.consumer.config.backoff);
  ack_wait_ = its_own > Nanoseconds(0) ? its_own : options_.consumer.ack_wait;
  for (const Nanoseconds wait : backoff) ack_wait_ = std::min(ack_wait_, std::max(wait, kShortestBackoff));
  seen_ = {found.stream.created, found.stream.last_sequence};
  known_ = found.consumer;
  request_ = pull_within_limits(found.consumer.config, options_.batch, max_payload);
  expiry_warning_ = expiry_warning(found.consumer.config, found.stream);
  rename_advice_ = rename_advice(found.stream);
  denied_request_.clear();
  bound_name_ = consumer_;
  rebind_ = false;
  status_.state = SourceState::flowing;
  status_.why = std::move(drift);
  status_.pending = found.consumer.pending;
}

// A consumer that has handed out all that is for it stands still while others fill the stream: of that it hands out
// nothing again. Nor does it of what lies behind a message that we hold, for months perhaps, until the quarantine has
// room for it: where those are all that it misses, the rest is acknowledged.
void NatsSource::note_floor(const Found& found, std::uint64_t end, Moment asked_at) {
  const auto behind = [end](const ConsumerInfo& consumer) {
    const bool at_end = consumer.pending == 0 && consumer.unacknowledged == 0;
    return std::max(acknowledged_up_to(consumer), at_end ? end : 0) + 1;
  };
  // What an earlier consumer was told to have is handed out again by this one.
  const auto last = memory_.last_committed(std::numeric_limits<std::int64_t>::max());
  const std::uint64_t committed = !last.ok()      ? std::numeric_limits<std::uint64_t>::max()
                                  : last->empty() ? 0
                                                  : last->front().sequence;
  const auto until = acknowledged_.see(found.consumer, committed, asked_at);

  const std::lock_guard lock(mutex_);
  ConsumerInfo but_for_ours = found.consumer;
  const bool same = known_.created == found.consumer.created;
  if (same && found.consumer.unacknowledged <= in_hand_.count_since(asked_at)) but_for_ours.unacknowledged = 0;
  floor_ = {options_.stream, std::min(found.stream.first_sequence, behind(found.consumer)), behind(but_for_ours),
            std::nullopt};
  floor_told_at_ = std::chrono::steady_clock::now();
  if (until) floor_.acknowledged_ago = floor_told_at_ - *until;
  memory_.note(floor_);
}

// Until all that the server has handed out is here, and all that was acknowledged has been taken off: it sends
// messages beside its answers, so that no answer says that those before it have come.
void NatsSource::await_handed_out(NatsConnection& connection, Moment deadline) {
  std::string subject;
  {
    const std::lock_guard lock(mutex_);
    subject = consumer_info_subject(options_.stream, consumer_);
  }
  while (std::chrono::steady_clock::now() < deadline) {
    const auto told = ask(connection, options_.domain, subject, "", parse_consumer_info);
    const auto* consumer = told.ok() ? std::get_if<ConsumerInfo>(&*told) : nullptr;
    std::unique_lock lock(mutex_);
    if (consumer == nullptr || consumer->unacknowledged <= in_hand_.count_since(Moment::max())) return;
    attention_.wait_for(lock, kPauseForArrival);
  }
}

// The consumer, and when it is time the stream, are still those that we are bound to. False: look at everything anew.
bool NatsSource::still_good(const Connection& connection, bool check_stream_too) {
  const Moment asked_at = std::chrono::steady_clock::now();
  std::uint64_t last = 0;
  {
    const std::lock_guard lock(mutex_);
    last = seen_.last_sequence;
  }
  const auto told =
      ask(*connection, options_.domain, consumer_info_subject(options_.stream, consumer_), "", parse_consumer_info);
  if (!told.ok()) {
    connection->abort();  // it does not even answer this
    return false;
  }
  const auto* consumer = std::get_if<ConsumerInfo>(&*told);
  {
    const std::lock_guard lock(mutex_);
    if (consumer == nullptr || consumer->created != known_.created) return false;
    // Edited: it may hand out less than was asked for. What was known of it before stays, for one that replaces it.
    if (consumer->config != known_.config || consumer->paused) return false;
    if (omitted_at_ && *omitted_at_ < asked_at) {  // it is stored so
      omitted_at_.reset();
      arrived_.notify_all();
    }
    known_ = *consumer;
    status_.pending = consumer->pending;
    credit_.heard(std::chrono::steady_clock::now());
  }
  watch_progress(*connection, *consumer);
  if (!check_stream_too) return true;
  const auto stream = ask(*connection, options_.domain, stream_info_subject(options_.stream), "", parse_stream_info);
  const auto* info = stream.ok() ? std::get_if<StreamInfo>(&*stream) : nullptr;
  if (info == nullptr) return false;
  const auto verdict = check(*connection, {*info, *consumer});
  if (!verdict.ok() || verdict->went_back) return false;
  note_floor({*info, *consumer}, last, asked_at);
  const std::lock_guard lock(mutex_);
  seen_.last_sequence = std::max(seen_.last_sequence, info->last_sequence);
  return true;
}

}  // namespace holdfast
