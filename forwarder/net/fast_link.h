// Tells the clients that a thread calls that its link is fast, as at a hub (C6). A slow response then means a slow
// server, and is no reason to send less at once.
#pragma once

#include <utility>

namespace holdfast {

class FastLinkScope {
 public:
  explicit FastLinkScope(bool is_fast) : previous_(std::exchange(current(), is_fast)) {}
  ~FastLinkScope() { current() = previous_; }
  FastLinkScope(const FastLinkScope&) = delete;
  FastLinkScope& operator=(const FastLinkScope&) = delete;

  static bool is_active() { return current(); }

 private:
  static bool& current() {
    thread_local bool is_fast = false;
    return is_fast;
  }

  const bool previous_;
};

}  // namespace holdfast
