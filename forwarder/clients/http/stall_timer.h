// Decides when HTTP requests that share a link have timed out. Pure.
//
// An upload or a response of any request is progress for all. They time out after `deadline` plus the time that their
// bytes need on a slow link, because a relay may have accepted the bytes long before it passes them on. Once a later
// request has been answered, only a request's own upload is progress for it.
#pragma once

#include <algorithm>
#include <chrono>
#include <span>
#include <vector>

#include "forwarder/clients/http/link_room.h"

namespace holdfast {

class StallTimer {
 public:
  using Time = std::chrono::steady_clock::time_point;
  struct Transfer {
    Time began, uploaded_at;
    std::size_t bytes = 0;  // of the request, and of the response so far
  };
  enum class State : std::uint8_t { running, stalled, overtaken };

  StallTimer(Nanoseconds deadline, std::size_t slowest_link, Nanoseconds longest_transfer = Nanoseconds::max())
      : deadline_(deadline), longest_transfer_(longest_transfer), slowest_link_(slowest_link) {}

  Time progress_at() const { return progress_at_; }
  void progress(Time now) { progress_at_ = now; }
  void answered(Time began, std::size_t request_bytes, Time now) {
    progress_at_ = now;
    answered_began_ = std::max(answered_began_, began);
    if (now - began < time_on_slowest_link(request_bytes, slowest_link_)) slowdown_ = 1;
  }

  // The state of each open transfer. The caller must end those that are not running.
  std::vector<State> check(std::span<const Transfer> open, Time now) {
    std::size_t total = 0, largest = 0;
    for (const Transfer& one : open) {
      total += one.bytes;
      largest = std::max(largest, one.bytes);
    }
    // LinkRoom admits more than this only on a link that has proved to be fast.
    const std::size_t outstanding = std::min(total, LinkRoom::kLeast + 2 * largest);
    std::vector<State> states(open.size(), State::running);
    bool slow_link = false;
    for (std::size_t index = 0; index < open.size(); ++index) {
      const Transfer& one = open[index];
      const bool stalled = now - std::max(progress_at_, one.began) >= limit(outstanding);
      const bool overtaken = answered_began_ > one.uploaded_at && now - one.uploaded_at >= limit(one.bytes);
      if (!stalled && !overtaken) continue;
      states[index] = stalled ? State::stalled : State::overtaken;
      slow_link |= (stalled ? largest : one.bytes) >= slowest_link_;
    }
    // With the same limit, a large request on a still slower link would start over for ever.
    if (slow_link) slowdown_ = std::min(2 * slowdown_, kMaxSlowdown);
    return states;
  }

 private:
  static constexpr int kMaxSlowdown = 8;  // 512 bytes a second by default

  Nanoseconds limit(std::size_t bytes) const {
    return deadline_ + std::min(longest_transfer_, slowdown_ * time_on_slowest_link(bytes, slowest_link_));
  }

  const Nanoseconds deadline_, longest_transfer_;
  const std::size_t slowest_link_;  // bytes a second
  Time progress_at_;
  Time answered_began_;  // the latest start of a request that was answered
  int slowdown_ = 1;     // the link may be this many times slower than slowest_link_
};

}  // namespace holdfast
