// The lists of carried bundles, in <state_dir>/carry, and the marks that keep their records off the next stick.
//
//     <digest>.listed    a receipt for this bundle can be applied
//     <digest>.carried   the same, and the bundle was read back from a stick and has no receipt yet
//     finished           the digests of the lists that were pruned most recently
//     parts/             the same, for files of parts (carried_parts.h)
//
// Losing any of these files costs a resend, never a record. A file that cannot be read counts as lost. The directory is
// read at the first call. Errors are never `io`, which would end the process.
// Threads: any. The file system and the clock outlive it, and the spool's lock keeps other processes away.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <span>

#include "appliance/service/carry/bundle_list.h"
#include "crypto/key_pair.h"
#include "spool/base/clock.h"
#include "spool/fs/file_system.h"

namespace holdfast {

// From exactly 32 hexadecimal digits, in either case.
std::optional<ShortDigest> parse_short_digest(std::string_view hex);

enum class ListState : std::uint8_t { unknown, finished, listed, carried };

struct ListSummary {
  ShortDigest bundle{};
  BundleLoad load;
  std::size_t records = 0;
  Sequence last = 0;  // the highest
  bool carried = false;
  std::optional<Nanoseconds> resend_in{};  // set while its records are marked
  RecordId first_id{};
  std::optional<ListedParts> parts{};
};

enum class ListsOf : std::uint8_t { bundles, parts };

class CarriedLists {
 public:
  // A mark ends after so many runs unless a trusted clock can tell its age.
  static constexpr std::uint32_t kMostRunsWithoutClock = 100;
  static constexpr std::size_t kFinishedKept = 8192;

  // `resend_after` is by target. `run` is SpoolStatus::boot.
  CarriedLists(FileSystem& files, const Clock& clock, std::uint32_t run,
               std::map<std::string, Nanoseconds> resend_after, ListsOf kind = ListsOf::bundles);

  // Durable when it returns. The records are not marked yet.
  Result<void> add(const ShortDigest& bundle, const BundleList& list);
  // Replaces what an unmarked list says about its parts. Durable when it returns; a crash before that can lose the
  // list.
  Result<void> update(const ShortDigest& bundle, const ListedParts& parts);
  // The bundles are on a stick: marks their records. Ignores bundles that have no list.
  Result<void> mark(std::span<const ShortDigest> bundles);
  // The bundle has a receipt. Its list stays, because another receipt may report more.
  Result<void> unmark(const ShortDigest& bundle);
  // The bundles that were loaded before `load`, for its target, and that mark one of `records`.
  std::vector<ShortDigest> marked_before(const BundleLoad& load, std::span<const ListedRecord> records);

  ListState state_of(const ShortDigest& bundle);
  std::optional<BundleList> read(const ShortDigest& bundle);
  // The oldest load first.
  std::vector<ListSummary> summaries();

  // `digest` is called only if the sequence is marked: a restored spool uses sequences again.
  bool is_marked(const std::string& target, Sequence sequence, const std::function<ContentDigest()>& digest);
  // Ends the marks that are overdue. The result changes whenever marks have ended.
  std::uint64_t releases();

  // Removes the lists that are `gone`. Then removes others, unmarked and old ones first, until the rest name at most
  // `most_records`. `gone` may call this object.
  void prune(const std::function<bool(const ListSummary&)>& gone, std::uint64_t most_records);

 private:
  struct Entry {
    ListSummary summary;
    std::uint32_t number = 0;  // in `marks_` and `marking_`
    Nanoseconds marked_at{0};  // monotonic; in this run
  };
  struct Mark {
    Sequence sequence = 0;
    std::uint32_t fingerprint = 0;  // the start of the content digest
    std::uint32_t list = 0;
    auto operator<=>(const Mark&) const = default;  // NOLINT(modernize-use-nullptr)
  };

  std::unique_lock<std::mutex> lock_and_load();
  std::string list_path(const ShortDigest& bundle, bool carried) const;
  Result<void> make_directories();
  void load_file(const std::string& name);
  Entry& insert(const ShortDigest& bundle, const BundleList& list);
  std::optional<BundleList> read_list(const std::string& path);
  Result<void> write_file(const std::string& path, ByteView bytes);
  void add_marks(Entry& entry, const BundleList& list);
  void end_marks(Entry& entry);
  void end_overdue_marks();
  std::optional<Nanoseconds> time_left(const Entry& entry) const;

  FileSystem& files_;
  const Clock& clock_;
  const std::uint32_t run_;
  const std::map<std::string, Nanoseconds> resend_after_;
  const std::string directory_;

  std::mutex mutex_;  // guards the rest, and the files
  bool loaded_ = false;
  std::map<ShortDigest, Entry> entries_;
  std::deque<ShortDigest> finished_;
  std::vector<Mark> marks_;                       // sorted; those of lists that are not in `marking_` do not count
  std::map<std::uint32_t, std::string> marking_;  // the target of each list whose records are marked
  std::uint32_t last_number_ = 0;
  std::uint64_t releases_ = 0;
};

}  // namespace holdfast
