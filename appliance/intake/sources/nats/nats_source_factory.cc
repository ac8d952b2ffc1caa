#include "appliance/intake/sources/nats/nats_source_factory.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <limits>
#include <memory>
#include <utility>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/nats/listener/nats_listener_factory.h"
#include "appliance/intake/sources/nats/listener/nats_publisher.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "appliance/intake/sources/nats/source_own_output.h"
#include "appliance/intake/sources/nats/stream_backlog.h"
#include "forwarder/clients/nats/nats_api.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/nats/nats_factory.h"
#include "spool/base/text_encoding.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class NatsSender final : public Sender {
 public:
  explicit NatsSender(NatsSourceOptions source) : source_(std::move(source)) { source_.nats.client_name += "-send"; }

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    if (const Result<void> connected = connection_ ? Result<void>() : connect(); !connected) return {connected.error()};
    const auto make_headers = [this](const OutgoingMessage& message) -> Result<std::vector<Header>> {
      std::vector<Header> headers = message.headers;
      if (!message.id.empty()) headers.insert(headers.begin(), {"Nats-Msg-Id", message.id});
      HOLDFAST_TRY(check(message, headers));
      return headers;
    };
    // A full stream of that kind could refuse one message and take a shorter one behind it.
    if (stream_.discard_new) messages = messages.first(1);
    return publisher_.publish(
        *connection_, messages, make_headers, kConfirmationLimit,
        {ErrorKind::unavailable,
         fmt::format("stream {} did not confirm the message in time; it may have been stored", source_.stream)});
  }

 private:
  static constexpr Nanoseconds kConfirmationLimit = std::chrono::seconds(15);  // covers a leader election

  Result<void> connect() {
    NatsEvents events;
    events.lost = [this] {
      publisher_.fail({ErrorKind::unavailable, "connection lost; the message may have been stored"});
    };
    events.publish_refused = [this](const std::string& subject) {
      api_.refused(subject);
      publisher_.fail(
          {ErrorKind::invalid, "the source's NATS user may not publish to this subject; grant the permission"});
    };
    auto connection = NatsConnection::connect(source_.nats, std::move(events));
    if (!connection) return connection.error();
    HOLDFAST_TRY(api_.attach(**connection, [] { return kConfirmationLimit; }));
    HOLDFAST_TRY(read_stream());
    HOLDFAST_TRY(publisher_.listen(**connection, [this](const NatsMessage& reply) { return outcome_of(reply); }));
    connection_ = *std::move(connection);
    return {};
  }

  Result<void> read_stream() {
    const auto response = api_.request(in_domain(stream_info_subject(source_.stream), source_.domain));
    if (!response) return response.error();
    if (response->not_found)
      return Error{ErrorKind::unavailable, fmt::format("stream {} not found; create it", source_.stream)};
    auto stream = parse_stream_settings(response->json);
    if (!stream)
      return Error{response->denied ? ErrorKind::invalid : ErrorKind::unavailable,
                   fmt::format("cannot look up stream {}: {}", source_.stream,
                               response->failure.empty() ? "invalid response" : response->failure)};
    if (stream->retention == "interest" && stream->consumers == 0)
      return Error{ErrorKind::unavailable,
                   fmt::format("stream {} has retention: interest and no consumer, so it would discard the message; "
                               "start holdfast first",
                               source_.stream)};
    stream_ = *std::move(stream);
    return {};
  }

  Result<void> check(const OutgoingMessage& message, std::span<const Header> headers) const {
    const auto refuse = [](std::string text) { return Error{ErrorKind::invalid, std::move(text)}; };
    if (!subject_fits_wire(message.subject) || !std::ranges::all_of(headers, header_fits_wire))
      return refuse("the subject is too long, or a header cannot be sent over NATS");
    if (stream_.subjects.empty())
      return refuse(fmt::format("stream {} only copies other streams; publish to one of those", source_.stream));
    if (!stream_.takes(message.subject)) {
      std::vector<std::string> printable = stream_.subjects;
      std::erase_if(printable, [](const std::string& pattern) { return !valid_pattern(pattern); });
      return refuse(fmt::format("stream {} does not take this subject; use one that matches {}", source_.stream,
                                fmt::join(printable, " or ")));
    }
    // A subject transform changes what the consumer's filter sees.
    const std::vector<std::string>& filters = source_.consumer.subjects;
    if (!filters.empty() && stream_.transform_destination.empty() && !any_pattern_matches(filters, message.subject))
      return refuse(fmt::format("source \"{}\" does not read this subject; use one that matches {}", source_.name,
                                fmt::join(filters, " or ")));
    if (message.payload.size() + header_bytes(headers) > connection_->max_payload())
      return refuse(fmt::format("the message is larger than the server's max_payload, {}",
                                bytes_text(connection_->max_payload())));
    return {};
  }

  // Nothing if the reply is from someone else, such as a stream behind a leaf connection that takes the same subject.
  std::optional<Result<SendReceipt>> outcome_of(const NatsMessage& reply) const {
    if (reply.status() != 0)
      return Error{ErrorKind::unavailable, fmt::format("stream {} is not available; try again", source_.stream)};
    const std::string_view json = as_text(reply.payload());
    const StreamId responder = parse_responder(json);
    const auto parsed = parse_pub_ack(json);
    if (const auto* ack = std::get_if<PubAck>(&parsed)) {
      if (responder != stream_.id) return std::nullopt;
      return SendReceipt{ack->duplicate, fmt::format("message {} of stream {}", ack->sequence, source_.stream)};
    }
    const auto& error = std::get<ApiError>(parsed);
    if (error.err_code == 0 || (!responder.name.empty() && responder.name != source_.stream)) return std::nullopt;
    const bool too_large = error.is(ApiCode::too_large) || error.is(ApiCode::header_too_large);
    const char* cause = too_large                         ? "it exceeds the stream's size limit"
                        : error.is(ApiCode::store_failed) ? "the stream is full or its disk has failed"
                                                          : "see the server's log";
    return Error{too_large || error.code == 400 ? ErrorKind::invalid : ErrorKind::unavailable,
                 fmt::format("stream {} refused the message ({}): {}", source_.stream, error_name(error), cause)};
  }

  NatsSourceOptions source_;
  StreamSettings stream_;
  NatsPublisher publisher_;
  NatsApi api_;
  std::unique_ptr<NatsConnection> connection_;  // last, because its callbacks use the other members
};

// Publishes messages to a NATS source's stream, for `holdfast send`.
//
// A message counts as stored only when that stream confirms it. One that the source would never read is refused before
// it is published.
//
// Connects when the first message is sent.
std::unique_ptr<Sender> make_nats_sender(const NatsSourceOptions& source) {
  return std::make_unique<NatsSender>(source);
}

// RFC 3339 allows lower case, and a space in place of the T, which is how holdfast prints times.
void read_start_time(ConfigTable& in, std::string& time) {
  if (!in.text("start_time", time, any_text_rule)) return;
  time = std::string(trim_blanks(time));
  std::ranges::replace(time, ' ', 'T');
  std::ranges::replace(time, 't', 'T');
  std::ranges::replace(time, 'z', 'Z');
  if (!parse_time(time)) in.complain("start_time", "must be a time like \"2026-01-31T12:00:00Z\"");
}

const char* duration_rule(std::string_view value) {
  const auto time = parse_duration(value);
  const bool right = time && *time >= std::chrono::seconds(1) && *time <= std::chrono::hours(24);
  return right ? nullptr : "must be a duration from 1s to 24h";
}

// As JetStream calls it all. What says where to begin counts only when the consumer is made for the first time.
void read_consumer(ConfigTable& in, NatsSourceOptions& source) {
  ConsumerWish& consumer = source.consumer;
  in.text("domain", source.domain, nats_name_rule);
  in.text("consumer", consumer.name, nats_name_rule);
  in.choice<bool>("consumer_mode", source.bind_only, {{"create", false}, {"bind", true}});
  in.texts("subjects", consumer.subjects, pattern_rule, "is empty; add an entry or remove the key");
  in.choice<std::string>("deliver_policy", consumer.deliver_policy,
                         {{"all", "all"},
                          {"new", "new"},
                          {"last", "last"},
                          {"by_start_sequence", "by_start_sequence"},
                          {"by_start_time", "by_start_time"}});
  in.count("start_sequence", consumer.start_sequence, 1, std::numeric_limits<std::int64_t>::max());
  read_start_time(in, consumer.start_time);
  for (const auto& [key, policy] :
       {std::pair{"start_sequence", "by_start_sequence"}, {"start_time", "by_start_time"}}) {
    const bool given = in.has(key), wanted = consumer.deliver_policy == policy;
    if (given && !wanted)
      in.complain(key, std::string("requires deliver_policy = \"") + policy + '"', "deliver_policy");
    if (wanted && !given)
      in.complain(key, std::string("is missing; deliver_policy \"") + policy + "\" needs it", "deliver_policy");
  }
  in.flag("headers_only", consumer.headers_only);
  in.duration("ack_wait", consumer.ack_wait, 1s, 1h);
  in.count("max_ack_pending", consumer.max_ack_pending, 1, 1'000'000);
  consumer.is_max_ack_pending_set = in.has("max_ack_pending");
  in.count("max_deliver", consumer.max_deliver, 1, 1'000'000);
  std::vector<std::string> waits;
  in.texts("backoff", waits, duration_rule, "is empty; add an entry or remove the key");
  for (const std::string& wait : waits) consumer.backoff.push_back(parse_duration(wait).value_or(Nanoseconds(0)));
  in.choice<bool>("ack", source.confirmed, {{"sent", false}, {"confirmed", true}});
  bool low_wear = false;
  in.flag("low_wear", low_wear);
  if (in.has("low_wear")) source.low_wear = low_wear;
}

// One name at one site is one stream, in every key.
void check_streams(const NatsSourceOptions& source, const KeyLines& lines, const SourceConfig& earlier,
                   Findings& findings) {
  const auto* other = std::any_cast<SourceStream>(&earlier.origin);
  if (other == nullptr || source.stream.empty() || source.stream != earlier.stream) return;
  if (source.nats.url != other->nats.url || source.domain != other->configured.domain) {
    findings.error(lines, "stream",
                   '"' + source.stream + "\" is also read by source \"" + earlier.name +
                       "\" from another server or domain, so their keys could collide; use distinct stream names" +
                       earlier.lines.elsewhere("stream"));
  } else if (source.consumer.name == other->consumer) {
    findings.error(lines, "consumer",
                   '"' + source.consumer.name + "\" is also used by source \"" + earlier.name +
                       "\", so they would split its messages; give each its own consumer" +
                       earlier.lines.elsewhere("consumer"));
  }
}

// `msg:{id}:conflict:{hex}`, which a conflict has, reads as a key of such a stream (spool/IDENTITY.md).
void check_scopes(const SourceConfig& source, std::span<const AppliedIdentity> identities, Findings& findings) {
  if (source.stream != "conflict") return;
  for (const auto& [rule, lines] : identities) {
    if (rule.strategy != Strategy::message_id || rule.scope != MessageIdScope::stream) continue;
    findings.error(
        lines, "message_id_scope",
        "cannot be \"stream\" for a stream named \"conflict\": its keys would look like conflict keys; use \"site\"" +
            source.lines.elsewhere("stream"));
  }
}

// Where a consumer began is kept as a place in a stream of its own name (none of NATS has a space), whose time is that
// at which the stream was made.
std::string beginnings_of(const NatsSourceOptions& options) {
  return options.stream + ' ' + options.consumer.name;
}

Result<std::vector<Beginning>> beginnings(Spool& spool, const std::string& kept_as) {
  std::vector<Beginning> found;
  for (std::uint64_t below = std::numeric_limits<std::int64_t>::max();;) {
    const auto places = spool.last_committed(kept_as, below);
    if (!places) return places.error();
    for (const StreamPosition& place : *places) found.push_back({place.sequence, place.timestamp_ns});
    if (places->empty() || places->front().sequence == 0) return found;
    below = places->front().sequence - 1;
  }
}

void note_beginning(Spool& spool, const std::string& kept_as, const Beginning& beginning) {
  Arrival place;
  place.envelope.origin = {kept_as, beginning.sequence, beginning.stream_created_ns};
  (void)spool.remember_places(std::vector<const Arrival*>{&place});
}

// Waits while a reload reopens the spool.
template <typename Ask>
std::invoke_result_t<Ask, Spool&> ask_spool(SpoolGate& gate, const Ask& ask) {
  const SpoolGate::Lease lease = gate.enter();
  if (!lease) return Error{ErrorKind::unavailable, "the source is stopping"};
  return ask(*lease->spool);
}

StreamMemory stream_memory_of(const NatsSourceOptions& options, SpoolGate& gate) {
  StreamMemory memory;
  memory.last_committed = [&gate, stream = options.stream](std::uint64_t at_or_below) {
    return ask_spool(gate, [&](Spool& spool) { return spool.last_committed(stream, at_or_below); });
  };
  memory.first_committed = [&gate, stream = options.stream] {
    return ask_spool(gate, [&](Spool& spool) { return spool.first_committed(stream); });
  };
  // The source holds its lock, so this must not wait. A reopened spool assumes the worst until the next call (R57).
  memory.note = [&gate, name = options.name](const StreamFloor& floor) {
    if (const SpoolGate::Lease lease = gate.try_enter()) lease->spool->note_stream(name, floor);
  };
  memory.beginnings = [&gate, kept_as = beginnings_of(options)] {
    return ask_spool(gate, [&](Spool& spool) { return beginnings(spool, kept_as); });
  };
  memory.note_beginning = [&gate, kept_as = beginnings_of(options)](const Beginning& beginning) {
    if (const SpoolGate::Lease lease = gate.enter()) note_beginning(*lease->spool, kept_as, beginning);
  };
  const std::string unique = beginnings_of(options) + " unique";
  memory.has_unique_name = [&gate, unique]() -> Result<bool> {
    const auto marks = ask_spool(gate, [&](Spool& spool) { return beginnings(spool, unique); });
    return marks ? Result<bool>(!marks->empty()) : marks.error();
  };
  memory.note_unique_name = [&gate, unique] {
    if (const SpoolGate::Lease lease = gate.enter()) note_beginning(*lease->spool, unique, {1, 1});
  };
  return memory;
}

std::unique_ptr<OwnOutput> make_own_output(std::vector<std::string> sites, std::span<const TargetConfig> targets) {
  std::vector<NatsDestination> destinations;
  for (const TargetConfig& target : targets) {
    if (const auto* to = std::any_cast<NatsDestination>(&target.traits().destination)) destinations.push_back(*to);
  }
  return destinations.empty() ? nullptr : std::make_unique<NatsOwnOutput>(std::move(sites), std::move(destinations));
}

void report_stored_nats_losses(const std::string& state_dir, const std::string& id, SourceStatus& status) {
  report_removed_messages(LossNotice(state_dir, removed_messages_notice(id)), status);
}

std::unique_ptr<SourceFactory> parse_nats_source(ConfigTable& in, SourceConfig& source) {
  if (in.has("listen")) return parse_nats_listener(in, source);
  return std::make_unique<NatsSourceFactory>(in, source);
}

}  // namespace

NatsSourceFactory::NatsSourceFactory(ConfigTable& in, SourceConfig& source) : consumer_named_(in.has("consumer")) {
  options_.name = source.name;
  options_.nats = read_address(in, source.name);
  in.required_text("stream", options_.stream, nats_name_rule);
  read_consumer(in, options_);
  in.text("dead_letter", dead_letter_, subject_rule);
  in.flag("provenance", options_.provenance);
  if (options_.provenance && options_.consumer.headers_only)
    in.complain("headers_only", "cannot be combined with provenance", "provenance");

  // Routes see the subjects of restored records, which need not be those of the stream.
  if (!options_.provenance) source.subjects = options_.consumer.subjects;
  source.stream = options_.stream;
  if (options_.consumer.headers_only) source.payload_omitted_by = "headers_only";
  source.origin = SourceStream{options_.nats, {options_.stream, options_.domain}, options_.consumer.name};
}

void NatsSourceFactory::validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                                 std::span<const SourceConfig> earlier, Findings& findings) const {
  check_address(options_.nats, source.lines, findings);
  const ConsumerWish& consumer = options_.consumer;
  if (consumer.max_deliver > 0)
    findings.warning(source.lines, "max_deliver", "can lose messages while the spool is full; remove it");
  if (consumer.max_deliver > 0 && static_cast<std::size_t>(consumer.max_deliver) <= consumer.backoff.size())
    findings.error(source.lines, "backoff", "must have fewer entries than max_deliver", "max_deliver");
  if (consumer.max_deliver <= 0 && !consumer.backoff.empty())
    findings.warning(
        source.lines, "backoff",
        "older servers, such as nats-server 2.9, require a max_deliver greater than the number of entries");
  if (!dead_letter_.empty() && any_pattern_matches(consumer.subjects, dead_letter_))
    findings.error(source.lines, "dead_letter", "would loop; choose a subject that the source does not read",
                   "subjects");
  if (!dead_letter_.empty() && consumer.subjects.empty())
    findings.warning(source.lines, "dead_letter", "loops if the source's stream stores it; set subjects to exclude it");
  for (const SourceConfig& other : earlier) check_streams(options_, source.lines, other, findings);
  check_scopes(source, identities, findings);
}

void NatsSourceFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  check_address_files(options_.nats, lines, findings);
}

std::string NatsSourceFactory::address() const {
  return nats_servers_text(options_.nats.url);
}

SourceInput NatsSourceFactory::input() const {
  return {"nats", beginnings_of(options_)};
}

SourceFactory::Dependencies NatsSourceFactory::dependencies(const std::string& site) const {
  const NatsOptions& nats = options_.nats;
  return {
      site,
      {nats.creds_file, nats.nkey_file, nats.password_file, nats.token_file, nats.tls_ca, nats.tls_cert, nats.tls_key}};
}

std::unique_ptr<Source> NatsSourceFactory::create(const SourceConfig& source, SpoolGate& gate) const {
  NatsSourceOptions options = options_;
  if (const SpoolGate::Lease lease = gate.enter()) {
    if (!consumer_named_ && !options.bind_only) options.site = lease->spool->site();
    options.former_sites = lease->spool->former_sites();
  } else {
    options.bind_only = true;  // it was stopped already, and must not create a consumer without knowing its site
  }
  options.batch = source.batch;
  options.state_dir = context().state_dir;
  options.id = context().id;
  StreamMemory memory = stream_memory_of(options, gate);
  return std::make_unique<NatsSource>(std::move(options), std::move(memory));
}

std::unique_ptr<DeadLetters> NatsSourceFactory::create_dead_letters(const std::string& site) const {
  if (dead_letter_.empty()) return SourceFactory::create_dead_letters(site);
  NatsTargetOptions options;
  options.site = site;
  options.nats = options_.nats;
  options.nats.client_name += "-dead-letters";
  options.via_edge = true;
  return std::make_unique<DeadLetters>(std::make_unique<NatsTarget>(std::move(options)), dead_letter_);
}

Result<std::string> NatsSourceFactory::discover_subject() const {
  const auto connection = NatsConnection::connect(options_.nats);
  if (!connection.ok()) return connection.error();
  const auto reply =
      (*connection)
          ->request(in_domain(stream_info_subject(options_.stream), options_.domain), "", options_.nats.connect_limit);
  if (!reply.ok()) return reply.error();
  const auto parsed = parse_stream_info(reply->payload);
  const auto* info = std::get_if<StreamInfo>(&parsed);
  if (info == nullptr || info->subjects.empty())
    return Error{ErrorKind::not_found, "its stream is missing or has no subjects"};
  return info->subjects.front();
}

Result<SourceBacklog> NatsSourceFactory::count_waiting(const std::string& site, const std::stop_token& stop) const {
  NatsSourceOptions options = options_;
  if (!consumer_named_ && !options.bind_only) options.site = site;
  std::error_code unreadable;
  const bool has_spool = std::filesystem::exists(context().state_dir + "/spool", unreadable) || unreadable;
  return count_stream_backlog(options, has_spool, stop);
}

Result<void> NatsSourceFactory::preview(OutgoingMessage&& message, SourcePreview& into) const {
  Incoming incoming;
  Envelope& envelope = incoming.envelope;
  envelope = {"", message.subject, std::move(message.headers), std::move(message.payload),
              into.origins.next(system_clock().wall().since_1970.count())};
  envelope.origin.stream = options_.stream;
  envelope.origin.sequence = ++into.inputs;
  if (!message.id.empty()) envelope.headers.insert(envelope.headers.begin(), {"Nats-Msg-Id", message.id});
  if (options_.consumer.headers_only) {
    envelope.headers.push_back({"Nats-Msg-Size", std::to_string(envelope.payload.size())});
    envelope.payload.clear();
  }
  note_omitted_payload(envelope);
  into.take(std::move(incoming), "");
  return {};
}

Result<std::unique_ptr<Sender>> NatsSourceFactory::create_sender() const {
  if (options_.provenance)
    return Error{ErrorKind::invalid, "a source with provenance accepts only forwarded records; send from a device"};
  return make_nats_sender(options_);
}

SourceType nats_source_type() {
  return {"nats", parse_nats_source, IdentityRule{Strategy::stream_sequence}, make_own_output,
          report_stored_nats_losses};
}

}  // namespace holdfast
