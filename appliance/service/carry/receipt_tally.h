// The final state of each record that the receipts on one stick mention. Several receipts can mention the same record,
// because a stick can be unloaded again and a record can be loaded again. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace holdfast {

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

}  // namespace holdfast
