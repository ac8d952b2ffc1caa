#include "spool/fs/block_store.h"

namespace holdfast {
namespace {

Error scratch_error(const std::string& cause) {
  return {ErrorKind::io, "reading the spool needs more temporary space (" + cause +
                             "); set TMPDIR to a writable directory on another disk"};
}

}  // namespace

Result<BlockStore::Id> BlockStore::add(const Block& block) {
  Id id{};
  {
    const std::lock_guard lock(mutex_);
    if (released_.empty()) {
      if (next_ >= memory_blocks_ && !scratch_) return scratch_error("no temporary directory is writable");
      if (next_ < memory_blocks_) memory_.push_back(std::make_unique<Block>());
      released_.push_back(Id{next_++});
    }
    id = released_.back();
    released_.pop_back();
  }
  const auto written = write(id, block);
  if (written) return id;
  release(id);
  return written.error();
}

Result<void> BlockStore::write(Id id, const Block& block) {
  const std::lock_guard lock(mutex_);
  const auto number = static_cast<std::size_t>(id);
  if (number < memory_blocks_) {
    *memory_[number] = block;
    return {};
  }
  const auto written = scratch_->write_at(scratch_offset(number), block);
  return written ? written : scratch_error(written.error().text);
}

Result<void> BlockStore::read(Id id, Block& block) {
  const std::lock_guard lock(mutex_);
  const auto number = static_cast<std::size_t>(id);
  if (number < memory_blocks_) {
    block = *memory_[number];
    return {};
  }
  const auto count = scratch_->read_at(scratch_offset(number), block);
  if (!count) return scratch_error(count.error().text);
  if (*count != kBlockSize) return scratch_error("the temporary file was truncated");
  return {};
}

void BlockStore::release(Id id) {
  const std::lock_guard lock(mutex_);
  released_.push_back(id);
}

}  // namespace holdfast
