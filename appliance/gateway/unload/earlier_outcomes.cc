#include "appliance/gateway/unload/earlier_outcomes.h"

#include <utility>

namespace holdfast {
namespace {

// Receipts beyond this are ignored, which costs duplicates.
constexpr std::size_t kMostEarlierReceiptBytes = std::size_t{16} << 20, kEarlierReceiptBookkeeping = 128;

}  // namespace

EarlierOutcomes::EarlierOutcomes(const Stick& stick, std::span<const StickFile> receipts, const Channel& channel) {
  const Channel device = channel.peer_side();
  for (const StickFile& file : receipts) {
    (void)stick.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t) {
      auto opened = open_receipt(device, message);
      auto* receipt = std::get_if<Receipt>(&opened);
      if (receipt == nullptr) return MessageCheck::damaged;
      add(std::move(*receipt));
      return bytes_ < kMostEarlierReceiptBytes ? MessageCheck::authentic : MessageCheck::stop;
    });
    if (bytes_ >= kMostEarlierReceiptBytes) break;
  }
}

// The first final outcome stays, so that a repeat cannot hide an unexpected duplicate.
void EarlierOutcomes::add(Receipt receipt) {
  if (receipt.outcomes.empty()) return;
  const std::vector<Outcome> known = outcomes_of(receipt.bundle);
  if (known.empty()) bytes_ += kEarlierReceiptBookkeeping;
  for (std::size_t place = 0; place < known.size() && place < receipt.outcomes.size(); ++place) {
    if (is_verdict(known[place])) receipt.outcomes[place] = known[place];
  }
  Bytes& stored = receipts_[receipt.bundle];
  bytes_ -= stored.size();
  stored = encode_receipt(receipt);
  bytes_ += stored.size();
}

std::vector<Outcome> EarlierOutcomes::outcomes_of(const ShortDigest& bundle) const {
  const auto found = receipts_.find(bundle);
  if (found == receipts_.end()) return {};
  auto decoded = decode_receipt(found->second);
  auto* receipt = std::get_if<Receipt>(&decoded);
  return receipt != nullptr ? std::move(receipt->outcomes) : std::vector<Outcome>();
}

std::vector<std::optional<Outcome>> EarlierOutcomes::of(const AuthenticBundle& bundle) const {
  std::vector<std::optional<Outcome>> finals(bundle.content.records.size());
  std::vector<Outcome> outcomes = outcomes_of(bundle.digest);
  if (outcomes.size() != finals.size()) return finals;
  for (std::size_t place = 0; place < finals.size(); ++place) {
    outcomes[place].is_repeat_at_hub = true;
    if (is_verdict(outcomes[place])) finals[place] = std::move(outcomes[place]);
  }
  return finals;
}

}  // namespace holdfast
