// The messages of one site in the outbox, and their file format (RULES.md, "Files"). Pure. Times are since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/key_pair.h"
#include "forwarder/bundle/downlink_request.h"
#include "spool/base/clock.h"
#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::size_t kMostWaitingMessages = 1000, kMostListedOutcomes = 10'000;  // of a site
inline constexpr Nanoseconds kOutcomesListedFor = std::chrono::days(30);

enum class MessageState : std::uint8_t { queued, sent, received, refused, expired, cancelled, unconfirmed };
std::string_view message_state_name(MessageState state);
std::string_view message_outcome_name(MessageOutcome outcome);

bool is_message_id(std::string_view id);

struct OutboxEntry {
  std::string id, random, subject;
  ShortDigest content{};  // of the encoded subject, headers and payload; it names their file
  std::size_t bytes = 0;  // what it counts towards a request
  Nanoseconds queued_at{0}, expires_at{0};
  Nanoseconds ended_at{0};  // zero while it waits
  MessageState state = MessageState::queued;
  bool is_cleared = false;  // its alert
  MessageResult result{};   // as the device has reported it; only for `received`

  std::string key() const;
  bool is_waiting() const { return state == MessageState::queued || state == MessageState::sent; }
  bool waits_on_device() const { return result.outcome == MessageOutcome::waiting; }
  // No target will get it, or nobody knows.
  bool is_undelivered() const { return !is_waiting() && (state != MessageState::received || result.is_failure()); }
  bool raises_alert() const { return !is_cleared && is_undelivered() && state != MessageState::cancelled; }
  // Once it no longer waits at the hub.
  Nanoseconds listed_until() const;
  void end(MessageState outcome, Nanoseconds now);
  // It will not be sent, or not again.
  void give_up(Nanoseconds now) {
    end(state == MessageState::sent ? MessageState::unconfirmed : MessageState::expired, now);
  }
  // Its owner takes it back, which raises no alert.
  void withdraw(Nanoseconds now);
  bool operator==(const OutboxEntry&) const = default;
};

struct SiteMessages {
  std::vector<OutboxEntry> entries;  // in the order of sending
  std::uint64_t damaged = 0;         // messages that could not be read, until the alert is cleared

  // Ends the messages whose deadline has passed, and forgets old outcomes.
  void advance(Nanoseconds now);
  // When advance() will next change something.
  Nanoseconds next_change() const;
  OutboxEntry* find(std::string_view id);
  bool operator==(const SiteMessages&) const = default;
};

std::string encode_site_messages(const SiteMessages& messages);
// A damaged line costs only its own message. Empty if a later release has written the file.
std::optional<SiteMessages> decode_site_messages(std::string_view text);

}  // namespace holdfast
