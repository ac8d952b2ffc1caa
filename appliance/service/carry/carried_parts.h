// Which parts of large records are on sticks, and which the hub has. Each file of parts has a list (carried_lists.h),
// named after the file's offer.
//
// A part is not loaded again while it is on a stick that is not overdue, or while the hub is known to have it. The
// answer to a file replaces what was assumed about earlier files, so a lost stick or a lost cache costs a resend.
// What the link has sent counts only until a file of the record is answered, overdue or given up.
// The ranges never settle a record: only an outcome for the listed transfer does. Threads: any.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "appliance/service/carry/carried_lists.h"

namespace holdfast {

class CarriedParts {
 public:
  struct Plan {
    // In the order of loading: it continues after the previous file, so overdue parts cannot keep back new ones.
    std::vector<ByteRange> to_load;
    bool is_under_way = false;  // a file awaits its answer
    bool is_new_copy = false;   // this is the first file, or earlier ones have held the whole record
    std::uint32_t number = 0;   // for the next file
  };
  // A record that the hub does not take, or whose parts are overdue.
  struct Stuck {
    std::string target;
    Sequence sequence = 0;
    RecordId id;
    std::string hold;  // empty if it is overdue
  };

  using SentByLink = std::function<ByteRanges(const std::string& target, Sequence, const TransferId&)>;

  CarriedParts(FileSystem& files, const Clock& clock, std::uint32_t run,
               std::map<std::string, Nanoseconds> resend_after, SentByLink sent_by_link = {})
      : lists_(files, clock, run, std::move(resend_after), ListsOf::parts), sent_by_link_(std::move(sent_by_link)) {}

  CarriedLists& lists() { return lists_; }
  // An overdue file counts as `listed`.
  ListState state_of(const ShortDigest& file);

  Plan plan(const BundleLoad& load, Sequence sequence, const TransferId& transfer, std::uint64_t size);
  // Whether no part is left to load, and an answer is awaited. `digest` is as for CarriedLists::is_marked().
  bool is_carried(const std::string& target, Sequence sequence, const std::function<ContentDigest()>& digest);
  // Stops waiting for the record's files.
  Result<void> release(const std::string& target, Sequence sequence);
  // `received` is empty if the answer says nothing about the cache. `hold` is a code, or empty.
  Result<void> note_answer(const ShortDigest& file, const std::optional<ByteRanges>& received, const std::string& hold);
  // It includes records that have since left the spool.
  std::vector<Stuck> stuck();

 private:
  struct File {
    ListSummary list;
    ListedParts parts;
  };

  // By record, and then in the order of loading.
  std::vector<File> files();
  std::vector<File> files_of(const std::string& target, Sequence sequence);

  CarriedLists lists_;
  const SentByLink sent_by_link_;
};

}  // namespace holdfast
