#include "spool/files/record_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "crypto/text.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::string_view kRecords = "records";
constexpr std::string_view kQuarantine = "quarantine";
constexpr std::string_view kSuffix = ".rec";
constexpr std::size_t kHexDigits = 64;
constexpr std::size_t kDirectoryDigits = 16;
constexpr Sequence kLastDirectory = Sequence{1} << 62;  // no life comes so far; a name that says so is not ours
// What a file of ours may hold: a frame and a note.
constexpr std::size_t kMaxFile = std::size_t{kMaxFrameBody} + (64u << 10);

std::optional<RecordId> id_from_hex(std::string_view hex) {
  if (hex.size() != kHexDigits) return {};
  RecordId id;
  const auto digit = [](char c) -> int {
    if (c >= '0' && c <= '9') return c - '0';
    if (c >= 'a' && c <= 'f') return c - 'a' + 10;
    return -1;
  };
  for (std::size_t i = 0; i < id.bytes.size(); ++i) {
    const int high = digit(hex[2 * i]);
    const int low = digit(hex[2 * i + 1]);
    if (high < 0 || low < 0) return {};
    id.bytes[i] = static_cast<std::uint8_t>(high * 16 + low);
  }
  return id;
}

// As record_directory() names it; nothing when it is none of ours.
std::optional<Sequence> first_of_directory_name(std::string_view name) {
  Sequence first = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), first, 16);
  const bool whole = error == std::errc() && end == name.data() + name.size() && name.size() == kDirectoryDigits;
  const bool ours = whole && first <= kLastDirectory && record_directory(first).ends_with(name);
  return ours ? std::optional(first) : std::nullopt;
}

Result<void> make_directory(FileSystem& fs, const std::string& path) {
  auto made = fs.make_directory(path);
  if (!made && made.error().kind != ErrorKind::exists) return made;
  return {};
}

Result<void> fill(FileSystem& fs, std::unique_ptr<File> file, const std::string& path, ByteView frame, bool sync) {
  if (auto written = file->write_at(0, frame); !written) {
    // Half a file under a final name would be taken for rot. It is ours, made a moment ago.
    file.reset();
    HOLDFAST_TRY(undone(fs.remove(path)));
    return written;
  }
  return sync ? file->sync() : Result<void>();
}

bool is_damaged_name(std::string_view name) {
  return name.starts_with("damaged-") && name.ends_with(".bin");
}

}  // namespace

std::string record_directory(Sequence sequence) {
  return fmt::format("{}/{:016x}", kRecords, first_in_directory(sequence));
}
std::string record_path(const RecordId& id, Sequence sequence) {
  return fmt::format("{}/{}{}", record_directory(sequence), id.hex(), kSuffix);
}
std::string quarantine_path(const RecordId& id, Sequence sequence) {
  return fmt::format("{}/{}-{}{}", kQuarantine, id.hex(), sequence, kSuffix);
}

std::string out_of_reach_text(const std::string& directory) {
  return directory + " cannot be read completely; its records stay queued until it is readable; check the disk";
}

std::optional<RecordId> id_of_record_name(std::string_view name) {
  if (!name.ends_with(kSuffix)) return {};
  return id_from_hex(name.substr(0, name.size() - kSuffix.size()));
}

std::optional<QuarantineName> parse_quarantine_name(std::string_view name) {
  if (!name.ends_with(kSuffix) || name.size() <= kHexDigits + 1 + kSuffix.size() || name[kHexDigits] != '-') return {};
  const auto id = id_from_hex(name.substr(0, kHexDigits));
  const std::string_view digits = name.substr(kHexDigits + 1, name.size() - kHexDigits - 1 - kSuffix.size());
  const auto sequence = parse_decimal<Sequence>(digits);
  if (!id || !sequence || digits.front() == '0') return {};
  return QuarantineName{*id, *sequence};
}

// Its name is on the medium before anything is moved into it: else both names of that may be gone (R85).
Result<void> make_record_directory(FileSystem& fs, Sequence sequence) {
  const auto made = fs.make_directory(record_directory(sequence));
  if (!made && made.error().kind == ErrorKind::exists) return {};
  HOLDFAST_TRY(made);
  return fs.sync_directory(std::string(kRecords));
}

// Not left to rmdir(2): an ext4 of before 2022 takes a directory for empty behind a block that it cannot read.
Result<bool> remove_if_empty(FileSystem& fs, const std::string& directory) {
  bool empty = true;
  const auto listed = fs.list(directory, [&](std::string_view, NameType) { return empty = false; });
  if (!listed && listed.error().kind == ErrorKind::io) return listed.error();
  if (!listed || !empty) return false;
  const auto removed = fs.remove_directory(directory);
  if (!removed && removed.error().kind == ErrorKind::io) return removed.error();
  return removed.ok();
}

Result<void> RecordFiles::prepare() {
  HOLDFAST_TRY(make_directory(fs_, std::string(kRecords)));
  HOLDFAST_TRY(make_directory(fs_, std::string(kQuarantine)));
  HOLDFAST_TRY(fs_.sync_directory(""));
  // Directories that an earlier life made there: their names may not be on the medium (R55).
  return fs_.sync_directory(std::string(kRecords));
}

Result<void> RecordFiles::write(const RecordId& id, Sequence sequence, ByteView frame, bool sync_each,
                                DirtyDirectories& dirty) {
  const std::string directory = record_directory(sequence);
  const std::string path = record_path(id, sequence);
  auto file = fs_.open(path, OpenMode::create_new);
  if (!file && file.error().kind == ErrorKind::not_found) {
    HOLDFAST_TRY(make_directory(fs_, directory));
    file = fs_.open(path, OpenMode::create_new);
  }
  const bool exists = !file && file.error().kind == ErrorKind::exists;
  if (!file && !exists) return file.error();
  dirty.insert(directory);
  dirty.insert(std::string(kRecords));  // whoever made the directory may not have synced its name yet (R55)
  return exists ? rewrite_own(id, sequence, frame, sync_each) : fill(fs_, *std::move(file), path, frame, sync_each);
}

// Our own earlier try may lie here in any state (R19): whole, short, or all zeros. Whole with another sequence is not
// ours to touch.
Result<void> RecordFiles::rewrite_own(const RecordId& id, Sequence sequence, ByteView frame, bool sync_each) {
  const std::string path = record_path(id, sequence);
  const auto header = peek(id, sequence);
  if (header && header->sequence != sequence) return Error{ErrorKind::exists, path + " holds an earlier record"};
  if (!header && header.error().kind != ErrorKind::corrupt) return header.error();
  const auto there = read_file(fs_, path, kMaxFile);
  if (!there && (there.error().kind == ErrorKind::io || there.error().kind == ErrorKind::unavailable))
    return there.error();
  if (there && std::ranges::equal(*there, frame)) {
    // In place: it may be all that there is, if the journal rots before the next sync (R78).
    auto file = fs_.open(path, OpenMode::write);
    if (!file) return file.error();
    HOLDFAST_TRY((*file)->write_at(0, frame));
    return sync_each ? (*file)->sync() : Result<void>();
  }
  // Anew: a block that cannot be read cannot be written in part either.
  HOLDFAST_TRY(fs_.remove(path));
  auto file = fs_.open(path, OpenMode::create_new);
  if (!file) return file.error();
  return fill(fs_, *std::move(file), path, frame, sync_each);
}

Result<FrameHeader> RecordFiles::peek(const RecordId& id, Sequence sequence) {
  return header_at(record_path(id, sequence), id);
}

Result<FrameHeader> RecordFiles::header_at(const std::string& path, const RecordId& id) {
  auto file = fs_.open(path, OpenMode::read);
  if (!file) return file.error();
  std::array<std::uint8_t, kFrameHeaderSize> bytes;
  auto got = (*file)->read_at(0, bytes);
  if (!got) return got.error();
  const auto header = read_header(ByteView(bytes).first(*got), namer_);
  if (!header) return Error{ErrorKind::corrupt, fmt::format("{}: {}", path, reject_text(header.reject()))};
  if (header->id != id) return Error{ErrorKind::corrupt, path + ": its header names another record"};
  return *header;
}

Result<bool> RecordFiles::is_blank(const std::string& path) {
  auto file = fs_.open(path, OpenMode::read);
  if (!file) return file.error();
  std::array<std::uint8_t, kFrameHeaderSize> bytes;
  auto got = (*file)->read_at(0, bytes);
  if (!got && got.error().kind == ErrorKind::corrupt) return false;  // who knows
  if (!got) return got.error();
  return std::ranges::all_of(ByteView(bytes).first(*got), [](std::uint8_t byte) { return byte == 0; });
}

Result<void> RecordFiles::read(const RecordId& id, Sequence sequence, Bytes& frame) {
  const std::string path = record_path(id, sequence);
  HOLDFAST_TRY(read_file_into(fs_, path, kMaxFile, frame));
  return check(path, id, sequence, frame);
}

Result<void> RecordFiles::read_durable(const RecordId& id, Sequence sequence, bool synced, Bytes& frame) {
  const std::string path = record_path(id, sequence);
  if (!synced) HOLDFAST_TRY(sync_file(fs_, path));
  HOLDFAST_TRY(read_from_medium(fs_, path, kMaxFile, frame));
  return check(path, id, sequence, frame);
}

Result<void> RecordFiles::check(const std::string& path, const RecordId& id, Sequence sequence, ByteView frame) {
  const auto header = read_header(frame, namer_);
  const char* wrong = nullptr;
  if (!header) {
    wrong = reject_text(header.reject());
  } else if (header->id != id || header->sequence != sequence) {
    wrong = "its header names another record";
  } else if (frame.size() != kFrameHeaderSize + header->body_size) {
    wrong = "its length does not match its header";
  } else if (const auto body = read_body(*header, frame, namer_); !body) {
    wrong = reject_text(body.reject());
  }
  if (wrong != nullptr) return Error{ErrorKind::corrupt, fmt::format("{}: {}", path, wrong)};
  return {};
}

Result<bool> RecordFiles::remove(const RecordId& id, Sequence sequence) {
  const std::string path = record_path(id, sequence);
  const auto header = peek(id, sequence);
  // Not there in memory; on the medium it may be until the directory is synced (R26).
  if (!header && header.error().kind == ErrorKind::not_found) return true;
  if (!header && header.error().kind != ErrorKind::corrupt) return header.error();
  if (header && header->sequence != sequence) return false;  // a later record of the same name (R25)
  if (!header) {
    auto blank = is_blank(path);
    if (!blank || !*blank) return blank;
  }
  HOLDFAST_TRY(fs_.remove(path));
  return true;
}

Result<Bytes> RecordFiles::read_quarantined(const RecordId& id, Sequence sequence) {
  return read_file(fs_, quarantine_path(id, sequence), kMaxFile);
}

Result<Bytes> RecordFiles::read_quarantined_durable(const RecordId& id, Sequence sequence) {
  const std::string path = quarantine_path(id, sequence);
  HOLDFAST_TRY(sync_file(fs_, path));
  HOLDFAST_TRY(fs_.sync_directory(std::string(kQuarantine)));
  Bytes bytes;
  const auto read = read_from_medium(fs_, path, kMaxFile, bytes);
  if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
  return read ? std::move(bytes) : Bytes();
}

Result<void> RecordFiles::write_quarantined(const RecordId& id, Sequence sequence, ByteView frame, ByteView note) {
  const std::string path = quarantine_path(id, sequence);
  Bytes content(frame.begin(), frame.end());
  content.insert(content.end(), note.begin(), note.end());
  auto file = fs_.open(path, OpenMode::create_new);
  if (!file && file.error().kind == ErrorKind::exists) {
    // The same record, set aside by a try that did not come to its end: only then is it written again.
    file = fs_.open(path, OpenMode::write);
  }
  if (!file) return file.error();
  auto written = (*file)->write_at(0, content);
  if (written.ok()) written = (*file)->truncate(content.size());
  if (!written) {
    file->reset();
    HOLDFAST_TRY(undone(fs_.remove(path)));
    return written;
  }
  HOLDFAST_TRY((*file)->sync());
  return fs_.sync_directory(std::string(kQuarantine));
}

Result<std::string> RecordFiles::next_damaged_name() {
  for (;; ++next_damaged_) {
    std::string path = fmt::format("{}/damaged-{}.bin", kQuarantine, next_damaged_);
    auto there = fs_.inspect(path);
    if (!there && there.error().kind == ErrorKind::not_found) return path;
    if (!there) return there.error();
  }
}

// The file that holds just these bytes, or an empty name.
Result<std::string> RecordFiles::find_damaged(ByteView bytes) {
  std::vector<std::string> paths;
  HOLDFAST_TRY(fs_.list(std::string(kQuarantine), [&](std::string_view name, NameType type) {
    if (type == NameType::file && is_damaged_name(name)) paths.push_back(fmt::format("{}/{}", kQuarantine, name));
    return true;
  }));
  for (const std::string& path : paths) {
    auto file = fs_.inspect(path);
    if (!file) return file.error();
    if (file->size != bytes.size()) continue;
    auto there = read_file(fs_, path, bytes.size());
    if (!there && there.error().kind == ErrorKind::corrupt) continue;
    if (!there) return there.error();
    if (std::ranges::equal(*there, bytes)) return path;
  }
  return std::string();
}

Result<std::string> RecordFiles::write_damaged(ByteView bytes) {
  // The journal is read at every start until the segment is given back.
  auto kept = find_damaged(bytes);
  if (!kept || !kept->empty()) return kept;
  auto path = next_damaged_name();
  if (!path) return path.error();
  auto file = fs_.open(*path, OpenMode::create_new);
  if (!file) return file.error();
  if (auto written = (*file)->write_at(0, bytes); !written) {
    file->reset();
    HOLDFAST_TRY(undone(fs_.remove(*path)));
    return written.error();
  }
  HOLDFAST_TRY((*file)->sync());
  HOLDFAST_TRY(fs_.sync_directory(std::string(kQuarantine)));
  return path;
}

Result<std::string> RecordFiles::move_damaged(const std::string& path) {
  auto kept = next_damaged_name();
  if (!kept) return kept;
  HOLDFAST_TRY(fs_.rename(path, *kept, Rename::no_replace));
  HOLDFAST_TRY(fs_.sync_directory(std::string(kQuarantine)));
  HOLDFAST_TRY(fs_.sync_directory(parent_path(path)));
  return kept;
}

Result<void> RecordFiles::remove_quarantined(const RecordId& id, Sequence sequence) {
  HOLDFAST_TRY(unless_missing(fs_.remove(quarantine_path(id, sequence))));
  return fs_.sync_directory(std::string(kQuarantine));
}

Result<void> RecordFiles::sync_lot(bool whole, DirtyDirectories& dirty) {
  if (dirty.empty()) return {};
  if (whole) {
    HOLDFAST_TRY(fs_.sync_all());
  } else {
    for (const auto& directory : dirty) {
      auto synced = fs_.sync_directory(directory);
      if (!synced && synced.error().kind != ErrorKind::not_found) return synced;  // never made: nothing can come back
    }
  }
  dirty.clear();
  return {};
}

Result<std::vector<Sequence>> RecordFiles::directories(std::uint64_t& ignored) {
  std::vector<Sequence> found;
  const auto listed = fs_.list(std::string(kRecords), [&](std::string_view name, NameType type) {
    const auto first = type == NameType::directory ? first_of_directory_name(name) : std::nullopt;
    if (first) {
      found.push_back(*first);
    } else {
      ++ignored;
    }
    return true;
  });
  // What can be read of them has to do (R82).
  if (!listed && listed.error().kind != ErrorKind::out_of_reach) return listed.error();
  std::ranges::sort(found);
  return found;
}

Result<std::vector<RecordId>> RecordFiles::names(Sequence first, std::uint64_t& ignored) {
  std::vector<RecordId> found;
  const auto listed = fs_.list(record_directory(first), [&](std::string_view name, NameType type) {
    const auto id = type == NameType::file ? id_of_record_name(name) : std::nullopt;
    if (id) {
      found.push_back(*id);
    } else {
      ++ignored;
    }
    return true;
  });
  if (!listed && listed.error().kind != ErrorKind::not_found) return listed.error();
  std::ranges::sort(found);
  return found;
}

Result<void> RecordFiles::move_to_its_directory(const std::string& path) {
  const auto id = id_of_record_name(last_name(path));
  if (!id) return {};
  const auto header = header_at(path, *id);
  if (!header) return is_no_record(header.error().kind) ? Result<void>() : header.error();
  auto moved = make_record_directory(fs_, header->sequence);
  if (moved) moved = fs_.rename(path, record_path(*id, header->sequence), Rename::no_replace);
  if (!moved && is_no_record(moved.error().kind)) return {};
  if (moved || moved.error().kind != ErrorKind::exists) return moved;
  // A cut may leave a file that is moved under both names.
  const auto there = peek(*id, header->sequence);
  return there && there->sequence == header->sequence ? fs_.remove(path) : Result<void>();
}

Result<bool> RecordFiles::remove_directory(Sequence first) {
  return remove_if_empty(fs_, record_directory(first));
}

Result<void> RecordFiles::list_quarantine(const std::function<void(const QuarantineName&)>& visit,
                                          std::uint64_t& ignored) {
  return fs_.list(std::string(kQuarantine), [&](std::string_view name, NameType type) {
    const auto ours = type == NameType::file ? parse_quarantine_name(name) : std::nullopt;
    if (ours) {
      visit(*ours);
    } else if (type != NameType::file || !is_damaged_name(name)) {
      ++ignored;
    }
    return true;
  });
}

}  // namespace holdfast
