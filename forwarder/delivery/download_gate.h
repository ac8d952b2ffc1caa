// When a gateway target asks for the hub's messages, and for how many bytes (M5 and M9 in
// appliance/gateway/outbox/RULES.md). Times are monotonic.
//
// Threads: the forwarder's. The link and the clock outlive it.
#pragma once

#include <functional>
#include <memory>
#include <random>

#include "forwarder/delivery/backlog/link_gate.h"
#include "forwarder/delivery/state/retry_wait.h"
#include "forwarder/downlink.h"

namespace holdfast {

class DownloadGate {
 public:
  struct Request {
    Nanoseconds at = kNever;
    std::size_t bytes = 0;      // that the reply may bring
    bool begins_sync = false;   // gathered records should go now, because their bundle can ask too
    bool lacks_uplink = false;  // it would be due with more budget, or in other hours
  };

  // Without `downlink`, no request is ever due.
  DownloadGate(std::shared_ptr<Downlink> downlink, const LinkGate& link, const Clock& clock, std::uint64_t seed)
      : downlink_(std::move(downlink)), link_(link), clock_(clock), began_(clock.monotonic()), random_(seed) {}

  // Once in each step, after the uplink has been chosen.
  Request plan(bool is_paused);
  // Whether the next plan would have a request that is due. It changes nothing.
  bool is_due() const;
  // Whether a request that is due goes before these records. The two directions take turns.
  bool takes_turn(bool has_records);
  // Records have just had their turn.
  void claim_turn() { has_yielded_ = true; }
  // Pays for the request, calls `ask` with its bytes, and judges the answer. Does nothing if the rate demands a wait.
  void fetch(const Request& request, const std::function<Result<void>(std::size_t)>& ask);
  // The next request is due at once. One that repeats a failed download is still paid from the retry share.
  void skip_wait();
  // The start of a recent `sync`, once. A report from then on is new enough for that sync.
  std::optional<Nanoseconds> take_sync_start();

 private:
  Nanoseconds poll_at(const DownlinkState& state) const;
  Nanoseconds due_at(const DownlinkState& state, bool may_download, Nanoseconds now) const;
  bool fits(std::size_t bytes) const;
  void forget_failures();
  void note_failure(const DownlinkState& before, std::string cause);

  const std::shared_ptr<Downlink> downlink_;
  const LinkGate& link_;
  const Clock& clock_;
  const Nanoseconds began_;
  std::mt19937_64 random_;
  Backoff backoff_;
  Nanoseconds retry_at_{0};
  std::optional<Nanoseconds> failed_at_, sync_at_, unused_sync_at_;
  std::string cause_;             // of the last failure
  std::size_t failed_bytes_ = 0;  // of a download, until one succeeds; `failed_at_` ends with any answer
  std::uint64_t openings_ = 0;
  bool has_yielded_ = false;
};

}  // namespace holdfast
