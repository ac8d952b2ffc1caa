// Opens and reads packs, under whichever name they still have (R203). Errors as FileSystem. Threads: any.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "spool/files/pack_directory.h"
#include "spool/index/pack_position.h"
#include "spool/pack/pack_blocks.h"

namespace holdfast {

inline PackKey pack_key(Sequence member, const PackPosition& position) {
  return {first_in_directory(member), position.pack_id};
}

class PackFiles {
 public:
  // `name_bytes`: see SpoolOptions::short_name_bytes.
  PackFiles(FileSystem& fs, const Namer& namer, std::size_t name_bytes)
      : fs_(fs), namer_(namer), name_bytes_(name_bytes) {}

  // The part of an id that makes its short name, followed by zeros. This is what the index is given.
  RecordId shortened(RecordId id) const;
  std::uint64_t name_value(const RecordId& id) const { return short_name_value(shortened(id)); }
  std::string name(const RecordId& id) const { return short_name(name_value(id)); }

  Result<PackDirectory> directory(Sequence sequence) const { return PackDirectory::open(fs_, namer_, sequence); }

  // `not_found` if no name leads to the pack.
  Result<std::unique_ptr<File>> open(const PackKey& pack);
  // Syncs the file, and returns one that reads past the page cache (R86).
  Result<std::unique_ptr<File>> open_durable(const std::string& path) const;
  // Verifies every block. Nothing if the pack is missing, or has no authentic block.
  Result<std::optional<PackContent>> read(const PackKey& pack);

 private:
  FileSystem& fs_;
  const Namer& namer_;
  const std::size_t name_bytes_;

  // The last search for a pack whose own name was missing or unreadable. Each of its records would repeat it.
  std::mutex search_mutex_;
  PackKey searched_;
  std::string found_path_;  // empty if there was none
};

}  // namespace holdfast
