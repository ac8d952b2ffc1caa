#include "appliance/service/carry/receipt_tally.h"

#include <algorithm>

namespace holdfast {

void ReceiptTally::note(const std::string& target, std::uint64_t sequence, const std::string& state) {
  const auto index = static_cast<std::uint16_t>(std::ranges::find(states_, state) - states_.begin());
  if (index == states_.size()) states_.push_back(state);
  std::uint16_t& known =
      records_[target][sequence / kBlockRecords].at(static_cast<std::size_t>(sequence % kBlockRecords));
  if (known == kDelivered || known == kRejected) return;
  if (index != kUnmatched || known == kUnseen) known = index;
}

std::map<std::string, std::uint64_t> ReceiptTally::counts() const {
  std::map<std::string, std::uint64_t> counts;
  for (const auto& [target, blocks] : records_) {
    for (const auto& [number, block] : blocks) {
      for (const std::uint16_t index : block) {
        if (index != kUnseen) ++counts[states_[index]];
      }
    }
  }
  return counts;
}

}  // namespace holdfast
