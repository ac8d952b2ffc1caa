#include "appliance/service/web/backlog_chart.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kDayRange = 3;
static_assert(kHistoryRanges[kDayRange].id == "24h");

// The SVG's coordinates. The browser stretches them to the available width.
constexpr std::uint64_t kChartWidth = 1200, kChartHeight = 300;

// A round number that is at least `peak` and has a round half.
std::uint64_t axis_maximum(std::uint64_t peak) {
  for (std::uint64_t scale = 1;; scale *= 10) {
    for (const std::uint64_t step : {10U, 16U, 20U, 30U, 40U, 60U, 80U}) {
      if (step * scale >= peak) return step * scale;
    }
  }
}

// Short, to leave the width of a phone to the chart.
std::string axis_label(std::uint64_t value) {
  if (value >= 1'000'000) return fmt::format("{:g}M", static_cast<double>(value) / 1e6);
  return value >= 10'000 ? fmt::format("{}k", value / 1000) : count_text(value);
}

// "20 min", not "20 min 0 s".
std::string span_text(Nanoseconds span) {
  const std::int64_t seconds = span / std::chrono::seconds(1), minutes = seconds / 60, hours = minutes / 60;
  if (hours >= 24 && hours % 24 == 0) return fmt::format("{} d", hours / 24);
  if (hours > 0 && hours < 24 && minutes % 60 == 0) return fmt::format("{} h", hours);
  return hours == 0 && minutes > 0 && seconds % 60 == 0 ? fmt::format("{} min", minutes) : duration_text(span);
}

}  // namespace

std::size_t useful_ranges(const BacklogHistory& history) {
  std::size_t count = 1;
  while (count < kHistoryRanges.size() && history.points(count - 1).size() == kHistoryPoints) ++count;
  return count;
}

std::size_t choose_range(const BacklogHistory& history, std::string_view id) {
  const std::size_t useful = useful_ranges(history);
  for (std::size_t range = 0; range < useful; ++range) {
    if (kHistoryRanges[range].id == id) return range;
  }
  return std::min(useful - 1, kDayRange);
}

Html render_chart(const BacklogHistory& history, std::size_t range, std::uint64_t records) {
  const std::vector<HistoryPoint>& points = history.points(range);
  const std::uint64_t steps = std::max<std::size_t>(points.size(), 1);
  std::uint64_t peak = records;
  for (const HistoryPoint& point : points) peak = std::max<std::uint64_t>(peak, point.records);
  const std::uint64_t top = axis_maximum(peak);
  const auto height = [&](std::uint64_t value) { return kChartHeight - value * kChartHeight / top; };

  std::string line, restarts;
  for (std::size_t index = 0; index < points.size(); ++index) {
    const std::uint64_t x = index * kChartWidth / steps;
    line += fmt::format("{},{} ", x, height(points[index].records));
    if (points[index].restarted) restarts += fmt::format("M{},0V{}", x, kChartHeight);
  }
  line += fmt::format("{},{}", kChartWidth, height(records));

  const std::string span = span_text(kHistoryRanges[range].step * static_cast<std::int64_t>(steps));
  return Html::markup(
      "<div class=\"chart\"><div class=\"y\"><span>{}</span><span>{}</span><span>0</span></div>"
      "<svg viewBox=\"0 0 1200 300\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{}\">"
      "<path class=\"grid\" d=\"M0,0H1200M0,150H1200M0,300H1200\"/><polygon points=\"0,300 {} 1200,300\"/>"
      "<path class=\"restart\" d=\"{}\"/><polyline points=\"{}\"/></svg>"
      "<div class=\"x\"><span>{} ago</span><span>now</span></div>{}</div>",
      {axis_label(top), axis_label(top / 2),
       fmt::format("Backlog over {} of running time: peak {}, now {}", span, count_text(peak), count_text(records)),
       line, restarts, line, span,
       restarts.empty() ? Html() : Html::markup("<p class=\"key\">Restart; downtime is left out</p>")});
}

}  // namespace holdfast
