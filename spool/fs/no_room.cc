#include "spool/fs/no_room.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::uint64_t kSomeRoom = 1u << 20;
constexpr std::uint64_t kSomeInodes = 16;
constexpr Nanoseconds kFirstPause = std::chrono::seconds(1);

}  // namespace

void NoRoom::found(const SpaceInfo& space, Nanoseconds now) {
  const bool in_vain = pause_ > Nanoseconds(0) && now - again_ < pause_;
  pause_ = in_vain ? std::min(2 * pause_, longest_) : kFirstPause;
  again_ = now + pause_;
  found_ = Found{space.free_bytes, space.free_inodes};
}

bool NoRoom::still(const SpaceInfo& space, Nanoseconds now) {
  if (!found_) return false;
  const bool freed =
      space.free_bytes >= found_->free_bytes + kSomeRoom || space.free_inodes >= found_->free_inodes + kSomeInodes;
  if (freed || now >= again_) found_.reset();
  if (!found_) return false;
  found_->free_bytes = std::min(found_->free_bytes, space.free_bytes);
  found_->free_inodes = std::min(found_->free_inodes, space.free_inodes);
  return true;
}

}  // namespace holdfast
