#include "spool/files/unread_file.h"

#include "spool/fs/path.h"

namespace holdfast {
namespace {

Result<void> move_file(FileSystem& fs, const std::string& from, const std::string& to) {
  auto moved = fs.rename(from, to, Rename::no_replace);
  if (!moved && moved.error().kind != ErrorKind::exists) return moved;
  HOLDFAST_TRY(fs.sync_directory(parent_path(to)));
  return fs.sync_directory(parent_path(from));
}

}  // namespace

// What lies there already is a copy of the same, from when it could be read.
Result<void> set_aside_unread(FileSystem& fs, const RecordId& id, Sequence sequence) {
  return move_file(fs, record_path(id, sequence), quarantine_path(id, sequence));
}

Result<void> take_back(FileSystem& fs, const RecordId& id, Sequence sequence) {
  const std::string set_aside = quarantine_path(id, sequence);
  HOLDFAST_TRY(make_record_directory(fs, sequence));
  HOLDFAST_TRY(move_file(fs, set_aside, record_path(id, sequence)));
  const auto removed = fs.remove(set_aside);
  if (!removed && removed.error().kind == ErrorKind::not_found) return {};
  HOLDFAST_TRY(removed);
  return fs.sync_directory(parent_path(set_aside));
}

}  // namespace holdfast
