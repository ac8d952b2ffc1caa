#include "spool/files/record_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "crypto/text.h"
#include "spool/files/directory_shrink.h"
#include "spool/files/pack.h"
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
  RecordId id;
  return read_hex(hex, id.bytes) && id.hex() == hex ? std::optional(id) : std::nullopt;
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

// A pack is known by its first sequence, which the index stores as a distance within the directory.
PackPosition position_in(ByteView file, const FrameInPack& frame, const Namer& namer) {
  if (frame.offset == 0 && file.size() <= kFrameHeaderSize + frame.header.body_size) return {};
  const Sequence own = frame.header.sequence, first = first_in_pack(file, namer).value_or(frame).header.sequence;
  return {std::clamp(first, first_in_directory(own), own), static_cast<std::uint32_t>(frame.offset),
          static_cast<std::uint32_t>(file.size())};
}

bool is_damaged_name(std::string_view name) {
  return name.starts_with("damaged-") && name.ends_with(".bin");
}

}  // namespace

std::string record_directory(Sequence sequence) {
  return fmt::format("{}/{:016x}", kRecords, first_in_directory(sequence));
}
std::string record_name(const RecordId& id) {
  return id.hex().append(kSuffix);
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

Result<void> write_new_file(FileSystem& fs, const std::string& path, ByteView bytes, bool sync) {
  auto file = fs.open(path, OpenMode::create_new);
  return file ? fill(fs, *std::move(file), path, bytes, sync) : file.error();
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
  HOLDFAST_TRY(remove_unfinished_directory(fs_));
  const auto space = fs_.space();
  if (!space) return space.error();
  directory_sizes_->set_file_system(*space);
  const auto existing = directories();
  if (!existing) return existing.error();
  for (const Sequence first : *existing) directory_sizes_->measure(fs_, record_directory(first));
  // Directories that an earlier life made there: their names may not be on the medium (R55).
  return fs_.sync_directory(std::string(kRecords));
}

Result<std::unique_ptr<File>> RecordFiles::create(const std::string& path, Sequence sequence) {
  auto file = fs_.open(path, OpenMode::create_new);
  if (file || file.error().kind != ErrorKind::not_found) return file;
  HOLDFAST_TRY(make_directory(fs_, record_directory(sequence)));
  return fs_.open(path, OpenMode::create_new);
}

Result<void> RecordFiles::write(const RecordId& id, Sequence sequence, ByteView frame, bool sync_each,
                                DirtyDirectories& dirty) {
  const std::string directory = record_directory(sequence);
  const std::string path = record_path(id, sequence);
  auto file = create(path, sequence);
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
  return write_new_file(fs_, path, frame, sync_each);
}

Result<void> RecordFiles::write_pack(const PackKey& pack, ByteView bytes, bool sync_each, DirtyDirectories& dirty) {
  const std::string path = pack_path(pack);
  auto file = create(path, pack.directory);
  if (!file) return file.error();
  dirty.insert(record_directory(pack.directory));
  dirty.insert(std::string(kRecords));  // (R55)
  return fill(fs_, *std::move(file), path, bytes, sync_each);
}

Result<FrameHeader> RecordFiles::peek(const RecordId& id, Sequence sequence) {
  const auto located = locate(id, sequence);
  return located ? Result<FrameHeader>(located->header) : located.error();
}

Result<LocatedFrame> RecordFiles::locate(const RecordId& id, Sequence sequence) {
  return locate_at(record_path(id, sequence), id);
}

// If the header is found at `offset`, and that is not 0, the result does not name the pack.
Result<LocatedFrame> RecordFiles::locate_at(const std::string& path, const RecordId& id, std::uint32_t offset) {
  auto file = fs_.open(path, OpenMode::read);
  if (!file) return file.error();
  std::array<std::uint8_t, kFrameHeaderSize> bytes;
  const auto got = (*file)->read_at(offset, bytes);
  if (!got && got.error().kind != ErrorKind::corrupt) return got.error();
  const auto header = read_header(ByteView(bytes).first(got ? *got : 0), namer_);
  const auto size = (*file)->size();
  if (!size) return size.error();
  const auto pack_bytes = static_cast<std::uint32_t>(*size);
  if (header && header->id == id) {
    const bool begins_pack = offset == 0 && *size <= kPackBytes && *size > kFrameHeaderSize + header->body_size;
    return LocatedFrame{*header, begins_pack ? PackPosition{header->sequence, 0, pack_bytes} : PackPosition{}};
  }
  if (*size > kPackBytes && offset != 0) return locate_at(path, id);
  if (*size <= kPackBytes && (got || *size > kDirectAlignment)) {
    const auto pack = read_readable_blocks(**file, pack_bytes);
    if (!pack) return pack.error();
    if (const auto found = find_in_pack(*pack, id, namer_)) {
      return LocatedFrame{found->header, position_in(*pack, *found, namer_)};
    }
  }
  if (!got) return got.error();
  return Error{ErrorKind::corrupt,
               fmt::format("{}: {}", path, header ? "its header names another record" : reject_text(header.reject()))};
}

// Of a file without a header for its name.
Result<RecordFiles::Remains> RecordFiles::remains_at(const std::string& path) {
  auto file = fs_.open(path, OpenMode::read);
  if (!file) return file.error();
  const auto size = (*file)->size();
  if (!size) return size.error();
  if (*size <= kPackBytes) {
    const auto pack = read_readable_blocks(**file, static_cast<std::size_t>(*size));
    if (!pack) return pack.error();
    if (const auto other = first_in_pack(*pack, namer_))
      return *size == kFrameHeaderSize + other->header.body_size ? Remains::unknown : Remains::damaged_pack;
  }
  std::array<std::uint8_t, kFrameHeaderSize> bytes;
  auto got = (*file)->read_at(0, bytes);
  if (!got && got.error().kind == ErrorKind::corrupt) return Remains::unknown;
  if (!got) return got.error();
  return all_zero(ByteView(bytes).first(*got)) ? Remains::blank : Remains::unknown;
}

Result<void> RecordFiles::read(const RecordId& id, Sequence sequence, Bytes& frame) {
  return read_at(record_path(id, sequence), id, sequence, frame);
}

Result<void> RecordFiles::read_at(const std::string& path, const RecordId& id, Sequence sequence, Bytes& frame) {
  const auto whole = read_file_into(fs_, path, kMaxFile, frame);
  if (!whole && whole.error().kind != ErrorKind::corrupt) return whole;
  if (!whole) {
    // A bad block costs only the frames in it (R98).
    const auto located = locate_at(path, id);
    if (!located) return located.error();
    if (!located->packed.is_packed()) return whole;
    HOLDFAST_TRY(read_range(fs_, path, located->packed.offset, kFrameHeaderSize + located->header.body_size, frame));
  } else if (frame.size() <= kPackBytes) {
    if (const auto found = find_in_pack(frame, id, namer_)) keep_only(*found, frame);
  }
  return check(path, id, sequence, frame);
}

Result<void> RecordFiles::read_durable(const LocatedFrame& located, bool synced, Bytes& frame) {
  const FrameHeader& header = located.header;
  const std::string path = record_path(header.id, header.sequence);
  if (!synced) HOLDFAST_TRY(sync_file(fs_, path));
  const std::size_t size = kFrameHeaderSize + header.body_size;
  HOLDFAST_TRY(located.packed.is_packed() ? read_range_from_medium(fs_, path, located.packed.offset, size, frame)
                                          : read_from_medium(fs_, path, kMaxFile, frame));
  return check(path, header.id, header.sequence, frame);
}

Result<Bytes> RecordFiles::read_as_found(const IndexedRecord& row) {
  const std::string path = record_path(row.id, row.sequence);
  if (!row.packed.is_packed()) return read_file(fs_, path, kMaxFile);
  const auto about = fs_.inspect(path);
  if (!about) return about.error();
  // A record whose pack was damaged may have been written again from the journal, into a file of its own.
  const std::size_t offset = about->size == row.size ? 0 : row.packed.offset;
  Bytes frame;
  HOLDFAST_TRY(read_range(fs_, path, offset, static_cast<std::size_t>(row.size), frame));
  return frame;
}

Result<bool> RecordFiles::is_intact_in_pack(const RecordId& id, Sequence sequence, ByteView frame) {
  if (frame.size() > kPackBytes) return false;
  const auto located = locate(id, sequence);
  if (located && !located->packed.is_packed()) return false;
  Bytes there;
  const auto read = located ? read_range(fs_, record_path(id, sequence), located->packed.offset, frame.size(), there)
                            : located.error();
  if (!read && (read.error().kind == ErrorKind::io || read.error().kind == ErrorKind::unavailable)) return read.error();
  return read.ok() && std::ranges::equal(there, frame);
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

Result<bool> RecordFiles::remove(const RecordId& id, Sequence sequence, std::uint32_t offset) {
  const std::string path = record_path(id, sequence);
  const auto located = locate_at(path, id, offset);
  // Not there in memory; on the medium it may be until the directory is synced (R26).
  if (!located && located.error().kind == ErrorKind::not_found) return true;
  if (!located && located.error().kind != ErrorKind::corrupt) return located.error();
  if (located && located->header.sequence != sequence) return false;  // a later record of the same name (R25)
  if (!located) {
    const auto remains = remains_at(path);
    if (!remains) return remains.error();
    if (*remains == Remains::unknown) return false;
  }
  HOLDFAST_TRY(fs_.remove(path));
  return true;
}

Result<bool> RecordFiles::remove_if_blank(const RecordId& id, Sequence sequence) {
  const std::string path = record_path(id, sequence);
  const auto remains = remains_at(path);
  if (!remains && remains.error().kind == ErrorKind::not_found) return true;
  if (!remains) return remains.error();
  if (*remains != Remains::blank) return false;
  HOLDFAST_TRY(fs_.remove(path));
  return true;
}

// A name that was moved to quarantine because its frame was unreadable (R65) may lead to a whole pack (R99).
void RecordFiles::drop_neighbours(const RecordId& id, Bytes& quarantined) const {
  const auto first = read_header(quarantined, namer_);
  if (first && first->id == id) return;
  if (const auto own = quarantined.size() <= kPackBytes ? find_in_pack(quarantined, id, namer_) : std::nullopt) {
    keep_only(*own, quarantined);
  } else if (first) {
    quarantined.clear();
  }
}

Result<Bytes> RecordFiles::read_quarantined(const RecordId& id, Sequence sequence) {
  const std::string path = quarantine_path(id, sequence);
  auto bytes = read_file(fs_, path, kMaxFile);
  if (bytes) drop_neighbours(id, *bytes);
  Bytes frame;
  if (!bytes && bytes.error().kind == ErrorKind::corrupt && read_at(path, id, sequence, frame)) return frame;
  return bytes;
}

Result<Bytes> RecordFiles::read_quarantined_durable(const RecordId& id, Sequence sequence) {
  const std::string path = quarantine_path(id, sequence);
  HOLDFAST_TRY(sync_file(fs_, path));
  HOLDFAST_TRY(fs_.sync_directory(std::string(kQuarantine)));
  Bytes bytes;
  const auto read = read_from_medium(fs_, path, kMaxFile, bytes);
  if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
  if (!read) return Bytes();
  drop_neighbours(id, bytes);
  return bytes;
}

Result<void> RecordFiles::write_quarantined(const RecordId& id, Sequence sequence, ByteView frame, ByteView note,
                                            bool sync) {
  const std::string path = quarantine_path(id, sequence);
  Bytes content(frame.begin(), frame.end());
  content.insert(content.end(), note.begin(), note.end());
  auto file = fs_.open(path, OpenMode::create_new);
  if (!file && file.error().kind == ErrorKind::exists) {
    // An unfinished attempt to quarantine the same record. The name may lead to a pack, which is never written (R97).
    HOLDFAST_TRY(fs_.remove(path));
    file = fs_.open(path, OpenMode::create_new);
  }
  if (!file) return file.error();
  return fill(fs_, *std::move(file), path, content, sync);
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
  HOLDFAST_TRY(write_new_file(fs_, *path, bytes, /*sync=*/true));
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
  return unless_missing(fs_.remove(quarantine_path(id, sequence)));
}

Result<void> RecordFiles::sync_quarantine(bool whole) {
  return whole ? fs_.sync_all() : fs_.sync_directory(std::string(kQuarantine));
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
  for (const auto& directory : dirty) {
    if (directory != kRecords) directory_sizes_->measure(fs_, directory);
  }
  dirty.clear();
  return {};
}

Result<std::unique_ptr<Directory>> RecordFiles::open_directory(Sequence sequence) {
  return fs_.open_directory(record_directory(sequence));
}

Result<std::vector<Sequence>> RecordFiles::directories(std::uint64_t* ignored) {
  std::vector<Sequence> found;
  const auto listed = fs_.list(std::string(kRecords), [&](std::string_view name, NameType type) {
    const auto first = type == NameType::directory ? first_of_directory_name(name) : std::nullopt;
    if (first) {
      found.push_back(*first);
    } else if (ignored != nullptr) {
      ++*ignored;
    }
    return true;
  });
  // What can be read of them has to do (R82).
  if (!listed && listed.error().kind != ErrorKind::out_of_reach) return listed.error();
  std::ranges::sort(found);
  return found;
}

Result<std::vector<RecordId>> RecordFiles::names(Sequence first, PackNames& packs, std::uint64_t& ignored) {
  std::vector<RecordId> found;
  const auto listed = fs_.list(record_directory(first), [&](std::string_view name, NameType type) {
    const auto id = type == NameType::file ? id_of_record_name(name) : std::nullopt;
    if (id) {
      found.push_back(*id);
    } else if (type != NameType::file || !packs.add(name)) {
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
  const auto located = locate_at(path, *id);
  if (!located) return is_no_record(located.error().kind) ? Result<void>() : located.error();
  const FrameHeader* header = &located->header;
  auto moved = make_record_directory(fs_, header->sequence);
  if (moved) moved = fs_.rename(path, record_path(*id, header->sequence), Rename::no_replace);
  if (!moved && is_no_record(moved.error().kind)) return {};
  if (moved || moved.error().kind != ErrorKind::exists) return moved;
  // A cut may leave a file that is moved under both names.
  const auto there = peek(*id, header->sequence);
  return there && there->sequence == header->sequence ? fs_.remove(path) : Result<void>();
}

Result<bool> RecordFiles::remove_directory(Sequence first) {
  auto removed = remove_if_empty(fs_, record_directory(first));
  if (removed && *removed) directory_sizes_->measure(fs_, record_directory(first));
  return removed;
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
