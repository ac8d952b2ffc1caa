// A progress bar on standard error. It is drawn only on a terminal, and erased when the work ends.
// Threads: one at a time.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "spool/base/clock.h"

namespace holdfast {

inline constexpr Nanoseconds kRedrawInterval = std::chrono::milliseconds(200);

bool can_draw_progress();

// "[#####---------------]". Pure.
std::string bar_text(std::uint64_t done, std::uint64_t total);
// "Verifying [#####---------------]  25%  250 of 1,000, 9 s left". Pure.
std::string progress_text(const std::string& label, std::uint64_t done, std::uint64_t total, Nanoseconds elapsed);

class ProgressBar {
 public:
  // Draws nothing if `total` is 0.
  ProgressBar(std::string label, std::uint64_t total);
  ~ProgressBar() { erase(); }
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  bool visible() const { return visible_; }
  void update(std::uint64_t done);
  // In place of update(), with a whole line of the caller's.
  void draw(const std::string& line);
  // Call before printing anything else. The next update draws the bar again.
  void erase();

 private:
  const std::string label_;
  const std::uint64_t total_;
  const bool visible_;
  const Nanoseconds began_;
  Nanoseconds drawn_at_{0};
  bool drawn_ = false;
};

}  // namespace holdfast
