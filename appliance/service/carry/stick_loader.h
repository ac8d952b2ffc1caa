// The work of `holdfast carry load`: applies the stick's receipts, writes bundles and parts, and reads them back.
// Records count as carried only after that. It removes from the stick only this device's files that have served their
// purpose.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "appliance/service/carry/carry_report.h"
#include "appliance/service/carry/stick.h"

namespace holdfast {

// The final state of each record that the receipts on one stick mention. Several receipts can mention the same record,
// because a stick can be unloaded again and a record can be loaded again. Pure.
class ReceiptTally {
 public:
  // `state` is "delivered", "rejected", "unmatched", or the code with which the hub returned the record. The first two
  // are final, a later code replaces an earlier one, and "unmatched" replaces nothing.
  void note(const std::string& target, std::uint64_t sequence, const std::string& state);
  // The number of records in each state.
  std::map<std::string, std::uint64_t> counts() const;

 private:
  static constexpr std::size_t kBlockRecords = 64;
  static constexpr std::uint16_t kUnseen = 0, kUnmatched = 1, kDelivered = 2, kRejected = 3;

  std::vector<std::string> states_{"", "unmatched", "delivered", "rejected"};
  // Indexes into `states_`, by target and block of sequences, so that a large backlog takes little memory.
  std::map<std::string, std::map<std::uint64_t, std::array<std::uint16_t, kBlockRecords>>> records_;
};

// Runs a command of carry_service.h.
using AskDevice = std::function<Result<Json>(const std::string& command, const Json& arguments)>;

struct LoadOptions {
  std::string target;  // empty: every gateway target
  bool again = false;  // also the records that are on another stick
  std::uint64_t max_bytes = UINT64_MAX;
  bool limited_by_spool = false;  // max_bytes is what the spool's own disk can spare
  std::uint64_t max_file_bytes = kMaxStickFileBytes;
};

CarryReport load_stick(const std::string& directory, const AskDevice& ask, const LoadOptions& options,
                       const CarryProgress& progress);

}  // namespace holdfast
