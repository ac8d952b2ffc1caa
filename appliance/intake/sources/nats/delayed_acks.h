// Messages that the spool has committed and that are acknowledged later, together. Losing them only causes
// redeliveries. Pure; the caller holds the lock.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "forwarder/net/bounded_call.h"

namespace holdfast {

// Acknowledgement subjects by stream sequence.
using AckBatch = std::map<std::uint64_t, std::string>;

class DelayedAcks {
 public:
  void add(std::uint64_t sequence, std::string_view reply, Moment deadline) {
    deadline_ = batch_.empty() ? deadline : std::min(deadline_, deadline);
    batch_[sequence] = reply;
  }
  void remove(std::uint64_t sequence) { batch_.erase(sequence); }
  void clear() { batch_.clear(); }

  const AckBatch& batch() const { return batch_; }
  bool due(Moment now, std::uint64_t full_size) const {
    return !batch_.empty() && (now >= deadline_ || batch_.size() >= full_size);
  }

 private:
  AckBatch batch_;
  Moment deadline_;
};

}  // namespace holdfast
