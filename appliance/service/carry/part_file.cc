#include "appliance/service/carry/part_file.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

// As for bundles, it limits what one damaged spot takes with it.
constexpr std::uint64_t kCarriedPartBytes = std::uint64_t{1} << 20;

}  // namespace

PartFile::PartFile(const Channel& channel, const BundleOrigin& origin, DueRecord record, bool compress)
    : channel_(channel),
      record_(std::move(record)),
      split_(origin, record_),
      compress_(compress),
      offer_(split_.seal_offer(channel_)) {}

void PartFile::load(const std::vector<ByteRange>& ranges) {
  total_bytes_ = total_size(ranges);
  left_.assign(ranges.begin(), ranges.end());
  if (left_.size() > ListedParts::kMostRanges) left_.resize(ListedParts::kMostRanges);
}

Bytes PartFile::next_part(std::uint64_t max_bytes) {
  if (left_.empty()) return {};
  ByteRange range{left_.front().first, std::min(left_.front().end, left_.front().first + kCarriedPartBytes)};
  Bytes message = split_.seal_part(channel_, range, compress_);
  if (message.size() > max_bytes) {
    const std::uint64_t data =
        (max_bytes - std::min<std::uint64_t>(max_bytes, split_.overhead())) / kPartUnit * kPartUnit;
    if (data == 0 || data >= range.size()) return {};
    range.end = range.first + data;
    message = split_.seal_part(channel_, range, compress_);
  }
  parts_.push_back(range);
  left_.front().first = range.end;
  if (left_.front().size() == 0) left_.pop_front();
  return message;
}

std::vector<ByteRange> PartFile::written(std::size_t parts) const {
  std::vector<ByteRange> ranges;
  for (const ByteRange& part : std::span(parts_).first(std::min(parts, parts_.size()))) {
    if (!ranges.empty() && ranges.back().end == part.first) {
      ranges.back().end = part.end;
    } else {
      ranges.push_back(part);
    }
  }
  return ranges;
}

}  // namespace holdfast
