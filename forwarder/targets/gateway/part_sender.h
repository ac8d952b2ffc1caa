// Sends the large records of one call in parts (FORMAT.md, "Records in parts"). It relies on nothing from earlier
// calls: each transfer begins with an offer, whose answer says what is missing.
//
// It sends a record from its end, and sticks take it from its start, so neither repeats the other until they meet.
//
// Messages may reach different gateways. It fills the cache that lacks least, among those that have answered lately.
//
// Errors are the link's. Threads: one. The arguments outlive it.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "forwarder/bundle/open_transfers.h"
#include "forwarder/resumable_target.h"
#include "forwarder/targets/gateway/gateway_link.h"
#include "forwarder/targets/gateway/part_pacing.h"

namespace holdfast {

class PartSender {
 public:
  enum class Cause : std::uint8_t {
    answered,       // with `outcome`, authentically
    failed,         // `outcome` is this device's own
    paused,         // the control asked for it
    without_parts,  // `outcome` applies unless a bundle can carry the record
  };
  // A transfer that has ended. The sender no longer refers to its record.
  struct End {
    std::size_t place = 0;
    Cause cause = Cause::failed;
    Outcome outcome{};
    bool unsent = false;  // no target can have got the record in this attempt
    double ratio = 0;     // of its parts' size to their content; zero if none was sent
  };
  // What a response means for the whole call.
  struct Verdict {
    bool is_answer = false;  // authentic
    std::optional<Refusal> refusal{};
    std::optional<std::size_t> failed{};  // the place of a transfer that cannot go on; the caller must end() it
  };

  // `control` may be null.
  PartSender(GatewayLink& link, const Channel& channel, PartPacing& pacing, OpenTransfers& open,
             TransferControl* control, bool compress);

  void add(std::size_t place, const DueRecord& record, BundleOrigin origin);
  bool is_idle() const { return transfers_.empty() && requests_.empty() && farewells_.empty(); }
  bool has_parts_in_flight() const;
  // Sends at most one message, so that bundles can pass. Returns whether it did.
  Result<bool> send_next();

  bool awaits(std::uint64_t request) const { return requests_.contains(request); }
  Verdict take(const GatewayLink::Response& response);
  void end(std::size_t place, Cause cause, Outcome outcome);
  void end_all(const Outcome& outcome);
  // The link has failed, so no further response comes. Ends every transfer.
  void abandon();
  std::vector<End> take_ended() { return std::exchange(ended_, {}); }

 private:
  struct Cache {
    ByteRanges missing;
    std::size_t heard_at = 0;  // Transfer::answers
  };
  struct Transfer {
    const DueRecord* record = nullptr;
    BundleOrigin origin;
    std::optional<SplitRecord> split{};
    std::map<CacheId, Cache> caches{};
    std::size_t answers = 0, failures = 0;  // the latter in a row
    CacheId latest{};                       // the cache that answered last
    std::size_t answers_of_latest = 0;      // in a row
    std::size_t open = 0;                   // requests
    std::size_t open_offers = 0;
    std::uint64_t last_answered = 0;  // the highest number of a request
    std::uint64_t content_sent = 0, wire_sent = 0;
    double ratio = 1;  // of the latest part
    bool may_be_delivered = false, is_pausing = false;
  };
  struct Request {
    std::optional<std::size_t> place;  // empty if nothing depends on the answer
    ShortDigest digest{};
    ByteRange range{};  // empty for an offer
    std::size_t bytes = 0, granted = 0;
    bool urgent = false, was_alone = false;
    PartPacing::Mark mark{};
    std::optional<Sequence> ended{};  // as in Farewell
  };
  // An offer that lets a gateway remove a record's parts.
  struct Farewell {
    Bytes message;
    std::optional<Sequence> ended{};  // if the record has not ended in this call
    bool needs_sync = false;          // the first for a delivery that the spool may not have written yet
  };

  Result<bool> advance(std::size_t place, Transfer& transfer);
  Result<bool> send_part(std::size_t place, Transfer& transfer, const SplitRecord& split, const Cache& cache);
  Result<void> send(Request request, ByteView message);
  static const Cache* best_cache(const Transfer& transfer);
  static ByteRanges choose_ranges(const Transfer& transfer, const Cache& best, const std::vector<ByteRange>& in_flight);
  std::size_t max_message_bytes() const;
  Outcome too_large_for_link() const;
  Verdict take_failure(const Request& request, Transfer& transfer, const GatewayLink::Response& response,
                       std::optional<Refusal> refusal);
  void take_answer(std::size_t place, const Request& request, Transfer& transfer, const SplitRecord& split,
                   PartAnswer answer);
  void note_progress(const Transfer& transfer, const SplitRecord& split, const TransferId& id,
                     const ByteRanges& missing);

  GatewayLink& link_;
  const Channel& channel_;
  PartPacing& pacing_;
  OpenTransfers& open_;
  TransferControl* const control_;
  const bool compress_;
  std::map<std::size_t, Transfer> transfers_;  // by place
  std::map<std::uint64_t, Request> requests_;
  std::deque<Farewell> farewells_;
  std::vector<End> ended_;
};

}  // namespace holdfast
