// Tells a record that a target rejects from a target that rejects everything. Threads: one.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "crypto/key_pair.h"

namespace holdfast {

class RejectionProof {
 public:
  void note_accepted() { ++accepted_; }
  // Returns whether the target has accepted another record since it first rejected this key.
  bool note_rejected(std::string_view key) {
    if (accepted_before_.size() >= kMostKeys) accepted_before_.clear();
    return accepted_ > accepted_before_.try_emplace(short_digest(as_bytes(key)), accepted_).first->second;
  }
  // What note_rejected() would return, so whether another attempt can make the rejection final.
  bool is_provable(std::string_view key) const {
    const auto found = accepted_before_.find(short_digest(as_bytes(key)));
    return found != accepted_before_.end() && accepted_ > found->second;
  }

 private:
  static constexpr std::size_t kMostKeys = 32768;  // 2 MiB; forgetting a key only delays its rejection

  std::uint64_t accepted_ = 0;
  std::map<ShortDigest, std::uint64_t> accepted_before_;
};

}  // namespace holdfast
