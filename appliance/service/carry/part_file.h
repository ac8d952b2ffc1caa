// Makes the messages of one file of parts on a stick: the offer, then as many parts as fit. It owns the record.
// Threads: one.
#pragma once

#include <deque>
#include <vector>

#include "appliance/service/carry/bundle_list.h"

namespace holdfast {

class PartFile {
 public:
  PartFile(const Channel& channel, const BundleOrigin& origin, DueRecord record, bool compress);
  PartFile(const PartFile&) = delete;
  PartFile& operator=(const PartFile&) = delete;

  const DueRecord& record() const { return record_; }
  const Bytes& offer() const { return offer_; }
  TransferId transfer() const { return transfer_id(channel_.device(), split_.offer()); }
  std::uint64_t size() const { return split_.offer().size; }

  // Sets the ranges that next_part() takes, in this order.
  void load(const std::vector<ByteRange>& ranges);
  // Empty if nothing is left, or if no part fits `max_bytes`.
  Bytes next_part(std::uint64_t max_bytes);
  // What the first `parts` parts cover. At most ListedParts::kMostRanges.
  std::vector<ByteRange> written(std::size_t parts) const;
  // Of the ranges to load.
  std::uint64_t total_bytes() const { return total_bytes_; }

 private:
  const Channel channel_;
  const DueRecord record_;
  const SplitRecord split_;
  const bool compress_;
  const Bytes offer_;
  std::deque<ByteRange> left_;
  std::vector<ByteRange> parts_;
  std::uint64_t total_bytes_ = 0;
};

}  // namespace holdfast
