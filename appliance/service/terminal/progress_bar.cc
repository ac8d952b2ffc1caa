#include "appliance/service/terminal/progress_bar.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "appliance/service/terminal/terminal.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kBarCells = 20;
constexpr Nanoseconds kShortestSample = std::chrono::seconds(1);  // an earlier estimate would jump about

}  // namespace

bool can_draw_progress() {
  return can_redraw(STDERR_FILENO);
}

std::string bar_text(std::uint64_t done, std::uint64_t total) {
  const std::size_t filled = done >= total ? kBarCells : static_cast<std::size_t>(done * kBarCells / total);
  return '[' + std::string(filled, '#') + std::string(kBarCells - filled, '-') + ']';
}

std::string progress_text(const std::string& label, std::uint64_t done, std::uint64_t total, Nanoseconds elapsed) {
  total = std::max({total, done, std::uint64_t{1}});  // records may have arrived since they were counted
  std::string text = fmt::format("{} {} {:>3}%  {} of {}", label, bar_text(done, total), done * 100 / total,
                                 count_text(done), count_text(total));
  if (done == 0 || done == total || elapsed < kShortestSample) return text;
  const double seconds =
      std::chrono::duration<double>(elapsed).count() * static_cast<double>(total - done) / static_cast<double>(done);
  constexpr double kYear = 365.0 * 24 * 3600;
  const std::chrono::seconds left(static_cast<std::int64_t>(std::clamp(seconds, 1.0, kYear)));
  return text + fmt::format(", {} left", duration_text(left));
}

ProgressBar::ProgressBar(std::string label, std::uint64_t total)
    : label_(std::move(label)),
      total_(total),
      visible_(total > 0 && can_draw_progress()),
      began_(system_clock().monotonic()) {
  update(0);
}

void ProgressBar::update(std::uint64_t done) {
  const Nanoseconds now = system_clock().monotonic();
  if (!visible_ || (drawn_ && done < total_ && now - drawn_at_ < kRedrawInterval / 2)) return;
  draw(progress_text(label_, done, total_, now - began_));
}

void ProgressBar::draw(const std::string& line) {
  if (!can_draw_progress()) return;
  // A line that wraps could not be erased.
  const std::string text = line.substr(0, terminal_size(STDERR_FILENO).columns - 1);
  std::fputs(('\r' + text + "\x1b[K").c_str(), stderr);
  drawn_ = true;
  drawn_at_ = system_clock().monotonic();
}

void ProgressBar::erase() {
  if (std::exchange(drawn_, false)) std::fputs("\r\x1b[K", stderr);
}

}  // namespace holdfast
