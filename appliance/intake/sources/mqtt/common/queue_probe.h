// Infers that a broker has sent all that it had queued for a session, which MQTT has no way to ask (rule S1).
//
// A ping's response shows how many messages the broker had in flight: those received before the response, less those
// acknowledged before the ping. While it has a queue, it keeps that number at its limit. If the number is zero or has
// fallen, the broker could have sent more. Several such samples are needed, because some brokers refill with a delay.
// A number that stays the same counts against them, so that scattered ones do not add up during a long backlog.
//
// A broker that limits its rate looks like one that passes on new messages. Only silence rules that out.
//
// Pure; one for each connection. The counts are of messages above QoS 0.
#pragma once

#include <cstdint>

#include "spool/base/clock.h"

namespace holdfast {

class QueueProbe {
 public:
  static constexpr Nanoseconds kPingEvery = std::chrono::milliseconds(150);

  bool is_drained() const { return evidence_ >= kEnoughEvidence; }
  bool is_silent() const { return is_silent_; }
  bool may_ping(Nanoseconds now) const { return !is_drained() && !awaits_response_ && now >= next_ping_; }
  // When to ask may_ping() again. A ping that waited for the next message would always find that one in flight.
  Nanoseconds time_to_ping(Nanoseconds now) const { return now < next_ping_ ? next_ping_ - now : kPingEvery; }

  void forget_evidence() { evidence_ = 0; }

  void note_ping(std::uint64_t acknowledged, Nanoseconds now) {
    awaits_response_ = true;
    acknowledged_ = acknowledged;
    next_ping_ = now + kPingEvery;
  }

  void note_response(std::uint64_t received) {
    if (!awaits_response_) return;
    awaits_response_ = false;
    const std::uint64_t in_flight = received - acknowledged_;
    is_silent_ = in_flight == 0 && received == received_;
    if (is_silent_) {
      evidence_ += kEvidenceOfSilence;
    } else if (in_flight == 0 || in_flight < in_flight_) {
      evidence_ += kEvidenceOfFall;
    } else if (in_flight >= likely_limit_) {
      likely_limit_ = in_flight;
      evidence_ = 0;
    } else if (in_flight == in_flight_ && evidence_ > 0) {
      --evidence_;
    }
    in_flight_ = in_flight;
    received_ = received;
  }

 private:
  static constexpr int kEnoughEvidence = 36, kEvidenceOfSilence = 9, kEvidenceOfFall = 3;
  static constexpr std::uint64_t kLeastUsualLimit = 10;

  bool awaits_response_ = false, is_silent_ = false;
  Nanoseconds next_ping_ = Nanoseconds::min();
  std::uint64_t acknowledged_ = 0;              // before the last ping
  std::uint64_t received_ = 0, in_flight_ = 0;  // at the last response
  std::uint64_t likely_limit_ = kLeastUsualLimit;
  int evidence_ = 0;
};

}  // namespace holdfast
