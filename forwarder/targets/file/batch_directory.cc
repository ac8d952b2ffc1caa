#include "forwarder/targets/file/batch_directory.h"

#include "forwarder/clients/batches/batch_target.h"
#include "forwarder/targets/file/file_directory.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

// A leftover is removed, not overwritten: after a power loss it may be a second name of a finished file.
Result<void> write_batch_file(FileSystem& fs, const std::string& temporary, ByteView content) {
  HOLDFAST_TRY(unless_missing(fs.remove(temporary)));
  const auto file = fs.open(temporary, OpenMode::create_new);
  if (!file.ok()) return file.error();
  HOLDFAST_TRY((*file)->write_at(0, content));
  return (*file)->sync();
}

class BatchDirectoryReadback final : public Readback {
 public:
  explicit BatchDirectoryReadback(OpenDirectory open) : open_(std::move(open)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> objects) override {
    const auto fs = open_();
    if (!fs.ok()) return disk_failed("open", fs.error());
    std::vector<Held> held;
    for (const Delivery& object : objects) {
      const Bytes& sent = object.record->envelope.payload;
      Bytes found;
      const Result<void> read = read_range(**fs, object.wire_key, 0, sent.size() + 1, found);
      if (!unless_missing(read).ok()) return disk_failed("read", read.error());
      held.push_back(read.ok() ? Held{1, found == sent} : Held{});
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> objects) override {
    const auto fs = open_();
    if (!fs.ok()) return disk_failed("open", fs.error());
    for (const Delivery& object : objects) {
      const Result<void> removed = unless_missing((*fs)->remove(object.wire_key));
      if (!removed.ok()) return disk_failed("remove from", removed.error());
      (void)(*fs)->remove_directory(parent_path(object.wire_key));  // only if it is empty
    }
    return {};
  }

 private:
  const OpenDirectory open_;
};

}  // namespace

Result<Outcome> BatchDirectory::store(const Delivery& object, bool& may_have_name) {
  const auto opened = open_();
  if (!opened.ok()) return opened.error();
  FileSystem& fs = **opened;
  check_file_system(fs, retention());
  if (!std::exchange(swept_, true)) remove_temporary_files(fs, writer_);

  const std::string& name = object.wire_key;
  const std::string day = parent_path(name);
  if (const auto made = fs.make_directory(day); !made.ok() && made.error().kind != ErrorKind::exists)
    return made.error();
  if (const auto info = fs.inspect(day); info.ok() && info->type != NameType::directory)
    return hold_target("directory_taken");

  const Bytes& content = object.record->envelope.payload;
  const auto found = fs.inspect(name);
  if (!found.ok() && found.error().kind != ErrorKind::not_found) return found.error();
  if (found.ok() && found->type != NameType::file) return hold_target("name_taken");
  may_have_name = found.ok();
  if (!found.ok()) {
    // Each object has its own, because a replay may run beside the service.
    const std::string temporary = temporary_file_name(writer_, crc32c(as_bytes(name)));
    Result<void> written = write_batch_file(fs, temporary, content);
    may_have_name = written.ok();
    if (written.ok()) written = fs.rename(temporary, name, Rename::no_replace);
    if (!written.ok()) (void)fs.remove(temporary);
    if (!written.ok() && written.error().kind == ErrorKind::exists) return retry("name_taken");
    if (!written) return written.error();
  }
  // Also for a file that was found: its writer may have been killed before this point.
  HOLDFAST_TRY(fs.sync_directory(day));
  HOLDFAST_TRY(fs.sync_directory(""));
  return found.ok() ? outcome_of_taken_name(found->size, content.size()) : accepted();
}

Result<void> BatchDirectory::deliver(std::span<const Delivery> window, const Report& report) {
  for (std::size_t place = 0; place < window.size(); ++place) {
    if (interrupted_.exchange(false)) return Error{ErrorKind::unavailable, "interrupted"};
    bool may_have_name = false;
    const Result<Outcome> stored = store(window[place], may_have_name);
    if (!may_have_name) note_unsent(place);
    const std::optional<Outcome> outcome = stored.ok() ? *stored : outcome_of_disk(stored.error());
    if (!outcome) return disk_failed("write to", stored.error());
    report(place, *outcome);
  }
  return {};
}

std::unique_ptr<Readback> make_batch_directory_readback(OpenDirectory open) {
  return std::make_unique<BatchDirectoryReadback>(std::move(open));
}

}  // namespace holdfast
