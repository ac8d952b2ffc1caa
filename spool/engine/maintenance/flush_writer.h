// Writes records from the journal into packs and files. Nothing is durable until the caller syncs the lot.
// Threads: one at a time; it shares its work with the crew.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "spool/engine/maintenance/flush_plan.h"
#include "spool/engine/state/storage.h"
#include "spool/pack/pack_builder.h"

namespace holdfast {

enum class Filing : std::uint8_t { not_tried, damaged, tried };

class FlushWriter {
 public:
  struct Attempt {
    Filing filing = Filing::not_tried;
    std::unique_ptr<Error> error{};  // as RecordFiles::write; not a Result, which would double the size
    PackPosition packed{};
  };

  FlushWriter(Storage& storage, FileLot& lot, std::span<JournalRecord* const> records)
      : storage_(storage), lot_(lot), records_(records), attempts_(records.size()) {}

  // Writes the packs, and then a file for each record that is in none. After a failure that concerns more than one
  // name, such as a full disk, no further record is tried.
  void write_all(std::span<const PlannedPack> packs, Crew& crew);
  void write_alone(std::size_t record);

  const Attempt& attempt(std::size_t record) const { return attempts_[record]; }
  bool lacks_hard_links() const { return lacks_hard_links_; }

 private:
  struct Member {
    std::size_t record = 0;
    PlaceInPack place;
  };
  void write_packs(const PlannedPack& plan);
  void write_pack(const BuiltPack& built, std::span<const Member> members);
  Result<void> link_members(const BuiltPack& built, std::span<const Member> members);
  bool read_frame(std::size_t record, Bytes& frame);
  void note(std::size_t record, const Result<void>& result, PackPosition packed = {});

  Storage& storage_;
  FileLot& lot_;
  const std::span<JournalRecord* const> records_;
  std::vector<Attempt> attempts_;
  std::mutex linking_;  // links in one directory take turns in the kernel, where a second thread would spin
  std::atomic<bool> stopped_ = false, lacks_hard_links_ = false;
};

}  // namespace holdfast
