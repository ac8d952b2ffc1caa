#include "spool/files/pack_remover.h"

namespace holdfast {

Result<bool> PackRemover::remove(const RecordId& id, Sequence sequence, const PackPosition& position) {
  if (!directory_ || directory_first_ != first_in_directory(sequence)) {
    auto opened = files_.open_directory(sequence);
    if (!opened && opened.error().kind == ErrorKind::not_found) return true;
    if (!opened) return opened.error();
    directory_ = std::move(*opened);
    directory_first_ = first_in_directory(sequence);
  }
  const std::string name = record_name(id);
  const auto number = directory_->file_number(name);
  if (!number && number.error().kind == ErrorKind::not_found) return true;
  if (!number) return number.error();
  if (const auto known = file_numbers_.find(position.pack); known != file_numbers_.end() && known->second == *number) {
    HOLDFAST_TRY(directory_->remove(name));
    return true;
  }
  auto removed = files_.remove(id, sequence, position.offset);
  if (removed && *removed) file_numbers_[position.pack] = *number;
  return removed;
}

}  // namespace holdfast
