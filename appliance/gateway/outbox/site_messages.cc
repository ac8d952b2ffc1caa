#include "appliance/gateway/outbox/site_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/downlink.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kOutboxMagic = "holdfast-outbox";
constexpr std::uint32_t kOutboxVersion = 1;
constexpr std::size_t kLongestMessageId = 64;
constexpr Nanoseconds kLatestOutboxTime = Nanoseconds::max() / 2;  // so that sums cannot overflow
constexpr std::array<std::string_view, 7> kMessageStates{"queued",  "sent",      "received",   "refused",
                                                         "expired", "cancelled", "unconfirmed"};
constexpr std::array<std::string_view, 5> kMessageOutcomes{"", "waiting", "delivered", "failed", "expired"};

std::string with_checksum(std::string_view line) {
  return fmt::format("{:08x} {}\n", crc32c(as_bytes(line)), line);
}

// Empty if the line is damaged.
std::string_view without_checksum(std::string_view line) {
  const std::string_view checksum = take_until(line, " ");
  return checksum == fmt::format("{:08x}", crc32c(as_bytes(line))) ? line : std::string_view();
}

// It extends the field CLEARED.
std::string encode_message_result(const MessageResult& result) {
  if (result.outcome == MessageOutcome::unknown) return {};
  return fmt::format(",{},{},{}", message_outcome_name(result.outcome), result.reason, result.http_status);
}

MessageResult decode_message_result(std::string_view text) {
  const auto* const outcome = std::ranges::find(kMessageOutcomes, take_until(text, ","));
  const std::string_view reason = take_until(text, ",");
  if (outcome == kMessageOutcomes.end() || outcome->empty() || !is_outcome_reason(reason)) return {};
  return {static_cast<MessageOutcome>(outcome - kMessageOutcomes.begin()), std::string(reason),
          parse_decimal<std::uint16_t>(take_until(text, ",")).value_or(0)};
}

std::optional<OutboxEntry> decode_outbox_entry(std::string_view line) {
  OutboxEntry entry;
  const auto word = [&line] { return take_until(line, " "); };
  const auto* const state = std::ranges::find(kMessageStates, word());
  entry.id = word();
  entry.random = word();
  bool is_valid = read_hex(word(), entry.content);
  entry.bytes = parse_decimal<std::size_t>(word()).value_or(0);
  for (Nanoseconds* time : {&entry.queued_at, &entry.expires_at, &entry.ended_at}) {
    *time = Nanoseconds(parse_decimal<std::int64_t>(word()).value_or(-1));
    is_valid = is_valid && *time >= Nanoseconds(0) && *time <= kLatestOutboxTime;
  }
  std::string_view notes = word();
  entry.is_cleared = take_until(notes, ",") == "1";
  entry.result = decode_message_result(notes);
  entry.subject = line;
  if (!is_valid || state == kMessageStates.end() || !is_message_id(entry.id) || !is_message_id(entry.random) ||
      !valid_subject(entry.subject) || entry.bytes == 0 || entry.bytes > kMostRequestedBytes)
    return std::nullopt;
  entry.state = static_cast<MessageState>(state - kMessageStates.begin());
  return entry;
}

}  // namespace

std::string_view message_state_name(MessageState state) {
  return kMessageStates.at(static_cast<std::size_t>(state));
}

std::string_view message_outcome_name(MessageOutcome outcome) {
  return kMessageOutcomes.at(static_cast<std::size_t>(outcome));
}

bool is_message_id(std::string_view id) {
  return is_printable_word(id, kLongestMessageId, ":%");
}

std::string OutboxEntry::key() const {
  return fmt::format("{}{}:{}", kHubKeyPrefix, id, random);
}

Nanoseconds OutboxEntry::listed_until() const {
  const bool may_end_late = waits_on_device() || result.is_failure();
  return (may_end_late ? std::max(ended_at, expires_at) : ended_at) + kOutcomesListedFor;
}

void OutboxEntry::withdraw(Nanoseconds now) {
  end(state == MessageState::sent ? MessageState::unconfirmed : MessageState::cancelled, now);
  is_cleared = state == MessageState::unconfirmed;
}

void OutboxEntry::end(MessageState outcome, Nanoseconds now) {
  state = outcome;
  ended_at = now;
  is_cleared = false;
}

void SiteMessages::advance(Nanoseconds now) {
  for (OutboxEntry& entry : entries) {
    if (entry.is_waiting() && now >= entry.expires_at) entry.give_up(entry.expires_at);
  }
  std::erase_if(entries,
                [now](const OutboxEntry& entry) { return !entry.is_waiting() && now >= entry.listed_until(); });
  // Beyond the limit, outcomes without an alert go first.
  std::size_t outcomes =
      entries.size() - static_cast<std::size_t>(std::ranges::count_if(entries, &OutboxEntry::is_waiting));
  for (const bool with_alert : {false, true}) {
    std::erase_if(entries, [&](const OutboxEntry& entry) {
      if (outcomes <= kMostListedOutcomes || entry.is_waiting() || entry.raises_alert() != with_alert) return false;
      --outcomes;
      return true;
    });
  }
}

Nanoseconds SiteMessages::next_change() const {
  Nanoseconds next = Nanoseconds::max();
  for (const OutboxEntry& entry : entries)
    next = std::min(next, entry.is_waiting() ? entry.expires_at : entry.listed_until());
  return next;
}

OutboxEntry* SiteMessages::find(std::string_view id) {
  const auto found = std::ranges::find(entries, id, &OutboxEntry::id);
  return found == entries.end() ? nullptr : &*found;
}

std::string encode_site_messages(const SiteMessages& messages) {
  std::string text = with_checksum(
      fmt::format("{} {} {} {}", kOutboxMagic, kOutboxVersion, messages.entries.size(), messages.damaged));
  for (const OutboxEntry& entry : messages.entries) {
    text += with_checksum(fmt::format("{} {} {} {} {} {} {} {} {:d}{} {}", message_state_name(entry.state), entry.id,
                                      entry.random, to_hex(entry.content), entry.bytes, entry.queued_at.count(),
                                      entry.expires_at.count(), entry.ended_at.count(), entry.is_cleared,
                                      encode_message_result(entry.result), entry.subject));
  }
  return text;
}

std::optional<SiteMessages> decode_site_messages(std::string_view text) {
  SiteMessages messages;
  std::optional<std::uint32_t> expected;
  std::uint64_t bad_lines = 0;
  while (!text.empty()) {
    std::string_view line = without_checksum(take_until(text, "\n"));
    if (line.starts_with(kOutboxMagic)) {
      take_until(line, " ");
      if (parse_decimal<std::uint32_t>(take_until(line, " ")) != kOutboxVersion) return std::nullopt;
      expected = parse_decimal<std::uint32_t>(take_until(line, " "));
      messages.damaged = parse_decimal<std::uint32_t>(line).value_or(1);
    } else if (auto entry = decode_outbox_entry(line)) {
      messages.entries.push_back(*std::move(entry));
    } else {
      ++bad_lines;
    }
  }
  const std::uint64_t found = messages.entries.size();
  const std::uint64_t missing = expected ? *expected - std::min<std::uint64_t>(*expected, found) : 1;
  messages.damaged = std::min<std::uint64_t>(messages.damaged + std::max(missing, bad_lines), UINT32_MAX);
  return messages;
}

}  // namespace holdfast
