#include "appliance/service/web/backlog_history.h"

#include <algorithm>
#include <limits>

#include "crypto/digest.h"

namespace holdfast {
namespace {

// The magic is followed by the running time (u64), then for each range a count (u8) and kHistoryPoints times records
// (u32) and restarted (u8), and last a CRC-32C of everything before it.
constexpr std::string_view kHistoryMagic = "HFHIST01";
constexpr std::size_t kHistoryCrcBytes = 4;

}  // namespace

void BacklogHistory::add(Nanoseconds elapsed, std::uint64_t records) {
  const auto value =
      static_cast<std::uint32_t>(std::min<std::uint64_t>(records, std::numeric_limits<std::uint32_t>::max()));
  const Nanoseconds before = running_;
  running_ += std::max(elapsed, Nanoseconds(0));
  for (std::size_t range = 0; range < points_.size(); ++range) {
    std::vector<HistoryPoint>& points = points_[range];
    const std::int64_t passed = running_ / kHistoryRanges[range].step - before / kHistoryRanges[range].step;
    const auto added = static_cast<std::size_t>(std::min<std::int64_t>(passed, kHistoryPoints));
    points.insert(points.end(), points.empty() ? 1 : added, HistoryPoint{value, false});
    if (points.size() > kHistoryPoints)
      points.erase(points.begin(), points.end() - static_cast<std::ptrdiff_t>(kHistoryPoints));
    points.back().records = std::max(points.back().records, value);
  }
}

void BacklogHistory::mark_restart() {
  for (std::vector<HistoryPoint>& points : points_) {
    if (!points.empty()) points.back().restarted = true;
  }
}

Bytes BacklogHistory::encode() const {
  Bytes bytes(kHistoryMagic.begin(), kHistoryMagic.end());
  ByteWriter out(bytes);
  out.u64(static_cast<std::uint64_t>(running_.count()));
  for (std::vector<HistoryPoint> points : points_) {
    out.u8(static_cast<std::uint8_t>(points.size()));
    points.resize(kHistoryPoints);
    for (const HistoryPoint& point : points) {
      out.u32(point.records);
      out.u8(point.restarted ? 1 : 0);
    }
  }
  out.u32(crc32c(bytes));
  return bytes;
}

std::optional<BacklogHistory> BacklogHistory::decode(ByteView bytes) {
  ByteReader in(bytes);
  if (as_text(in.raw(kHistoryMagic.size())) != kHistoryMagic) return std::nullopt;
  BacklogHistory history;
  history.running_ = Nanoseconds(static_cast<std::int64_t>(in.u64()));
  for (std::vector<HistoryPoint>& points : history.points_) {
    const std::size_t count = in.u8();
    points.resize(kHistoryPoints);
    for (HistoryPoint& point : points) {
      point.records = in.u32();
      point.restarted = in.u8() != 0;
    }
    points.resize(std::min(count, kHistoryPoints));
  }
  const std::uint32_t crc = in.u32();
  if (!in.done() || crc != crc32c(bytes.first(bytes.size() - kHistoryCrcBytes))) return std::nullopt;
  return history;
}

}  // namespace holdfast
