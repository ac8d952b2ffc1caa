// What a hub's spool has taken from each device, and the marks that its receipts have had
// (appliance/gateway/balance/RULES.md, B3). Pure. Threads: one at a time.
//
// A *position* is the number of records that the spool has ever taken. It is durable with those records, so it decides
// exactly whether a mark is part of this spool's history. The counts by device are saved only now and then. They give
// the size of a loss, which is therefore too high rather than too low.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/balance/balance_entry.h"

namespace holdfast {

struct SiteAccount {
  std::vector<std::string> sites{};               // under which its records are stored, the latest last
  bool reads_marks = false;                       // as its last bundle said
  std::uint64_t records = 0;                      // HubMark::records
  std::uint64_t checked_at = 0;                   // the position at its last report, or at a later receipt of that run
  std::optional<std::uint16_t> checked_in_run{};  // not saved
  std::vector<HubMark> marks{};                   // given out or checked: the latest of each run
  // By the position at which the histories part: records that were confirmed, and that this spool never had.
  std::map<std::uint64_t, std::uint64_t> unaccounted{};
  std::uint64_t held = 0;  // at the last census, plus those stored since
  std::uint64_t lost = 0;  // at most so many of the records whose site is unknown were its own

  void note_stored(const std::string& site, std::uint64_t new_records);
};

class SiteAccounts {
 public:
  struct SpoolState {
    std::uint32_t hub = 0, epoch = 0;
    std::uint64_t taken = 0;  // in that epoch
  };

  // Empty if `bytes` are damaged.
  static std::optional<SiteAccounts> decode(ByteView bytes);
  Bytes encode() const;

  // The result must be saved before a mark is given out. `run` is random.
  void begin_run(const SpoolState& spool, std::uint16_t run);
  void note_taken(std::uint64_t taken) { position_ = offset_ + taken; }
  // The mark for a receipt, after its commit and note_taken().
  HubMark give_mark(SiteAccount& account) const;
  // Compares marks with this spool's history. Returns whether that has changed the account.
  bool check(SiteAccount& account, std::span<const HubMark> marks) const;
  // The same for a report that arrives now.
  bool check_report(SiteAccount& account, std::span<const HubMark> marks) const;

  std::uint32_t hub() const { return hub_; }
  std::uint32_t epoch() const { return epoch_; }

  std::map<std::string, SiteAccount> devices;  // by fingerprint
  std::optional<std::uint64_t> unattributed;   // SiteCensus::unattributed at the last census

 private:
  struct Run {
    std::uint16_t id = 0;
    std::uint64_t began = 0;  // a position
  };

  // The position at which the mark's history parts from this spool's. Empty if it does not.
  std::optional<std::uint64_t> parting_of(const SiteAccount& account, const HubMark& mark) const;

  std::uint32_t hub_ = 0, epoch_ = 0;
  std::uint64_t offset_ = 0;  // the position at which the epoch began
  std::uint64_t position_ = 0;
  std::vector<Run> runs_;
};

}  // namespace holdfast
