#include "forwarder/targets/nats/nats_catalog.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_stream.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// For consumers, which change more often than streams and not always with an advisory, and for transient failures.
constexpr Nanoseconds kShortInterval = std::chrono::seconds(5);
constexpr std::size_t kMaxLookups = 8;  // by subject; beyond that, listing all streams is cheaper
constexpr int kMaxPages = 64;           // of 256 items each
constexpr int kMinSilences = 3;         // before an API counts as unreachable
// Of one stream; further subjects share an entry.
constexpr std::size_t kMaxDiscardedSubjects = 4096;

constexpr auto kShortAge = std::chrono::minutes(1);  // a consumer's restart can take this long

std::vector<std::string_view> tokens_of(std::string_view text) {
  std::vector<std::string_view> tokens;
  for (std::size_t at = 0; at <= text.size(); at += tokens.back().size() + 1)
    tokens.push_back(text.substr(at, text.find('.', at) - at));
  return tokens;
}

// n for "$n" and "{{wildcard(n)}}", otherwise 0.
std::size_t wildcard_number(std::string token) {
  constexpr std::string_view kOpen = "{{wildcard(";
  std::erase(token, ' ');
  if (token.starts_with('$')) return parse_decimal<std::size_t>(token.substr(1)).value_or(0);
  if (!equal_ignoring_case(token.substr(0, kOpen.size()), kOpen)) return 0;
  return parse_decimal<std::size_t>(token.substr(kOpen.size(), token.find(')') - kOpen.size())).value_or(0);
}

// The subject that consumer filters see. It ends in ">" from the point where it cannot be predicted.
std::string stored_subject(const StreamSettings& stream, std::string_view subject) {
  if (!stream.takes(subject)) return ">";  // the server maps it to another one
  const std::string source = stream.transform_source.empty() ? ">" : stream.transform_source;
  if (stream.transform_destination.empty() || !subject_matches(source, subject)) return std::string(subject);
  const auto pattern = tokens_of(source), tokens = tokens_of(subject);
  std::vector<std::string_view> wildcards;
  std::string_view rest;
  for (std::size_t i = 0; i < std::min(pattern.size(), tokens.size()); ++i) {
    if (pattern[i] == "*") wildcards.push_back(tokens[i]);
    if (pattern[i] == ">") rest = subject.substr(static_cast<std::size_t>(tokens[i].data() - subject.data()));
  }
  std::string stored;
  for (const std::string_view token : tokens_of(stream.transform_destination)) {
    if (!stored.empty()) stored += '.';
    const std::size_t number = wildcard_number(std::string(token));
    if (number > 0 && number <= wildcards.size()) {
      stored += wildcards[number - 1];
    } else if (token.starts_with("{{")) {
      return stored + '>';
    } else {
      stored += token == ">" ? rest : token;
    }
  }
  return stored;
}

bool covers(const ConsumerInterest& consumer, const std::string& stored) {
  const auto matches = [&](const std::string& filter) { return patterns_overlap(filter, stored); };
  return consumer.filters.empty() || std::ranges::any_of(consumer.filters, matches);
}

bool has_interest(const StreamRetention& stream, std::string_view subject) {
  if (!stream.consumers) return true;
  const std::string stored = stored_subject(stream.settings, subject);
  return std::ranges::any_of(*stream.consumers,
                             [&](const ConsumerInterest& consumer) { return covers(consumer, stored); });
}

RetentionFinding finding(const StreamSettings& stream, Risk risk, const char* code, std::string_view text) {
  return {risk, code, fmt::format("stream {} {}", stream.id.name, text)};
}

// Whether a mirror on this stream's server refuses messages that were stored with Nats-Expected-Stream.
bool rechecks_expected_stream(const StreamSettings& stream) {
  std::vector<int> version;
  for (const std::string_view part : tokens_of(stream.server_version))
    version.push_back(parse_decimal<int>(part).value_or(0));
  return version < std::vector{2, 11, 5};
}

std::string topic_of(const StreamId& address) {
  return address.domain + '.' + address.name;
}

// Nothing unless the list is complete. Sets `transient` if a later attempt may succeed.
template <typename Item>
Result<std::optional<std::vector<Item>>> list(NatsApi& api, const std::string& subject,
                                              std::optional<ApiPage<Item>> (*parse)(std::string_view),
                                              bool* transient = nullptr) {
  std::vector<Item> items;
  for (int pages = 0; pages < kMaxPages; ++pages) {
    const auto response = api.request(subject, fmt::format(R"({{"offset":{}}})", items.size()));
    if (!response.ok()) return response.error();
    const auto page = parse(response->json);
    if (transient != nullptr) *transient = response->transient || (page && page->incomplete);
    if (!page || page->incomplete) break;
    items.insert(items.end(), page->items.begin(), page->items.end());
    if (items.size() >= page->total) return std::optional(std::move(items));
    if (page->items.empty()) break;
  }
  return std::optional<std::vector<Item>>();
}

auto list_streams(NatsApi& api, const std::string& domain) {
  return list(api, in_domain("$JS.API.STREAM.LIST", domain), parse_stream_page);
}

}  // namespace

std::vector<RetentionFinding> StreamRetention::findings() const {
  std::vector<RetentionFinding> found;
  const auto add = [&](Risk risk, const char* code, std::string_view text) {
    found.push_back(finding(settings, risk, code, text));
  };
  if (settings.in_memory)
    add(Risk::weak, "storage", "has storage: memory and loses its records when its servers restart; use file storage");
  if (settings.async_persist)
    add(Risk::weak, "persist_mode",
        "has persist_mode: async, so a crash can lose confirmed records even with sync_interval: always; use the "
        "default persist_mode");
  if (by_interest() && !consumers)
    add(Risk::unverified, "retention",
        fmt::format("has retention: interest, and its consumers could not be listed; allow $JS.API.CONSUMER.LIST.{}",
                    settings.id.name));
  if (consumers && !consumers->empty() && std::ranges::all_of(*consumers, &ConsumerInterest::expires))
    add(Risk::weak, "retention",
        "has retention: interest and loses its records when its idle consumers expire; add a durable consumer without "
        "inactive_threshold");

  // A limits stream is meant to roll over. In the other kinds, every stored record is still unconsumed.
  const Risk eviction = settings.retention == "limits" ? Risk::note : Risk::weak;
  if (!settings.discard_new && (settings.max_messages > 0 || settings.max_bytes > 0))
    add(eviction, "discard",
        fmt::format("has discard: old and drops its oldest records at {}; with discard: new, records wait instead",
                    settings.max_messages > 0 ? "max_msgs" : "max_bytes"));
  if (settings.max_messages_per_subject > 0 && !settings.discard_new_per_subject &&
      !settings.id.name.starts_with("KV_"))
    add(eviction, "max_msgs_per_subject",
        fmt::format("has max_msgs_per_subject: {} and drops a subject's older records; with discard_new_per_subject, "
                    "records wait instead",
                    settings.max_messages_per_subject));
  if (settings.max_age > Nanoseconds(0))
    add(settings.max_age < kShortAge ? Risk::weak : Risk::note, "max_age",
        fmt::format("drops records after {} s; raise max_age if its consumers can be away for longer",
                    std::chrono::duration<double>(settings.max_age).count()));
  return found;
}

std::optional<RetentionFinding> StreamRetention::discards(std::string_view subject, std::size_t bytes) const {
  if (!has_interest(*this, subject))
    return finding(settings, Risk::discards, "no_interest",
                   "has retention: interest and no consumer for the subject, so it confirms records and discards them; "
                   "add a durable consumer or use retention: limits");
  if (!settings.discard_new && settings.max_bytes > 0 && bytes > settings.max_bytes)
    return finding(settings, Risk::discards, "stream_too_small",
                   "cannot keep a record that is larger than its max_bytes; raise max_bytes");
  return std::nullopt;
}

void StreamRetention::follow(const std::optional<StreamRetention>& earlier) {
  const bool continues = earlier && earlier->history.last_sequence <= history.last_sequence;
  counted_at =
      continues && earlier->settings.consumers == settings.consumers ? earlier->counted_at : history.last_sequence;
  if (!consumers) return;
  for (DatedConsumer& consumer : *consumers) {
    consumer.seen_at = history.last_sequence;
    if (!continues || !earlier->consumers) continue;
    const auto same = std::ranges::find_if(*earlier->consumers, [&](const DatedConsumer& one) {
      return one.created == consumer.created && one.filters == consumer.filters;
    });
    if (same != earlier->consumers->end()) consumer.seen_at = same->seen_at;
  }
}

bool StreamRetention::kept(std::string_view subject, std::uint64_t sequence, bool sent_unchecked) const {
  if (!by_interest()) return true;
  const bool after_first = history.messages > 0 && sequence >= history.first_sequence;
  const bool no_gaps = history.first_sequence + history.messages == history.last_sequence + 1;
  if (after_first && no_gaps && sequence <= history.last_sequence) return true;
  if (!consumers) return sequence > counted_at;

  // Ids expire on a timer, and the server's clock may have been read after it reported the duplicate.
  const Nanoseconds margin = std::min<Nanoseconds>(history.duplicate_window, std::chrono::seconds(30));
  const std::string stored = stored_subject(settings, subject);
  return std::ranges::any_of(*consumers, [&](const DatedConsumer& consumer) {
    if (!covers(consumer, stored)) return false;
    if (sequence > consumer.seen_at) return true;
    // The server does not report when a filter was changed.
    if (!consumer.created || (sent_unchecked && !consumer.filters.empty())) return false;
    return history.now - *consumer.created - margin > history.duplicate_window ||
           (after_first && *consumer.created < history.first_stored);
  });
}

bool NatsCatalog::may_have_discarded(const Stream& stream, const std::string& subject, std::uint64_t sequence) const {
  if (retention_.allows_discard()) return false;
  if (stream.known && !stream.known->kept(subject, sequence, stream.address.domain != domain_ || lookup_failed_))
    return true;
  const auto covers = [&](const std::string& key) {
    const auto entry = stream.discarded_through.find(key);
    return entry != stream.discarded_through.end() && sequence <= entry->second;
  };
  return covers(subject) || covers("");
}

void NatsCatalog::connected(NatsApi& api) {
  api_ = &api;
  strict_copies_.clear();
  for (auto& [address, stream] : streams_) stream.stale = true;
}

void NatsCatalog::begin_batch(bool expire_lookups) {
  if (streams_.size() > RetentionCheck::kMaxDestinations) streams_.clear();
  const Nanoseconds now = system_clock().monotonic();
  for (auto& [address, stream] : streams_) {
    if (now >= stream.valid_until || (expire_lookups && stream.missing)) stream.stale = true;
    if (stream.transient && !stream.unreachable) stream.rechecked = false;
  }
  if (!expire_lookups) return;
  names_.clear();
  all_.reset();
  lookup_failed_ = false;
}

Result<NatsCatalog::Stream*> NatsCatalog::stream(const StreamId& address) {
  const auto [entry, added] = streams_.try_emplace(address);
  if (added) entry->second.address = address;
  HOLDFAST_TRY(refresh(entry->second));
  return &entry->second;
}

Result<void> NatsCatalog::refresh(Stream& stream) {
  if (api_->take_advisory()) {
    for (auto& [address, other] : streams_) other.stale = true;
    names_.clear();
    all_.reset();
  }
  return stream.stale ? load(stream) : Result<void>();
}

Result<void> NatsCatalog::load(Stream& stream) {
  const auto& [name, domain] = stream.address;
  const auto response = api_->request(in_domain(stream_info_subject(name), domain));
  if (!response.ok()) return response.error();
  const bool failed_before = std::exchange(stream.transient, response->transient);
  stream.silent = response->timed_out;
  stream.failure = response->failure.empty() ? "the response could not be read" : response->failure;
  if (auto settings = parse_stream_settings(response->json)) {
    StreamRetention loaded{*std::move(settings), std::nullopt, parse_stream_history(response->json)};
    HOLDFAST_TRY(api_->watch("$JS.EVENT.ADVISORY.STREAM.*." + name));
    if (loaded.by_interest()) HOLDFAST_TRY(load_consumers(stream, loaded));
    loaded.follow(stream.known);
    stream.last_sequence = loaded.history.last_sequence;
    stream.known = std::move(loaded);
  } else if (!response->transient) {
    stream.known.reset();
  }
  // Only the first failure is retried early, or an API that never responds would keep delaying records.
  const bool soon = response->transient ? !failed_before : stream.known && stream.known->by_interest();
  stream.valid_until =
      system_clock().monotonic() + (soon ? std::min(kShortInterval, retention_.interval()) : retention_.interval());
  stream.missing = response->not_found;
  stream.denied = response->denied;
  stream.stale = stream.reported = stream.rechecked = false;
  if (!stream.silent) {
    stream.silences = 0;
    stream.unreachable = false;
  }
  if (stream.missing) {
    retention_.forget(topic_of(stream.address));
    stream.discarded_through.clear();
  }
  return {};
}

Result<void> NatsCatalog::load_consumers(Stream& stream, StreamRetention& loaded) {
  const auto& [name, domain] = stream.address;
  HOLDFAST_TRY(api_->watch(fmt::format("$JS.EVENT.ADVISORY.CONSUMER.DELETED.{}.*", name)));
  if (loaded.settings.consumers == 0) {
    loaded.consumers.emplace();
    return {};
  }
  bool transient = false;
  auto consumers = list(*api_, in_domain("$JS.API.CONSUMER.LIST." + name, domain), parse_dated_consumers, &transient);
  if (!consumers.ok()) return consumers.error();
  loaded.consumers = *std::move(consumers);
  // A leader election must not release held records.
  if (!loaded.consumers && stream.known && stream.known->settings.consumers == loaded.settings.consumers)
    loaded.consumers = stream.known->consumers;
  if (!loaded.consumers && transient) {
    stream.transient = stream.silent = true;
    stream.failure = "its consumers could not be listed";
  }
  return {};
}

Result<std::optional<Outcome>> NatsCatalog::recheck(Stream& stream, Nanoseconds patience) {
  const auto in_doubt = [&] {
    return !stream.unreachable && (stream.known ? stream.transient && stream.known->by_interest() : !stream.denied);
  };
  if (in_doubt() && !stream.rechecked) {
    HOLDFAST_TRY(load(stream));
    stream.rechecked = true;
    const Nanoseconds now = system_clock().monotonic();
    if (stream.silent && stream.silences++ == 0) stream.silent_since = now;
    stream.unreachable = stream.silences >= kMinSilences && now - stream.silent_since >= patience;
    if (stream.unreachable && stream.known && stream.known->consumers) stream.known.reset();  // out of date
  }
  if (!in_doubt() || !stream.transient || retention_.allows_discard()) return std::optional<Outcome>();
  return std::optional(
      with_detail(hold_lane("in_progress"), fmt::format("the retention of stream {} is not known yet: {}; its cluster "
                                                        "may be electing a leader, and records are retried",
                                                        stream.address.name, stream.failure)));
}

Result<std::string> NatsCatalog::name_for(const std::string& subject) {
  if (const auto known = names_.find(subject); known != names_.end()) return known->second;
  if (!all_ && !lookup_failed_ && names_.size() >= kMaxLookups) {
    auto listed = list_streams(*api_, domain_);
    if (!listed.ok()) return listed.error();
    all_ = *std::move(listed);
    lookup_failed_ = !all_;
  }
  if (lookup_failed_) return std::string();
  if (all_) {
    const auto found = std::ranges::find_if(*all_, [&](const StreamSettings& one) { return one.takes(subject); });
    return found != all_->end() && valid_api_name(found->id.name) ? found->id.name : std::string();
  }
  const auto response = api_->request(in_domain(stream_names_subject(), domain_), stream_names_request(subject));
  if (!response.ok()) return response.error();
  const auto reply = parse_stream_names(response->json);
  const auto* names = std::get_if<std::vector<std::string>>(&reply);
  lookup_failed_ = names == nullptr;
  return names_[subject] = names != nullptr && !names->empty() && valid_api_name(names->front()) ? names->front() : "";
}

Result<bool> NatsCatalog::has_strict_copy(const Stream& stream) {
  if (!stream.known || !rechecks_expected_stream(stream.known->settings)) return false;
  if (const auto known = strict_copies_.find(stream.address); known != strict_copies_.end()) return known->second;
  const auto listed = list_streams(*api_, stream.address.domain);
  if (!listed.ok()) return listed.error();
  const auto is_strict_copy = [&](const StreamSettings& one) {
    return std::ranges::count(one.origins, stream.address.name) > 0;
  };
  return strict_copies_[stream.address] = listed->has_value() && std::ranges::any_of(**listed, is_strict_copy);
}

std::optional<Outcome> NatsCatalog::check(Stream& stream, std::string_view subject, std::size_t bytes) {
  const bool discards = stream.known && stream.known->discards(subject, bytes);
  const bool holds = discards && !retention_.allows_discard();
  if (stream.reported && !holds && (!discards || stream.discarded)) return std::nullopt;
  stream.reported = true;
  if (!stream.known)
    return report(topic_of(stream.address),
                  {{Risk::unverified, "retention",
                    fmt::format("the retention of stream {} is unknown: {}", stream.address.name, stream.failure)}});

  // The finding stays visible while records on other subjects flow.
  if (discards) stream.discarded.emplace(subject, bytes);
  auto findings = stream.known->findings();
  const auto discard =
      stream.discarded ? stream.known->discards(stream.discarded->first, stream.discarded->second) : std::nullopt;
  if (discard) findings.push_back(*discard);
  if (!discard) stream.discarded.reset();
  auto hold = report(topic_of(stream.address), findings);
  if (!holds) return std::nullopt;
  stream.valid_until = Nanoseconds(0);  // the next attempt asks again
  const bool has_space = stream.discarded_through.size() < kMaxDiscardedSubjects;
  std::uint64_t& through = stream.discarded_through[std::string(has_space ? subject : "")];
  through = std::max(through, stream.last_sequence);
  return hold;
}

std::optional<Outcome> NatsCatalog::report(const std::string& topic, const std::vector<RetentionFinding>& findings) {
  retention_.expire();
  return *retention_.verify(topic, system_clock(), [&] { return findings; });
}

}  // namespace holdfast
