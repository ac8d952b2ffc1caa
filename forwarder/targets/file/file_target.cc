#include "forwarder/targets/file/file_target.h"

#include <algorithm>
#include <cerrno>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/refill.h"
#include "forwarder/targets/file/file_directory.h"
#include "forwarder/targets/file/file_tree.h"
#include "spool/fs/file_times.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

// From so many files on, one sync of the whole file system is cheaper than one of each.
constexpr std::size_t kWorthSyncingWhole = 16;
// How much longer than ours the file of the same record may be: another arrival's headers.
constexpr std::size_t kMostOtherHeaders = 64u << 20;

// One window on its way into the directory.
class Round {
 public:
  Round(FileSystem& fs, const FileTargetOptions& options, std::span<const Delivery> window, const Report& report,
        std::atomic<bool>& interrupted)
      : fs_(fs), options_(options), window_(window), report_(report), interrupted_(interrupted) {}

  // Temporary files of a round that did not come to its end are removed, as far as that goes.
  Result<void> run() {
    const Result<void> carried = carry();
    for (const Written& written : written_) {
      if (!written.named) (void)fs_.remove(written.temporary);
    }
    return carried;
  }

  bool lost_times() const { return lost_times_; }

 private:
  struct Written {
    std::size_t place = 0;
    std::string temporary, name;
    bool replaces = false;  // the same record, which is there already
    bool named = false;     // under its final name
    bool overwrites = false;  // a file with other content
  };
  enum class There : std::uint8_t { nothing, same_record, something_else, no_file };

  Result<void> carry() {
    HOLDFAST_TRY(write_all());
    HOLDFAST_TRY(sync_whole());
    HOLDFAST_TRY(name_all());
    HOLDFAST_TRY(sync_names());
    for (const Written& written : written_) {
      if (!written.named) continue;
      const bool existed = written.replaces || written.overwrites;
      report_(written.place, existed ? outcome_of_existing(on_existing(written.place), written.replaces) : accepted());
    }
    Outcome skipped = outcome_of_existing(OnExisting::skip, false);
    skipped.is_unchecked = true;
    for (const std::size_t place : skipped_) report_(place, skipped);
    return {};
  }

  // A piece replaces a damaged copy of itself. So does a copy with --replace, if no other record can have its name
  // (K12).
  OnExisting on_existing(std::size_t place) const {
    const DueRecord& record = *window_[place].record;
    const bool piece = joins_pieces(options_) && is_piece(record.envelope);
    const bool corrects =
        is_replacing(record.refill) && has_exclusive_key(record) && !goes_by_path(record.envelope, options_);
    return piece || corrects ? OnExisting::replace : options_.on_existing;
  }

  Result<void> write_all();
  Result<void> write_one(std::size_t place);
  Result<std::string> choose_name(std::size_t place, const FileDestination& destination, const FileContent& content);
  Result<bool> has_time(std::size_t place, const std::string& name, std::int64_t modified_ns);
  Result<void> skip(std::size_t place, const std::string& name);
  void sync_name_later(const std::string& name);
  Result<There> look(const std::string& name, const FileContent& content, Bytes& existing);
  Result<std::unique_ptr<File>> create_temporary(const std::string& name);
  Result<void> write_temporary(const std::string& name, ByteView bytes, std::optional<std::int64_t> modified_ns);
  Result<void> sync_whole();
  Result<void> name_all();
  Result<void> sync_names();

  FileSystem& fs_;
  const FileTargetOptions& options_;
  const std::span<const Delivery> window_;
  const Report& report_;
  std::atomic<bool>& interrupted_;
  bool syncs_whole_ = false;
  bool lost_times_ = false;                     // the file system refused to set one
  std::map<std::string, std::size_t> planned_;  // first names that a record of this window will get, and its place
  FileTree tree_{fs_};
  std::set<std::string> named_;  // those that hold a new name, or hold one that does
  std::vector<Written> written_;
  std::vector<std::size_t> skipped_;  // duplicates, once the existing files' names are synced
};

// When there is no room for one there may be for none: the rest of the window does not ask.
Result<void> Round::write_all() {
  if (window_.size() >= kWorthSyncingWhole) {
    const auto space = fs_.space();
    syncs_whole_ = space.ok() && space->syncs_whole;
  }
  for (std::size_t place = 0; place < window_.size(); ++place) {
    if (interrupted_.exchange(false)) return Error{ErrorKind::unavailable, "interrupted"};
    const Result<void> written = write_one(place);
    if (written.ok()) continue;
    const std::optional<Outcome> rest = outcome_of_disk(written.error());
    if (!rest) return disk_failed("write to", written.error());
    for (std::size_t left = place; left < window_.size(); ++left) report_(left, *rest);
    return {};
  }
  return {};
}

Result<void> Round::write_one(std::size_t place) {
  const Delivery& delivery = window_[place];
  auto destination = destination_of(delivery, options_);
  if (destination && goes_by_path(delivery.record->envelope, options_)) {
    auto directory = tree_.choose_directory(destination->directory);
    if (!directory.ok()) return directory.error();
    destination->directory = *std::move(directory);
  }
  if (!destination || destination->directory.size() > kLongestTaggedDirectory) {
    report_(place, rejected(Reason::unencodable));
    return {};
  }
  const Result<bool> way = tree_.make_way(destination->directory);
  if (!way.ok()) return way.error();
  if (!*way) {
    report_(place, hold_lane("directory_taken"));
    return {};
  }
  const FileContent content(*delivery.record, delivery.wire_key, options_.format, delivery.record->site(options_.site),
                            JsonForm::stored);
  const Result<std::string> name = choose_name(place, *destination, content);
  if (!name.ok()) return name.error();
  Bytes existing;
  const Result<There> there = look(*name, content, existing);
  if (!there.ok()) return there.error();
  const bool other = *there == There::something_else, replacing = on_existing(place) == OnExisting::replace;
  if (other && on_existing(place) == OnExisting::skip) return skip(place, *name);
  if (*there == There::no_file || (other && !replacing)) {
    report_(place, outcome_of_existing(OnExisting::fail, false));
    return {};
  }
  const bool replaces = *there == There::same_record;
  const std::string temporary = temporary_file_name(options_.writer, place);
  const bool keeps = replaces && !replacing, compresses = !keeps && options_.compression != Compression::none;
  const Bytes compressed = compresses ? compress(content.bytes(), options_.compression) : Bytes();
  const Bytes& uncompressed = keeps ? existing : content.bytes();
  const Result<void> written =
      write_temporary(temporary, compresses ? compressed : uncompressed, destination->modified_ns);
  if (written.ok()) {
    written_.push_back({place, temporary, *name, replaces, false, other});
    tree_.note_coming(*name);
  } else {
    (void)fs_.remove(temporary);
  }
  return written;
}

// The second name is made of the key, so a repeat finds its file under either name.
Result<std::string> Round::choose_name(std::size_t place, const FileDestination& destination,
                                       const FileContent& content) {
  std::string first = destination.path_of(destination.name);
  if (destination.second_name.empty()) return first;
  std::string second = destination.path_of(destination.second_name);
  const auto info = fs_.inspect(second);
  if (info.ok()) return second;
  if (info.error().kind != ErrorKind::not_found) return info.error();
  if (!options_.keeps_both) {  // on_existing is about files, not about a directory of that name
    const auto type = tree_.type_of(first);
    if (!type.ok()) return type.error();
    return *type == NameType::directory ? second : first;
  }
  if (const auto planned = planned_.find(first); planned != planned_.end())
    return window_[planned->second].wire_key == window_[place].wire_key ? first : second;
  Bytes existing;
  const Result<There> there = look(first, content, existing);
  if (!there.ok()) return there.error();
  if (*there == There::nothing) {
    planned_.emplace(first, place);
    return first;
  }
  if (*there != There::same_record) return second;
  const Result<bool> same_time = has_time(place, first, destination.modified_ns.value_or(0));
  if (!same_time.ok()) return same_time.error();
  return *same_time ? first : second;
}

// File systems round times in their own ways, so a temporary file shows what this one makes of it. True if it does not
// keep times at all.
Result<bool> Round::has_time(std::size_t place, const std::string& name, std::int64_t modified_ns) {
  FileTimes& times = times_of(fs_);
  const auto existing = times.stamp(name);
  if (!existing.ok()) return existing.error();
  if (existing->modified_ns == modified_ns) return true;
  const std::string sample = temporary_file_name(options_.writer, place);
  HOLDFAST_TRY(create_temporary(sample));
  const Result<void> set = times.set_modified(sample, modified_ns);
  const auto rounded = times.stamp(sample);
  HOLDFAST_TRY(fs_.remove(sample));
  if (!set.ok()) return set.error().kind == ErrorKind::invalid ? Result<bool>(true) : set.error();
  if (!rounded.ok()) return rounded.error();
  return rounded->modified_ns == existing->modified_ns;
}

// The existing file stands in for the record, and its writer may not have synced it.
Result<void> Round::skip(std::size_t place, const std::string& name) {
  const auto file = fs_.open(name, OpenMode::read);
  if (file.ok()) {
    if (const auto synced = (*file)->sync(); !synced.ok()) return with_kind(ErrorKind::io, synced.error());
  } else if (file.error().kind == ErrorKind::not_found) {  // a reader has just removed it
    report_(place, retry("name_taken"));
    return {};
  } else if (file.error().kind != ErrorKind::invalid) {  // without read permission, only its name can be synced
    return file.error();
  }
  sync_name_later(name);
  skipped_.push_back(place);
  return {};
}

void Round::sync_name_later(const std::string& name) {
  std::string directory = parent_path(name);
  while (named_.insert(directory).second && !directory.empty()) directory = parent_path(directory);
}

Result<Round::There> Round::look(const std::string& name, const FileContent& content, Bytes& existing) {
  const auto info = fs_.inspect(name);
  if (!info.ok() && info.error().kind == ErrorKind::not_found) return There::nothing;
  if (!info.ok()) return info.error();
  const std::size_t limit = content.bytes().size() + kMostOtherHeaders;
  if (info->type != NameType::file) return There::no_file;
  if (info->size > limit) return There::something_else;
  auto bytes = read_file(fs_, name, limit);
  if (!bytes.ok() && bytes.error().kind == ErrorKind::invalid) return There::something_else;  // it may not be read
  if (!bytes.ok()) return bytes.error();
  existing = *std::move(bytes);
  const auto opened = decompress(existing, options_.compression, limit);
  return opened && content.is_same_record(*opened) ? There::same_record : There::something_else;
}

Result<std::unique_ptr<File>> Round::create_temporary(const std::string& name) {
  auto file = fs_.open(name, OpenMode::create_new);
  if (file.ok() || file.error().kind != ErrorKind::exists) return file;
  HOLDFAST_TRY(fs_.remove(name));
  return fs_.open(name, OpenMode::create_new);
}

Result<void> Round::write_temporary(const std::string& name, ByteView bytes, std::optional<std::int64_t> modified_ns) {
  const auto file = create_temporary(name);
  if (!file.ok()) return file.error();
  HOLDFAST_TRY((*file)->write_at(0, bytes));
  if (modified_ns) {
    const Result<void> set = times_of(fs_).set_modified(name, *modified_ns);
    if (!set.ok() && set.error().kind != ErrorKind::invalid) return set.error();
    lost_times_ = lost_times_ || !set.ok();
  }
  if (syncs_whole_) return {};
  const Result<void> synced = (*file)->sync();
  return synced.ok() ? synced : Result<void>(with_kind(ErrorKind::io, synced.error()));
}

Result<void> Round::sync_whole() {
  if (!syncs_whole_ || (written_.empty() && skipped_.empty())) return {};
  const Result<void> synced = fs_.sync_all();
  return synced.ok() ? synced : disk_failed("sync", synced.error());
}

Result<void> Round::name_all() {
  for (Written& written : written_) {
    const Rename how = written.replaces || written.overwrites ? Rename::replace : Rename::no_replace;
    const Result<void> renamed = fs_.rename(written.temporary, written.name, how);
    written.named = renamed.ok();
    if (renamed.ok()) {
      sync_name_later(written.name);
      continue;
    }
    // Somebody was there first: the next time shows who.
    if (renamed.error().kind == ErrorKind::exists) {
      report_(written.place, retry("name_taken"));
      continue;
    }
    const std::optional<Outcome> said = outcome_of_disk(renamed.error());
    if (!said) return disk_failed("rename a file in", renamed.error());
    report_(written.place, *said);
  }
  return {};
}

// A directory that was there already may be one whose own name an earlier life did not sync.
Result<void> Round::sync_names() {
  if (syncs_whole_ && named_.size() >= kWorthSyncingWhole) return sync_whole();
  for (const std::string& directory : named_) {
    if (auto synced = fs_.sync_directory(directory); !synced.ok()) return disk_failed("sync", synced.error());
  }
  return {};
}

// The file system's type does not tell: ext4 and network shares can be either.
Result<bool> is_case_sensitive(FileSystem& fs, const std::string& writer) {
  const std::string name = temporary_file_name(writer, 0);
  if (const auto made = fs.open(name, OpenMode::create_new); !made.ok() && made.error().kind != ErrorKind::exists)
    return made.error();
  std::string capitals = name;
  for (char& c : capitals) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  const Result<NameInfo> found = fs.inspect(capitals);
  HOLDFAST_TRY(fs.remove(name));
  if (!found.ok() && found.error().kind != ErrorKind::not_found) return found.error();
  return !found.ok();
}

// Its type does not tell this either: FUSE and network shares can be anything.
Result<bool> takes_any_name(FileSystem& fs, const std::string& writer) {
  const std::string name = temporary_file_name(writer, 0) + ":?\xff.";
  const Result<void> made = [&]() -> Result<void> {
    HOLDFAST_TRY(fs.open(name, OpenMode::create_new));
    return {};
  }();
  if (made.ok() || made.error().kind == ErrorKind::exists) return fs.remove(name).ok();
  if (made.error().kind == ErrorKind::full || made.error().kind == ErrorKind::unavailable) return made.error();
  return false;
}

Result<FileTargetOptions> with_allowed_name_bytes(FileSystem& fs, FileTargetOptions options,
                                                  std::span<const Delivery> records) {
  FileTargetOptions narrow = options;
  narrow.name_bytes = NameBytes::windows;
  const auto differs = [&](const Delivery& one) { return record_path(one, options) != record_path(one, narrow); };
  if (std::ranges::none_of(records, differs)) return options;
  const Result<bool> any = takes_any_name(fs, options.writer);
  if (!any.ok()) return any.error();
  return *any ? options : narrow;
}

void note_lost_times(RetentionCheck& retention) {
  (void)retention.verify("modification times", system_clock(), [] {
    return std::vector<RetentionFinding>{
        {Risk::weak, "file_times",
         "the directory does not keep the files' modification times; mount it with the service's user as its owner"}};
  });
}

// Gives every record the outcome that a disk error stands for, if there is one.
Result<void> fail_window(const char* verb, const Error& error, std::size_t records, const Report& report) {
  std::optional<Outcome> all = outcome_of_disk(error);
  if (!all) return disk_failed(verb, error);
  all->not_stored = true;
  for (std::size_t place = 0; place < records; ++place) report(place, *all);
  return {};
}

}  // namespace

OpenDirectory directory_at(std::string path) {
  return [path = std::move(path)]() -> Result<std::unique_ptr<FileSystem>> {
    if (write_access_error(path) == EROFS)
      return Error{ErrorKind::invalid, "cannot write to " + path + ": read-only file system"};
    HOLDFAST_TRY(refuse_transient(path));
    return open_posix_file_system(path);
  };
}

Result<FileTargetOptions> options_for_directory(FileSystem& directory, FileTargetOptions options,
                                                std::span<const Delivery> records) {
  if (options.layout == FileLayout::path) return with_allowed_name_bytes(directory, std::move(options), records);
  if (options.keep_file_names) {
    auto narrowed = with_allowed_name_bytes(directory, std::move(options), records);
    if (!narrowed.ok()) return narrowed;
    options = *std::move(narrowed);
  }
  const auto depends_on_case = [&](const Delivery& delivery) {
    const Envelope& envelope = delivery.record->envelope;
    return record_directory(options.layout, envelope, true) != record_directory(options.layout, envelope, false) ||
           (options.keep_origin && logger_directories(envelope, true) != logger_directories(envelope, false));
  };
  if (!options.keep_case || std::none_of(records.begin(), records.end(), depends_on_case)) return options;
  const Result<bool> sensitive = is_case_sensitive(directory, options.writer);
  if (!sensitive.ok()) return sensitive.error();
  options.keep_case = *sensitive;
  return options;
}

std::string record_path(const Delivery& delivery, const FileTargetOptions& options) {
  const auto destination = destination_of(delivery, options);
  return destination ? destination->path_of(destination->name) : "";
}

Result<void> FileTarget::deliver(std::span<const Delivery> window, const Report& report) {
  auto directory = open_();
  if (!directory.ok()) return fail_window("open", directory.error(), window.size(), report);
  check_file_system(**directory, retention());
  if (!std::exchange(swept_, true)) remove_temporary_files(**directory, options_.writer);
  const auto options = options_for_directory(**directory, options_, window);  // the disk may have been swapped
  if (!options.ok()) return fail_window("write to", options.error(), window.size(), report);
  Round round(**directory, *options, window, report, interrupted_);
  Result<void> result = round.run();
  if (round.lost_times()) note_lost_times(retention());
  return result;
}

}  // namespace holdfast
