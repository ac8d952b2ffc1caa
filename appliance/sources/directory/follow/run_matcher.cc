#include "appliance/sources/directory/follow/run_matcher.h"

namespace holdfast {

std::uint64_t RunMatcher::at(std::uint64_t index, CachedBlock& cache) {
  const std::uint64_t block = index / kDigestsInBlock;
  if (block >= position_.blocks)
    return position_.recent[static_cast<std::size_t>(index - position_.blocks * kDigestsInBlock)];
  if (cache.number != block) {
    auto digests = store_.read_block(position_, block);
    if (!digests) {
      error_ = digests.error();
      return 0;
    }
    cache = {block, *std::move(digests)};
  }
  return cache.digests[static_cast<std::size_t>(index % kDigestsInBlock)];
}

bool RunMatcher::is_run_repeated_at(std::uint64_t start) {
  for (std::uint64_t n = 0; n < position_.run_length && !error_; ++n) {
    if (at(position_.run_start + n, back_) != at(start + n, front_)) return false;
  }
  return true;
}

// The run is the earliest of its kind, so only later ones are tried. A window is compared only if its sum is the run's.
std::optional<std::uint64_t> RunMatcher::find_run_followed_by(std::uint64_t digest) {
  const std::uint64_t length = position_.run_length;
  std::uint64_t difference = 0;
  for (std::uint64_t start = position_.run_start; start + length < position_.history_end() && !error_; ++start) {
    const std::uint64_t next = at(start + length, front_);
    if (next == digest && difference == 0 && (start == position_.run_start || is_run_repeated_at(start))) return start;
    if (length > 0) difference += next - at(start, back_);
  }
  return std::nullopt;
}

// F5
Result<void> RunMatcher::copy_run_to_end() {
  constexpr std::size_t kDigestsPerWrite = 256 * kDigestsInBlock;
  const std::uint64_t end = position_.history_end();
  if (position_.run_start + position_.run_length == end) return {};
  for (std::uint64_t n = 0; n < position_.run_length; ++n) {
    if (position_.recent.size() >= kDigestsPerWrite) HOLDFAST_TRY(store_.write_blocks(position_));
    const std::uint64_t digest = at(position_.run_start + n, back_);
    if (error_) return *error_;
    position_.recent.push_back(digest);
  }
  position_.run_start = end;
  return {};
}

Result<bool> RunMatcher::is_known(std::uint64_t digest) {
  const std::optional<std::uint64_t> start = find_run_followed_by(digest);
  if (error_) return *error_;
  if (start) {
    position_.run_start = *start;
    ++position_.run_length;
    return true;
  }
  HOLDFAST_TRY(copy_run_to_end());
  position_.is_matching = false;
  return false;
}

}  // namespace holdfast
