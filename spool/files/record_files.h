// Records in files: records/<first>/<id>.rec, and what was set aside: quarantine/<id>-<sequence>.rec (FORMAT.md,
// "Files"). Every record has a name of its own. Before format 5, it could be a hard link to a pack of frames.
//
// Neighbours in time lie in one directory. What comes and goes together then changes the same few blocks of it, and a
// record costs the medium as much among a million as alone.
//
// For short names, see pack_files.h. Names that are not ours are counted, never followed, never removed. Nothing
// here syncs but sync_lot and the calls that say so: the caller knows when what must be durable. Threads: any; two
// calls about one record: one at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "crypto/frame.h"
#include "spool/files/directory_sizes.h"
#include "spool/files/pack_names.h"
#include "spool/fs/file_system.h"
#include "spool/index/index.h"

namespace holdfast {

std::string record_directory(Sequence sequence);
std::string record_name(const RecordId& id);
std::string record_path(const RecordId& id, Sequence sequence);
std::string quarantine_path(const RecordId& id, Sequence sequence);
// The id that a file name in a directory of records names; nothing when the name is not ours.
std::optional<RecordId> id_of_record_name(std::string_view name);
struct QuarantineName {
  RecordId id;
  Sequence sequence = 0;
};
std::optional<QuarantineName> parse_quarantine_name(std::string_view name);

// No record can be had from there: nothing is there, or it cannot be read.
constexpr bool is_no_record(ErrorKind kind) {
  return kind == ErrorKind::not_found || kind == ErrorKind::corrupt || kind == ErrorKind::out_of_reach;
}

// Only this name could not be made; others may succeed.
constexpr bool concerns_one_name(ErrorKind kind) {
  return kind == ErrorKind::out_of_reach || kind == ErrorKind::exists;
}

// A failed write leaves no file behind.
Result<void> write_new_file(FileSystem& fs, const std::string& path, ByteView bytes, bool sync);
// Durable when it returns; it may be there.
Result<void> make_record_directory(FileSystem& fs, Sequence sequence);
// True: it was empty, and is gone.
Result<bool> remove_if_empty(FileSystem& fs, const std::string& directory);

// Directories that got or lost a name since they were synced last.
using DirtyDirectories = std::set<std::string>;

// The notice of a directory that cannot be read, or not all of it: what is there stays in custody (R82).
std::string out_of_reach_text(const std::string& directory);

// The header that a record's name leads to, and its position if the file is a pack.
struct LocatedFrame {
  FrameHeader header;
  PackPosition packed;
};

class RecordFiles {
 public:
  RecordFiles(FileSystem& fs, const Namer& namer) : fs_(fs), namer_(namer) {}

  // Makes records/ and quarantine/ and syncs their names.
  Result<void> prepare();

  // Writes a frame straight under its final name. A file of the same sequence is our own unfinished try and is written
  // again. `exists`: the record of another sequence lies there; it stays. What is no frame is written over. `full`:
  // nothing of it is left behind. `out_of_reach`: likewise. The file is synced when `sync_each`; the directory is only
  // noted in `dirty`.
  Result<void> write(const RecordId& id, Sequence sequence, ByteView frame, bool sync_each, DirtyDirectories& dirty);
  // Writes a new pack under its own name. Errors and syncs as write().
  Result<void> write_pack(const PackKey& pack, ByteView bytes, bool sync_each, DirtyDirectories& dirty);

  // The header that the name of that id leads to, in the directory of that sequence; `not_found`, or `corrupt` if the
  // file has no header with that id.
  Result<FrameHeader> peek(const RecordId& id, Sequence sequence);
  Result<LocatedFrame> locate(const RecordId& id, Sequence sequence);
  // The whole frame. `corrupt` when the file has no intact frame of that record.
  Result<void> read(const RecordId& id, Sequence sequence, Bytes& frame);
  // The same from the medium, behind a sync: of this file, unless all was `synced` just now.
  Result<void> read_durable(const LocatedFrame& located, bool synced, Bytes& frame);
  // The record's bytes, intact or not, without those of its neighbours. `corrupt`: the disk cannot read them.
  Result<Bytes> read_as_found(const IndexedRecord& row);
  // Whether the record's name leads to a pack that contains exactly this frame.
  Result<bool> is_intact_in_pack(const RecordId& id, Sequence sequence, ByteView frame);
  // Removes the name if its header has that sequence. Without a header, it removes only a blank file or a damaged pack.
  // `offset` is where to look first. True: removed, or not there; its directory is to be synced, either way.
  // Threads: any.
  Result<bool> remove(const RecordId& id, Sequence sequence, std::uint32_t offset = 0);
  // The same for a name that no known record has: only a blank file is removed.
  Result<bool> remove_if_blank(const RecordId& id, Sequence sequence);

  // The frame and the note behind it, if there is one.
  Result<Bytes> read_quarantined(const RecordId& id, Sequence sequence);
  // The same from the medium, durable with its name. Nothing of a file that the medium does not give back.
  Result<Bytes> read_quarantined_durable(const RecordId& id, Sequence sequence);
  // What lies there is an earlier try of the same, and is written again. See QuarantinePage for the syncs.
  Result<void> write_quarantined(const RecordId& id, Sequence sequence, ByteView frame, ByteView note, bool sync);
  // Bytes without a readable header: damaged-<n>.bin with the next free n, synced; nothing when they are kept already.
  // Returns the name.
  Result<std::string> write_damaged(ByteView bytes);
  // The same of a whole file that cannot be copied: moved there, durably.
  Result<std::string> move_damaged(const std::string& path);
  // The file may be missing. Durable after sync_quarantine().
  Result<void> remove_quarantined(const RecordId& id, Sequence sequence);
  // Syncs the names in quarantine/, or with `whole` the file system.
  Result<void> sync_quarantine(bool whole = false);

  // Makes everything written and every name changed since durable: with `whole`, one sync_all; else the directories in
  // `dirty` (the files were synced by write). Empties `dirty`.
  Result<void> sync_lot(bool whole, DirtyDirectories& dirty);

  Result<std::unique_ptr<Directory>> open_directory(Sequence sequence);
  // The directories that there are, each by its first sequence, in order; counts the other names.
  Result<std::vector<Sequence>> directories(std::uint64_t* ignored = nullptr);
  // The disk space of the directories themselves, as of the last sync_lot. Threads: any.
  std::uint64_t directory_bytes() const { return directory_sizes_->total(); }
  std::uint64_t directory_bytes(Sequence of) const { return directory_sizes_->size_of(record_directory(of)); }
  // The ids that files in one of them have, in order; counts the other names. None when it is not there.
  Result<std::vector<RecordId>> names(Sequence first, PackNames& packs, std::uint64_t& ignored);
  // True: it was empty, and is gone.
  Result<bool> remove_directory(Sequence first);
  // Moves a record's file from where an earlier release put it; what is no record stays there.
  Result<void> move_to_its_directory(const std::string& path);
  // As names(), of quarantine/; a damaged-<n>.bin is ours, and no record.
  Result<void> list_quarantine(const std::function<void(const QuarantineName&)>& visit, std::uint64_t& ignored);

 private:
  enum class Remains : std::uint8_t { blank, damaged_pack, unknown };

  Result<LocatedFrame> locate_at(const std::string& path, const RecordId& id, std::uint32_t offset = 0);
  Result<void> read_at(const std::string& path, const RecordId& id, Sequence sequence, Bytes& frame);
  Result<void> check(const std::string& path, const RecordId& id, Sequence sequence, ByteView frame);
  Result<void> rewrite_own(const RecordId& id, Sequence sequence, ByteView frame, bool sync_each);
  Result<std::unique_ptr<File>> create(const std::string& path, Sequence sequence);
  Result<Remains> remains_at(const std::string& path);
  void drop_neighbours(const RecordId& id, Bytes& quarantined) const;
  Result<std::string> next_damaged_name();
  Result<std::string> find_damaged(ByteView bytes);

  FileSystem& fs_;
  const Namer& namer_;
  std::uint64_t next_damaged_ = 0;
  std::shared_ptr<DirectorySizes> directory_sizes_ = std::make_shared<DirectorySizes>();
};

}  // namespace holdfast
