// When a target is contacted without a record: after the start until it has responded once, and after each silence.
// Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "forwarder/delivery/state/retry_wait.h"

namespace holdfast {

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

}  // namespace holdfast
