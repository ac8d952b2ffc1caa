// Decides when a target is contacted without a record, and why. Forwarder makes the contacts, and reports their
// results. Times are monotonic.
//
// Threads: the forwarder's, except where noted.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>

#include "forwarder/delivery/scheduler.h"
#include "forwarder/delivery/state/retry_wait.h"
#include "forwarder/reporting_target.h"

namespace holdfast {

// How often a ReportingTarget is asked for news, and contacted because of it (docs/guides/fleet/fleet.md, "Reports").
// Pure; times are monotonic.
class NewsPacing {
 public:
  static constexpr Nanoseconds kLookEvery = std::chrono::seconds(5);

  // Call with each step. `in_reserve`: the budget has nothing left for ordinary records.
  Nanoseconds next_look(bool in_reserve) {
    if (!in_reserve) from_reserve_ = 0;
    return from_reserve_ < kMostFromReserve ? look_at_ : kNever;
  }
  void found_none(Nanoseconds now) { look_at_ = now + kLookEvery; }
  // The pause after news still applies.
  void look_early() { look_at_ = pause_ends_; }
  // The pause doubles, so a state that keeps changing costs little. It starts anew after a long time without news.
  void found(bool metered, bool in_reserve, Nanoseconds now) {
    const BackoffOptions pauses = metered ? kMeteredPauses : kPauses;
    if (now - pause_ends_ >= pauses.cap) pause_ = Nanoseconds(0);
    pause_ = std::clamp(2 * pause_, pauses.first, pauses.cap);
    look_at_ = pause_ends_ = now + pause_;
    if (in_reserve) ++from_reserve_;
  }

 private:
  static constexpr BackoffOptions kPauses{.first = kLookEvery, .cap = std::chrono::minutes(5)};
  static constexpr BackoffOptions kMeteredPauses{.first = std::chrono::minutes(1), .cap = std::chrono::hours(6)};
  static constexpr int kMostFromReserve = 3;

  Nanoseconds look_at_{0}, pause_{0}, pause_ends_{0};
  int from_reserve_ = 0;
};

// When a target is contacted without a record: after the start until it has responded once, and after each silence.
// Pure; times are monotonic.
class Heartbeat {
 public:
  // The time of the last contact is not stored. The first heartbeat therefore comes early, or each restart would extend
  // the silence on a metered uplink, where there is no contact at the start.
  Heartbeat(bool contact_at_start, std::optional<Nanoseconds> every, Nanoseconds now)
      : every_(every), reached_(!contact_at_start), beat_at_(every ? now + std::min(*every, kFirstBeat) : kNever) {}

  bool has_reached() const { return reached_; }
  const char* code() const { return code_; }  // of the last failure
  // The arguments say which kinds of contact are allowed now.
  Nanoseconds due(bool first_contact, bool beat) const {
    if (first_contact && !reached_) return retry_at_;
    return beat ? std::max(retry_at_, beat_at_) : kNever;
  }

  // The next heartbeat is due now.
  void hasten(Nanoseconds now) { beat_at_ = now; }
  bool is_overdue(Nanoseconds now) const { return beat_at_ <= now; }

  void responded() { reached_ = true; }
  // It has accepted a record or a contact.
  void heard(Nanoseconds now) {
    reached_ = true;
    backoff_.reset();
    if (every_) beat_at_ = now + *every_;
  }
  void failed(const char* code, bool metered, std::uint64_t random, Nanoseconds now) {
    const BackoffOptions options = metered ? kMeteredBackoff : backoff_for(code, backoff_.failures(), kBackoff);
    code_ = code;
    retry_at_ = now + options.first + backoff_.next(options, random);
  }
  void retry_now() { retry_at_ = Nanoseconds(0); }
  void forget_failures() {
    retry_now();
    backoff_.reset();
    code_ = "";
  }

 private:
  static constexpr Nanoseconds kFirstBeat = std::chrono::minutes(30);
  // A failed login costs a handshake on a metered link, and no record is waiting for it.
  static constexpr BackoffOptions kBackoff{.cap = std::chrono::minutes(15)};
  static constexpr BackoffOptions kMeteredBackoff{.first = std::chrono::minutes(15), .cap = std::chrono::hours(12)};

  std::optional<Nanoseconds> every_;
  bool reached_;
  Nanoseconds beat_at_, retry_at_{0};
  Backoff backoff_;
  const char* code_ = "";
};

enum class ContactReason : std::uint8_t {
  none,
  first_contact,      // the target has not responded since the start
  heartbeat,          // it has been silent for too long
  report,             // a kick, a sync or a refill has ordered one
  news,               // what the upstream knows of the device is no longer true
  time_on_credit,     // the true time may show that the budget has renewed (D10)
  download,           // the hub is asked for its messages, when they have their turn (M9)
  download_by_alarm,  // likewise, but the bundle of an urgent record goes first, and asks for them (M6)
  time,               // records wait for the true time (D10)
};

struct Contact {
  ContactReason reason = ContactReason::none;
  Nanoseconds at = kNever;
};

struct ContactLink {
  bool is_open = true, is_metered = false;
  bool has_budget = true;  // for ordinary records
  // Set while the target is down: when its backoff ends.
  std::optional<Nanoseconds> down_until{};
};

// What the other parts of the forwarder would use a contact for.
struct ContactNeeds {
  bool has_records = false;
  bool wants_time = false, seeks_time = false, first_needs_time = false;  // see ClockGate
  Nanoseconds download_at = kNever;                                       // see DownloadGate
  bool download_lacks_uplink = false;
};

// As in ForwarderOptions.
struct ContactOptions {
  bool at_start = false;
  std::optional<Nanoseconds> heartbeat{};
  std::function<bool()> has_unreported_loss{}, is_report_due{};
};

class Contacts {
 public:
  // `reporter` may be null, and must otherwise outlive it.
  Contacts(ContactOptions options, ReportingTarget* reporter, Nanoseconds now);

  // The next contact that takes a step of its own.
  Contact next(const Plan& plan, const ContactLink& link) const;
  // The contacts that are due before the plan's records, in this order. Each of the others is `none`.
  static std::array<ContactReason, 3> before_records(const Plan& plan, const ContactLink& link,
                                                     const ContactNeeds& needs, Nanoseconds now);
  // Call while nothing can be sent; it may bring next() forward. Returns when to look again.
  Nanoseconds look_for_news(const Plan& plan, const ContactLink& link, bool has_sent, Nanoseconds now);
  // Does nothing without a reporter.
  void report_now(Nanoseconds now);

  // The results of a contact of next(), or of one on credit.
  void note_success(Nanoseconds now);
  void note_failure(const char* code, bool is_metered, std::uint64_t random, Nanoseconds now);
  // The target has accepted a record or another request.
  void note_heard(Nanoseconds now);
  void note_response() { heartbeat_.responded(); }
  void forget_failures() { heartbeat_.forget_failures(); }
  bool has_reached() const { return heartbeat_.has_reached(); }
  const char* code() const { return heartbeat_.code(); }  // of the last failure

  // Any thread may call these three. An order is a kick or a hurry.
  void count_order() { ++orders_; }
  void ask_for_report(Nanoseconds now) { report_asked_at_ = now; }
  bool may_report_soon() const { return options_.heartbeat && orders_ != orders_answered_; }
  // Call before it is read whether there is an order, and then the next two as they apply.
  void see_orders() { orders_seen_ = orders_; }
  void order_report() { report_ordered_ = true; }
  // A report from `since` on is new enough for this kick.
  void note_kick(Nanoseconds since);
  std::uint64_t orders_seen() const { return orders_seen_; }

 private:
  void hasten(ContactReason reason, Nanoseconds now);
  Nanoseconds look_if_due(const Plan& plan, const ContactLink& link, bool has_sent, Nanoseconds now);
  bool wants_ordered_report(const ContactLink& link) const;

  const ContactOptions options_;
  ReportingTarget* const reporter_;
  Heartbeat heartbeat_;
  NewsPacing news_;
  ContactReason beat_reason_ = ContactReason::heartbeat;
  bool report_ordered_ = false;           // until look_for_news() has acted on it
  std::optional<Nanoseconds> kicked_at_;  // likewise; empty for a hurry
  // All orders, and those whose report is sent, or will not be.
  std::atomic<std::uint64_t> orders_{0}, orders_answered_{0};
  std::uint64_t orders_seen_ = 0;
  std::atomic<Nanoseconds> report_asked_at_{Nanoseconds(0)};
};

}  // namespace holdfast
