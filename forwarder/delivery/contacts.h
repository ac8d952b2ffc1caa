// Decides when a target is contacted without a record, and why. Forwarder makes the contacts, and reports their
// results. Times are monotonic.
//
// Threads: the forwarder's, except where noted.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <optional>

#include "forwarder/delivery/heartbeat.h"
#include "forwarder/delivery/news_pacing.h"
#include "forwarder/delivery/scheduler.h"
#include "forwarder/reporting_target.h"

namespace holdfast {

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
