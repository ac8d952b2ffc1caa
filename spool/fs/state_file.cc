#include "spool/fs/state_file.h"

#include "spool/base/error_code.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr const char* kFailedSyncCode = "sync_failed";

Result<void> as_sync_result(const Result<void>& synced) {
  if (synced || synced.error().kind != ErrorKind::io) return synced;
  return coded_error(ErrorKind::io, kFailedSyncCode, synced.error().text);
}

Result<void> sync_state_content(File& file, FileSync sync) {
  return sync == FileSync::none ? Result<void>() : as_sync_result(file.sync());
}

Result<void> sync_state_name(FileSystem& fs, const std::string& path, FileSync sync) {
  return sync == FileSync::content_and_name ? as_sync_result(fs.sync_directory(parent_path(path))) : Result<void>();
}

}  // namespace

Result<void> replace_file(FileSystem& fs, const std::string& path, ByteView bytes, FileSync sync,
                          std::string_view suffix) {
  return replace_file(fs, path, [bytes](File& file) { return file.write_at(0, bytes); }, sync, suffix);
}

Result<void> replace_file(FileSystem& fs, const std::string& path, const std::function<Result<void>(File&)>& fill,
                          FileSync sync, std::string_view suffix) {
  const std::string temporary = path + std::string(suffix);
  // A leftover is removed, not overwritten: after a power loss it may be a second name of `path`.
  HOLDFAST_TRY(unless_missing(fs.remove(temporary)));
  const auto file = fs.open(temporary, OpenMode::create_new);
  if (!file) return file.error();
  Result<void> done = fill(**file);
  if (done) done = sync_state_content(**file, sync);
  if (done) done = fs.rename(temporary, path, Rename::replace);
  if (done) return sync_state_name(fs, path, sync);
  (void)fs.remove(temporary);
  return done;
}

Result<void> overwrite_file(FileSystem& fs, const std::string& path, ByteView bytes, FileSync sync,
                            std::optional<std::uint64_t> offset) {
  const auto file = fs.open(path, OpenMode::create);
  if (!file) return file.error();
  HOLDFAST_TRY((*file)->write_at(offset.value_or(0), bytes));
  if (!offset) {
    const auto size = (*file)->size();
    if (!size) return size.error();
    if (*size > bytes.size()) HOLDFAST_TRY((*file)->truncate(bytes.size()));
  }
  HOLDFAST_TRY(sync_state_content(**file, sync));
  return sync_state_name(fs, path, sync);
}

bool is_failed_sync(const Error& error) {
  return has_code(error, kFailedSyncCode);
}

Error failed_sync(const Error& error) {
  return coded_error(ErrorKind::io, kFailedSyncCode, error.text);
}

}  // namespace holdfast
