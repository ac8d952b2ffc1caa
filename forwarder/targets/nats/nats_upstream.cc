#include "forwarder/targets/nats/nats_upstream.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_stream.h"

namespace holdfast {
namespace {

constexpr const char* kCopiesTopic = "copies";
constexpr const char* kOverlapTopic = "overlap";

bool is_valid(const StreamId& id) {
  return valid_api_name(id.name) && (id.domain.empty() || valid_api_name(id.domain));
}

std::string describe(const StreamId& id) {
  if (!is_valid(id)) return "an unknown stream";
  return id.domain.empty() ? "stream " + id.name : fmt::format("stream {} in domain {}", id.name, id.domain);
}

Outcome wrong_stream(const StreamId& responder) {
  return with_detail(hold_lane("wrong_stream"),
                     describe(responder) +
                         " responded, but the intended stream did not; check that the upstream has a stream for the "
                         "subject, and the target's stream and domain");
}

Outcome own_stream() {
  return with_detail(hold_lane("own_stream"),
                     "only the source's own stream is known to match the subject, which would be a loop; create the "
                     "upstream stream, and set the target's subject, stream or domain");
}

Outcome may_be_of_a_device(const StreamId& responder) {
  const std::string remedy = responder.domain.empty()
                                 ? "give its server a JetStream domain"
                                 : fmt::format("set domain = \"{}\" on the gateway's target", responder.domain);
  return with_detail(hold_lane("wrong_stream"),
                     fmt::format("{} confirmed, but may belong to a device; if it is the upstream, {}; otherwise "
                                 "create the upstream stream",
                                 describe(responder), remedy));
}

bool same_login(const NatsOptions& a, const NatsOptions& b) {
  return same_server_and_user(a, b) && a.connect_to == b.connect_to && a.tls_cert == b.tls_cert;
}

bool takes(const NatsCatalog::Stream& stream, std::string_view subject) {
  return stream.known && stream.known->settings.takes(subject);
}

}  // namespace

NatsUpstream::NatsUpstream(const NatsTargetOptions& options, RetentionCheck& retention)
    : options_(options),
      named_(options.to.bucket ? bucket_stream(options.to.bucket->name) : options.to.stream),
      retention_(retention),
      catalog_(retention, options.to.domain),
      sources_(options.sources) {}

void NatsUpstream::connected(NatsApi& api) {
  api_ = &api;
  server_id_ = api.connection().server_id();
  greeting_.reset();
  role_ = LeafRole::unknown;
  role_valid_until_ = Nanoseconds(0);
  linked_.clear();
  ambiguous_.reset();
  overlap_checked_ = false;
  valid_until_ = Nanoseconds(0);
  catalog_.connected(api);
}

// Bypasses the catalog, which would remember a missing stream until after the first record.
Result<std::string> NatsUpstream::why_no_stream() {
  const std::string& domain = options_.to.domain;
  if (options_.via_edge && domain.empty()) return std::string();
  const auto response =
      api_->request(in_domain(named_.empty() ? stream_names_subject() : stream_info_subject(named_), domain));
  if (!response.ok()) return response.error();
  std::string why;
  if (response->not_found) {
    why = options_.to.bucket ? "bucket " + options_.to.bucket->name : "stream " + named_;
    why += " does not exist in this account; create it, unless the account imports its subjects";
  } else if (response->json.empty()) {
    if (response->transient || response->denied || !domain.empty()) return why;
  } else {
    if (!named_.empty()) return why;
    const auto reply = parse_stream_names(response->json);
    const auto* names = std::get_if<std::vector<std::string>>(&reply);
    if (names == nullptr || !names->empty()) return why;
    why = "the server has no stream for this user; create one for the records' subjects, unless they are imported";
  }
  if (!domain.empty()) return why;

  // The stream may be behind a leaf connection, where this server's API does not see it.
  if (!read_greeting().ok() || !greeting_) return std::string();
  const ServerGreeting server = *greeting_;
  if (why.empty() && server.jetstream) return why;  // only this account lacks JetStream, and may import a stream
  const auto connections = api_->request(kConnectionsSubject, connections_request(server));
  if (!connections.ok()) return connections.error();
  const LeafRole role = parse_leaf_role(connections->json, server);
  if (connections->json.empty() || role == LeafRole::leaf || (role == LeafRole::hub && !server.jetstream))
    return std::string();
  return why.empty() ? std::string("JetStream is not enabled on the server; enable it, and create a stream") : why;
}

Result<void> NatsUpstream::begin_batch(bool relayed) {
  relayed_ = relayed;
  const Nanoseconds now = system_clock().monotonic();
  const bool expired = now >= valid_until_;
  if (expired) {
    valid_until_ = now + retention_.interval();
    sources_current_ = warned_ = false;
    responders_.clear();
    std::erase_if(linked_, [](const auto& entry) { return !entry.second; });  // a loop is remembered for the connection
    retention_.forget(kCopiesTopic);
    if (!std::exchange(overlaps_, false)) retention_.forget(kOverlapTopic);
  }
  current_.clear();
  admitted_.clear();
  catalog_.begin_batch(expired);
  for (auto address = in_use_.begin(); address != in_use_.end();) {
    const auto stream = catalog_.stream(*address);
    if (!stream.ok()) return stream.error();
    const bool gone = (*stream)->missing || ((*stream)->known && is_source((*stream)->known->settings));
    if (!gone) current_.push_back(*stream);
    address = gone ? in_use_.erase(address) : std::next(address);
  }
  return {};
}

Result<NatsUpstream::Route> NatsUpstream::route(const std::string& subject, const std::string& origin) {
  if (ambiguous_) return Route{nullptr, ambiguous_};
  const auto stream = find_stream(subject, origin);
  if (!stream.ok()) return stream.error();
  Route route{*stream};
  if (route.stream == nullptr) {
    auto hold = hold_unrouted(subject);
    if (!hold.ok()) return hold.error();
    route.hold = *std::move(hold);
    route.has_no_stream = !lookup_failed_;
  } else if (route.stream->known->settings.no_ack) {
    route.hold = with_detail(hold_lane("no_answer"), describe(route.stream->address) +
                                                         " has no_ack set and never confirms a record; unset no_ack");
  }
  if (route.hold || named_.empty()) return route;
  if (!options_.to.bucket) refresh_sources();
  route.expect_stream = route.stream == nullptr || others_respond_ || returns_to_source(subject);
  if (route.expect_stream && !warned_) HOLDFAST_TRY(warn_about_copies(route.stream));
  return route;
}

Result<NatsCatalog::Stream*> NatsUpstream::find_stream(const std::string& subject, const std::string& origin) {
  NatsCatalog::Stream* const none = nullptr;
  for (NatsCatalog::Stream* stream : current_) {
    HOLDFAST_TRY(catalog_.refresh(*stream));
    if (takes(*stream, subject)) return stream;
  }
  const auto name = named_.empty() ? catalog_.name_for(subject) : Result<std::string>(named_);
  if (!name.ok()) return name.error();
  lookup_failed_ = catalog_.lookup_failed();
  if (name->empty()) return none;
  auto stream = catalog_.stream({*name, options_.to.domain});
  if (!stream.ok()) return stream;
  lookup_failed_ = !(*stream)->known && !(*stream)->missing;
  if (!takes(**stream, subject)) return none;
  if (const StreamSettings& settings = (*stream)->known->settings; is_source(settings)) {
    // A pipeline from one source's stream into another's. If it is a loop after all, that source acknowledges the
    // record without forwarding it, which only a limits stream survives. Other kinds must be named.
    const bool pipeline =
        origin != *name && has_source_name(origin) && (settings.retention == "limits" || !named_.empty());
    return pipeline ? *stream : none;
  }
  if (in_use_.insert((*stream)->address).second) current_.push_back(*stream);
  return stream;
}

// A subject that no visible stream takes may still reach one, through a mapping, an import or a leaf connection. So the
// record is sent, unless that would put it back into a source.
Result<std::optional<Outcome>> NatsUpstream::hold_unrouted(const std::string& subject) {
  HOLDFAST_TRY(read_greeting());
  refresh_sources();
  if (named_.empty() && catalog_.lookup_failed()) return std::optional<Outcome>();
  const auto name = named_.empty() ? catalog_.name_for(subject) : Result<std::string>(named_);
  if (!name.ok()) return name.error();
  if (name->empty()) {
    // On the source's own server, an empty result means that the target uses another account.
    const auto loops = [&](const SourceStream& one) {
      return one.on_leaf() && one.takes(subject) && !on_this_server(one);
    };
    if (std::ranges::none_of(sources_, loops)) return std::optional<Outcome>();
    const auto linked = loops_back(subject);
    if (!linked.ok()) return linked.error();
    if (!*linked) return std::optional<Outcome>();
    return std::optional(
        with_detail(hold_lane("no_stream"),
                    "no upstream stream matches the subject, and records could loop back into the source's stream; "
                    "create the upstream stream, or set the target's domain if url is not the hub"));
  }
  const auto stream = catalog_.stream({*name, options_.to.domain});
  if (!stream.ok()) return stream.error();
  return takes(**stream, subject) && is_source((*stream)->known->settings) ? std::optional(own_stream()) : std::nullopt;
}

Result<NatsUpstream::Route> NatsUpstream::confirmed_by(const StreamId& responder, NatsCatalog::Stream* routed,
                                                       const std::string& subject, const std::string& origin) {
  if (ambiguous_) return Route{nullptr, ambiguous_};
  if (routed != nullptr) HOLDFAST_TRY(catalog_.refresh(*routed));
  if (routed != nullptr && routed->known) {
    const StreamId& intended = routed->known->settings.id;
    if (responder == intended) return Route{routed};
    if (responder.domain != intended.domain) return Route{nullptr, wrong_stream(responder)};
  }
  // Without domains, only its name shows that this may be the stream that the record came from.
  if (relayed_ && responder.domain.empty() && responder.name == origin)
    return Route{nullptr, may_be_of_a_device(responder)};
  auto entry = admitted_.find(responder);
  if (entry == admitted_.end()) {
    auto verdict = admit(responder, subject);
    if (!verdict.ok()) return verdict;
    entry = admitted_.emplace(responder, *std::move(verdict)).first;
  }
  NatsCatalog::Stream* stream = entry->second.stream;
  if (stream == nullptr) return entry->second;
  HOLDFAST_TRY(catalog_.refresh(*stream));
  // Only a subject mapping on the same server can take a record from its intended stream to another.
  if (routed != nullptr && (stream->missing || (stream != routed && has_source_name(responder.name))))
    return Route{nullptr, wrong_stream(responder)};
  return entry->second;
}

// Judges a stream that was not known to take the subject when the record was sent.
Result<NatsUpstream::Route> NatsUpstream::admit(const StreamId& responder, const std::string& subject) {
  const std::string& domain = options_.to.domain;
  const Route wrong{nullptr, wrong_stream(responder)};
  if (!is_valid(responder) || (!named_.empty() && responder.name != named_) ||
      (!domain.empty() && responder.domain != domain))
    return wrong;
  HOLDFAST_TRY(read_greeting());
  const bool source_name = has_source_name(responder.name);
  if (source_name && responders_.insert(responder).second) sources_current_ = false;  // it may have been down
  refresh_sources();

  const bool local = responder.domain == greeting_->domain;
  const auto source = std::ranges::find_if(
      sources_, [&](const SourceStream& one) { return one.takes(subject) && one.settings->id == responder; });
  if (source != sources_.end() && !local) return Route{nullptr, own_stream()};
  if (relayed_ && !local && domain.empty()) return Route{nullptr, may_be_of_a_device(responder)};
  if (!local && domain.empty()) {
    auto hold = hold_at_hub(responder);
    // The sites of a fleet give their streams the same name, so that name does not identify the hub's.
    if (hold.ok() && !*hold && (named_.empty() || source_name)) hold = hold_other_domain(responder, subject);
    if (!hold.ok()) return hold.error();
    if (*hold) return Route{nullptr, *std::move(hold)};
  }

  const StreamId address{responder.name, local ? domain : responder.domain};
  const auto found = catalog_.stream(address);
  if (!found.ok()) return found.error();
  NatsCatalog::Stream& stream = **found;
  if (stream.known && is_source(stream.known->settings)) return Route{nullptr, own_stream()};
  if (source != sources_.end() && !stream.known) {
    const auto loops = loops_back(subject);
    if (!loops.ok()) return loops.error();
    if (*loops || stream.missing) return Route{nullptr, own_stream()};
  }
  if (source_name && stream.missing) return wrong;
  if (relayed_ && stream.missing && responder.domain.empty() && named_.empty())
    return Route{nullptr, may_be_of_a_device(responder)};
  if (!stream.missing && in_use_.insert(address).second) current_.push_back(&stream);
  return Route{&stream};
}

// The responder is in another domain. Seen from a hub, that is a site, whatever its stream is called. A server that
// does not show its role is taken for a hub, unless a source reads from it.
Result<std::optional<Outcome>> NatsUpstream::hold_at_hub(const StreamId& responder) {
  if (options_.via_edge || !greeting_->jetstream) return std::optional<Outcome>();
  if (role_ != LeafRole::leaf && system_clock().monotonic() >= role_valid_until_) {
    const auto response = api_->request(kConnectionsSubject, connections_request(*greeting_));
    if (!response.ok()) return response.error();
    role_ = parse_leaf_role(response->json, *greeting_);
    role_valid_until_ = system_clock().monotonic() + retention_.interval();
  }
  if (role_ == LeafRole::leaf || (role_ == LeafRole::unknown && has_source_here())) return std::optional<Outcome>();
  const std::string remedy = responder.domain.empty() || options_.to.bucket
                                 ? "set url to that stream's server"
                                 : fmt::format("set domain = \"{}\" on the target", responder.domain);
  const std::string reason =
      role_ == LeafRole::hub
          ? "is a hub; create the upstream stream there; only if that stream is the upstream, " + remedy
          : fmt::format(
                "is not known to be a leaf node; if it is one, allow publishing to {}, or {}; if it is the "
                "hub, create the upstream stream there",
                kConnectionsSubject, remedy);
  return std::optional(
      with_detail(hold_lane("wrong_stream"),
                  fmt::format("{} confirmed, but may belong to another site, because the server at url {}",
                              describe(responder), reason)));
}

// The responder is behind a leaf connection, and may be the hub's stream or another site's.
Result<std::optional<Outcome>> NatsUpstream::hold_other_domain(const StreamId& responder, const std::string& subject) {
  const bool passes_on = options_.via_edge || !greeting_->jetstream || has_source_here();
  const bool may_be_a_site =
      has_source_name(responder.name) ||
      std::ranges::any_of(sources_, [](const SourceStream& one) { return !one.settings || one.on_leaf(); });
  if (!passes_on && may_be_a_site) {
    const std::string remedy = responder.domain.empty()
                                   ? "set the target's stream, or connect to that stream's server"
                                   : fmt::format("set domain = \"{}\" on the target", responder.domain);
    return std::optional(with_detail(hold_lane("wrong_stream"),
                                     fmt::format("{} confirmed, but may belong to another site; if it is the upstream, "
                                                 "{}; otherwise create the upstream stream",
                                                 describe(responder), remedy)));
  }
  // What reaches this site's stream can reach another site's.
  const auto loops = loops_back(subject);
  if (!loops.ok()) return loops.error();
  if (*loops) return std::optional(own_stream());
  if (!options_.via_edge)
    catalog_.report("domain", {{Risk::unverified, "domain",
                                describe(responder) + " is assumed to be the upstream because it confirms, but could "
                                                      "be another site's; set the target's domain to the upstream's"}});
  return std::optional<Outcome>();
}

std::optional<Outcome> NatsUpstream::doubt_error(const StreamId& responder, const Outcome& error,
                                                 const NatsCatalog::Stream* routed, const std::string& subject) const {
  if (responder.name.empty()) return std::nullopt;
  const std::string& intended = routed == nullptr ? named_ : routed->address.name;
  if (!intended.empty() && responder.name != intended) return wrong_stream(responder);
  if (has_source_name(responder.name) && returns_to_source(subject)) return error;
  return std::nullopt;
}

void NatsUpstream::confirmed_twice(const StreamId& first, const StreamId& second) {
  const bool second_is_source =
      std::ranges::any_of(sources_, [&](const auto& one) { return one.settings && one.settings->id == second; });
  if (first.name != second.name) others_respond_ = true;
  if (first == second && second_is_source && second.domain.empty() && !in_use_.empty()) {
    const bool told_apart = std::ranges::any_of(
        current_, [](const auto* stream) { return stream->known && !stream->known->settings.id.domain.empty(); });
    if (told_apart || (greeting_ && !greeting_->domain.empty())) return;
    ambiguous_ = with_detail(hold_lane("own_stream"),
                             "records loop back into the source's stream, whose confirmations look like the "
                             "upstream's; set the target's subject, or give each server a JetStream domain, and "
                             "restart holdfast");
  }
  const bool inferred = options_.to.domain.empty() && !first.domain.empty() && in_use_.contains(first);
  if (inferred && first != second && !has_source_name(second.name) && (named_.empty() || second.name == named_))
    ambiguous_ = with_detail(hold_lane("wrong_stream"),
                             fmt::format("both {} and {} confirm records; set the target's domain to the upstream's",
                                         describe(first), describe(second)));
}

void NatsUpstream::also_responded(const StreamId& other) {
  if (!has_source_name(other.name) || std::exchange(overlaps_, true)) return;
  catalog_.report(
      kOverlapTopic,
      {{Risk::weak, "subject_overlap",
        fmt::format(
            "source stream {} and the upstream's stream take the same subject over a leaf connection, so records loop "
            "back to the source and the upstream can store each message twice; give the target and the upstream's "
            "stream a subject that no edge stream takes, such as subject = \"up.{{subject}}\"",
            other.name)}});
}

bool NatsUpstream::suspects_overlap(const std::string& subject) {
  if (std::exchange(overlap_checked_, true) || overlaps_) return false;
  refresh_sources();
  return returns_to_source(subject);
}

void NatsUpstream::not_accepted(NatsCatalog::Stream* routed) {
  (routed == nullptr || !routed->known ? valid_until_ : routed->valid_until) = Nanoseconds(0);
}

Result<void> NatsUpstream::warn_about_copies(const NatsCatalog::Stream* stream) {
  const auto affected = stream == nullptr ? Result<bool>(false) : catalog_.has_strict_copy(*stream);
  if (!affected.ok()) return affected.error();
  const char* remedy = "use a subject that no other stream takes";
  if (stream == nullptr) {
    const auto named = catalog_.stream({named_, options_.to.domain});
    if (!named.ok()) return named.error();
    const bool elsewhere = options_.to.domain.empty() && !(*named)->known && !(*named)->denied;
    remedy = elsewhere ? "set the target's domain if url is not the hub" : "let the target read the stream's settings";
  }
  warned_ = true;
  catalog_.report(kCopiesTopic,
                  {{*affected ? Risk::weak : Risk::note, "mirrors",
                    fmt::format("records carry Nats-Expected-Stream, so mirrors of stream {} before nats-server 2.11.5 "
                                "and sources before 2.10.14 do not receive them; to avoid the header, {}",
                                named_, remedy)}});
  return {};
}

Result<void> NatsUpstream::read_greeting() {
  if (!greeting_) greeting_ = api_->connection().greeting(options_.nats.connect_limit);
  if (!greeting_)
    return Error{ErrorKind::unavailable,
                 "cannot open a second connection to read the server's INFO line; check its connection limit"};
  return {};
}

// Tests what returns_to_source() only estimates, at the cost of a round trip.
Result<bool> NatsUpstream::loops_back(const std::string& subject) {
  for (const SourceStream& source : sources_) {
    if (!source.takes(subject)) continue;
    if (!linked_.contains(&source)) {
      const auto connection = source.connect();
      const std::string request = in_domain(stream_info_subject(source.configured.name), source.configured.domain);
      const auto heard = connection.ok() ? api_->hears(**connection, request) : Result<bool>(false);
      if (!heard.ok()) return heard.error();
      linked_[&source] = *heard;
    }
    if (linked_[&source]) return true;
  }
  return false;
}

void NatsUpstream::refresh_sources() {
  if (std::exchange(sources_current_, true)) return;
  for (SourceStream& source : sources_) {
    if (api_->connection().alive()) source.refresh();
  }
}

bool NatsUpstream::has_source_name(const std::string& name) const {
  return std::ranges::any_of(sources_, [&](const SourceStream& one) { return one.configured.name == name; });
}

bool NatsUpstream::is_source(const StreamSettings& stream) {
  if (!has_source_name(stream.id.name)) return false;
  refresh_sources();
  return std::ranges::any_of(sources_, [&](const SourceStream& one) {
    // The source's server may refuse a further connection while the target is connected to it.
    if (!one.settings)
      return one.configured == StreamId{stream.id.name, options_.to.domain} && same_login(one.nats, options_.nats);
    return one.settings->id == stream.id && one.settings->created == stream.created;
  });
}

bool NatsUpstream::on_this_server(const SourceStream& source) const {
  if (source.on_leaf() && greeting_) return source.settings->id.domain == greeting_->domain;
  return source.configured.domain.empty() && source.server_id == server_id_;
}

bool NatsUpstream::has_source_here() const {
  return std::ranges::any_of(sources_, [&](const SourceStream& one) { return on_this_server(one); });
}

bool NatsUpstream::returns_to_source(const std::string& subject) const {
  return std::ranges::any_of(
      sources_, [&](const SourceStream& one) { return (one.on_leaf() || on_this_server(one)) && one.takes(subject); });
}

}  // namespace holdfast
