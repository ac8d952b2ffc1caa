#include "forwarder/targets/nats/nats_retention.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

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

bool rechecks_expected_stream(const StreamSettings& stream) {
  std::vector<int> version;
  for (const std::string_view part : tokens_of(stream.server_version))
    version.push_back(parse_decimal<int>(part).value_or(0));
  return version < std::vector{2, 11, 5};
}

}  // namespace holdfast
