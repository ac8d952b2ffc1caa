#include "appliance/intake/sources/nats/nats_source_factory.h"

#include <algorithm>
#include <filesystem>
#include <limits>
#include <utility>

#include "appliance/intake/sources/nats/listener/nats_listener_factory.h"
#include "appliance/intake/sources/nats/nats_sender.h"
#include "appliance/intake/sources/nats/source_own_output.h"
#include "appliance/intake/sources/nats/stream_backlog.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/nats/nats_factory.h"
#include "spool/base/text_encoding.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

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
