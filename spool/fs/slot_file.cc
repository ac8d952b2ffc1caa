#include "spool/fs/slot_file.h"

#include <algorithm>

#include "spool/base/check.h"
#include "spool/fs/path.h"

namespace holdfast {

SlotFile::Loaded SlotFile::load(const std::function<std::uint64_t(ByteView)>& generation_of) {
  Loaded loaded;
  std::uint64_t newest = 0;
  for (std::size_t number = 0; number < 2; ++number) {
    Bytes slot;
    const auto read_slot = [&] { return read_range(*files_, path_, number * slot_bytes_, slot_bytes_, slot); };
    Result<void> read = read_slot();
    if (!read && read.error().kind == ErrorKind::corrupt) read = read_slot();  // one failure looks like a bad block
    if (!read && read.error().kind != ErrorKind::corrupt) loaded.read = read;
    if (!read || slot.size() < slot_bytes_) is_readable_ = false;
    slot.resize(slot_bytes_);
    const std::uint64_t generation = read ? generation_of(slot) : 0;
    if (generation == 0 || generation < newest) continue;
    newest = generation;
    loaded.slot = std::move(slot);
    spare_ = 1 - number;
  }
  has_valid_slot_ = newest > 0;
  return loaded;
}

Result<void> SlotFile::sync_loaded() {
  return has_valid_slot_ ? overwrite_file(*files_, path_, {}, FileSync::content_and_name, 0) : Result<void>();
}

Result<void> SlotFile::save(Bytes slot, FileSync sync) {
  CHECK(slot.size() <= slot_bytes_);
  if (has_valid_slot_) {
    if (!is_readable_) slot.resize(slot_bytes_);
    HOLDFAST_TRY(overwrite_file(*files_, path_, slot, sync, spare_ * slot_bytes_));
    if (sync != FileSync::none) spare_ = 1 - spare_;
  } else {
    slot.resize(2 * slot_bytes_);
    std::copy_n(slot.data(), slot_bytes_, slot.data() + slot_bytes_);
    HOLDFAST_TRY(overwrite_file(*files_, path_, slot, FileSync::content_and_name));
    spare_ = 0;
  }
  has_valid_slot_ = is_readable_ = true;
  return {};
}

Result<void> SlotFile::rename(const std::string& path, Rename mode) {
  HOLDFAST_TRY(files_->rename(path_, path, mode));
  path_ = path;
  return files_->sync_directory(parent_path(path_));
}

Result<void> SlotFile::remove() {
  has_valid_slot_ = false;
  HOLDFAST_TRY(files_->remove(path_));
  return files_->sync_directory(parent_path(path_));
}

}  // namespace holdfast
