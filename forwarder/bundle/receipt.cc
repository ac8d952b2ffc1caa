#include "forwarder/bundle/receipt.h"

#include <algorithm>
#include <array>

#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/varint.h"

namespace holdfast {
namespace {

// By their numbers on the wire.
constexpr std::array kWireOutcomes{OutcomeKind::delivered, OutcomeKind::duplicate,   OutcomeKind::retry,
                                   OutcomeKind::hold_lane, OutcomeKind::hold_target, OutcomeKind::rejected};
constexpr std::size_t kLongestCode = 64, kLongestOutcomeText = 1024, kMostReceiptText = std::size_t{64} << 10;
constexpr std::int64_t kLongestRetryMilliseconds = std::int64_t{1} << 32;

// The format has no flag for a harmless duplicate, and the device would report it as a possible loss.
OutcomeKind kind_on_wire(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::duplicate && outcome.harmless ? OutcomeKind::delivered : outcome.kind;
}

bool is_same_outcome(const Outcome& first, const Outcome& second) {
  if (kind_on_wire(first) != kind_on_wire(second)) return false;
  return is_accepted(first) ||
         (first.reason == second.reason && std::string_view(first.state) == second.state &&
          first.retry_after == second.retry_after && first.words == second.words && first.detail == second.detail);
}

}  // namespace

void write_outcome(const Outcome& outcome, VarintWriter& out) {
  out.number(
      static_cast<std::uint64_t>(std::ranges::find(kWireOutcomes, kind_on_wire(outcome)) - kWireOutcomes.begin()));
  if (is_accepted(outcome)) return;
  const std::size_t longest = out.bytes().size() < kMostReceiptText ? kLongestOutcomeText : 0;
  if (outcome.kind == OutcomeKind::rejected) {
    out.number(static_cast<std::uint64_t>(outcome.reason));
    out.text(std::string_view(outcome.words).substr(0, longest));
    return;
  }
  out.text(std::string_view(outcome.state).substr(0, kLongestCode));
  const auto wait = std::chrono::ceil<std::chrono::milliseconds>(outcome.retry_after.value_or(Nanoseconds(0)));
  out.number(static_cast<std::uint64_t>(std::clamp<std::int64_t>(wait.count(), 0, kLongestRetryMilliseconds)));
  out.text(std::string_view(outcome.detail).substr(0, longest));
}

Outcome read_outcome(VarintReader& in) {
  Outcome outcome;
  outcome.kind = kWireOutcomes.at(in.size(kWireOutcomes.size() - 1));
  if (is_accepted(outcome)) return outcome;
  if (outcome.kind == OutcomeKind::rejected) {
    const auto reason = static_cast<Reason>(in.number(UINT16_MAX));
    const bool known = reason_from_text(reason_text(reason)) == reason && reason != Reason::none;
    return rejected(known ? reason : Reason::rejected, std::string(in.text(kLongestOutcomeText)));
  }
  outcome.state = known_code(in.text(kLongestCode));
  if (const auto wait = static_cast<std::int64_t>(in.number(kLongestRetryMilliseconds)); wait > 0)
    outcome.retry_after = std::chrono::milliseconds(wait);
  outcome.detail = in.text(kLongestOutcomeText);
  std::ranges::replace_if(outcome.detail, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  return outcome;
}

Bytes encode_receipt(const Receipt& receipt) {
  VarintWriter out;
  out.raw(receipt.bundle);
  out.number(receipt.refusal ? static_cast<std::uint64_t>(*receipt.refusal) : 0);
  const std::vector<Outcome>& outcomes = receipt.outcomes;
  for (std::size_t first = 0, end = 0; first < outcomes.size(); first = end) {
    while (end < outcomes.size() && is_same_outcome(outcomes[first], outcomes[end])) ++end;
    out.number(end - first);
    write_outcome(outcomes[first], out);
  }
  return out.bytes();
}

OrRefusal<Receipt> decode_receipt(ByteView body) {
  VarintReader in(body);
  Receipt receipt;
  std::ranges::copy(in.raw(receipt.bundle.size()), receipt.bundle.begin());
  if (const std::uint64_t number = in.number(); number != 0) {
    receipt.refusal = refusal_from_number(number);
    if (!receipt.refusal || !in.done()) in.fail();
  }
  while (in.good() && !in.done()) {
    const std::size_t count = in.size(kMaxBundleRecords - receipt.outcomes.size());
    if (count == 0) in.fail();
    receipt.outcomes.insert(receipt.outcomes.end(), count, read_outcome(in));
  }
  if (!in.good()) return Refusal::receipt_malformed;
  return receipt;
}

Bytes seal_receipt(const Channel& channel, const Receipt& receipt) {
  return seal_message(MessageKind::receipt, channel, encode_receipt(receipt));
}

OrRefusal<Receipt> open_receipt(const Channel& channel, ByteView message) {
  const auto body = open_message(MessageKind::receipt, channel, message);
  const auto* refusal = std::get_if<Refusal>(&body);
  if (refusal == nullptr) return decode_receipt(std::get<Bytes>(body));
  return as_reply_refusal(*refusal);
}

Refusal as_reply_refusal(Refusal refusal) {
  if (refusal == Refusal::gateway_key_unknown || refusal == Refusal::device_unknown) return Refusal::receipt_foreign;
  return refusal == Refusal::bundle_version ? Refusal::receipt_malformed : Refusal::receipt_forged;
}

OrRefusal<std::vector<Outcome>> outcomes_of_reply(const Channel& channel, ByteView reply, const ShortDigest& bundle,
                                                  std::size_t records) {
  if (const auto refusal = read_clear_refusal(reply)) return *refusal;
  auto opened = open_receipt(channel, reply);
  if (const auto* refusal = std::get_if<Refusal>(&opened)) return *refusal;
  auto& receipt = std::get<Receipt>(opened);
  if (receipt.bundle != bundle) return Refusal::receipt_stale;
  if (receipt.refusal) return *receipt.refusal;
  if (receipt.outcomes.size() != records) return Refusal::receipt_malformed;
  return std::move(receipt.outcomes);
}

}  // namespace holdfast
