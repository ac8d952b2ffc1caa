// What a device has last heard about one target's records that are on their way in parts. It serves the status, keeps
// a stick from repeating the link, and lets the link tell the gateway about records that have ended in another way.
//
// It is only in memory, and never settles a record. Threads: any.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "forwarder/bundle/part.h"

namespace holdfast {

class OpenTransfers {
 public:
  struct Total {
    std::uint64_t records = 0, bytes = 0, arrived_bytes = 0;
  };

  void note(Sequence sequence, const TransferId& transfer, std::uint64_t size, ByteRanges missing);
  // After note(): the sealed offer that lets the gateway remove the record's parts.
  void set_farewell(Sequence sequence, Bytes message);
  // The record is no longer pending, so only its farewell is left.
  void end(Sequence sequence);
  void erase(Sequence sequence);

  // These three leave out the records that have ended.
  std::vector<Sequence> sequences() const;
  ByteRanges arrived(Sequence sequence, const TransferId& transfer) const;
  Total total() const;
  // Of records that have ended. They stay until erase().
  std::vector<std::pair<Sequence, Bytes>> farewells(std::size_t most) const;

 private:
  struct Entry {
    TransferId transfer{};
    std::uint64_t size = 0;
    ByteRanges missing{};
    Bytes farewell{};
    bool has_ended = false;
  };
  static constexpr std::size_t kMostEntries = 1024;  // the gateway gives up a forgotten record by itself, later

  mutable std::mutex mutex_;
  std::map<Sequence, Entry> entries_;
};

// A target that keeps an OpenTransfers up to date.
class ReportsTransfers {
 public:
  virtual ~ReportsTransfers() = default;
  // Before the first deliver.
  void report_transfers_to(std::shared_ptr<OpenTransfers> transfers) { transfers_ = std::move(transfers); }
  OpenTransfers& open_transfers() const { return *transfers_; }

 private:
  std::shared_ptr<OpenTransfers> transfers_ = std::make_shared<OpenTransfers>();
};

}  // namespace holdfast
