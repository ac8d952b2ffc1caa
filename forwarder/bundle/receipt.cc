#include "forwarder/bundle/receipt.h"

#include <algorithm>
#include <array>

#include "crypto/text.h"
#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/hub_mark.h"
#include "forwarder/returned_record.h"
#include "spool/base/ascii.h"
#include "spool/columns/varint.h"

namespace holdfast {
namespace {

// By their numbers on the wire.
constexpr std::array kWireOutcomes{OutcomeKind::delivered, OutcomeKind::duplicate,   OutcomeKind::retry,
                                   OutcomeKind::hold_lane, OutcomeKind::hold_target, OutcomeKind::rejected};
constexpr std::size_t kLongestCode = 64, kLongestOutcomeText = 1024, kMostReceiptText = std::size_t{64} << 10;
constexpr std::int64_t kLongestRetryMilliseconds = std::int64_t{1} << 32;
constexpr std::size_t kLongestResponse = 160;
constexpr std::size_t kMostHubFaults = 16;  // a run repeats them for each of its records
// In place of Reason::rejected, with Outcome::judges_record. Released devices take an unknown reason as `rejected`.
constexpr std::uint16_t kJudgedRejection = 45;
// Outcome::forbids_repeat is written as `partly_stored` with this before the text, because released devices know no
// other rejection that is final at once. It must not be reworded.
constexpr std::string_view kNothingStoredMark = "nothing was stored; ";

// Released devices read a receipt strictly, so these facts are parts of the detail. They must not be reworded.
constexpr std::string_view kPartlyMark = "at the gateway, partly delivered; waiting for ";
constexpr std::string_view kTargetMark = "at the gateway's target ";
constexpr std::string_view kNoDetailMark = "at the gateway";  // a released device then adds the code's text
constexpr std::string_view kFaultsMark = " [failing ";
constexpr std::string_view kReturnedMark = "an earlier record of its subject has failed";

bool is_gateways_own(std::string_view code) {
  return std::ranges::any_of(bundle_codes(), [code](const Code& own) { return code == own.code; });
}

std::string detail_on_wire(const Outcome& outcome) {
  std::string names, faults;
  for (const HubFault& fault : outcome.hub_faults) {
    std::string entry = fault.target + ' ' + fault.code;
    if (!fault.response.empty()) entry += ' ' + fault.response.text().substr(0, kLongestResponse);
    std::ranges::replace(entry, ';', ',');
    if (faults.size() + entry.size() > kLongestOutcomeText / 2) break;
    names.append(names.empty() ? "" : ", ").append(fault.target);
    faults.append(faults.empty() ? kFaultsMark : "; ").append(entry);
  }
  std::string text = was_returned(outcome) ? std::string(kReturnedMark) : outcome.detail;
  if (outcome.partly_delivered) {
    text = std::string(kPartlyMark) + names + ':';
  } else if (outcome.scope == FailureScope::hub_target) {
    text = std::string(kTargetMark) + names + (text.empty() ? "" : ": " + text);
  }
  if (faults.empty() || is_gateways_own(outcome.state)) return text;
  return (text.empty() ? std::string(kNoDetailMark) : text).substr(0, kLongestOutcomeText - faults.size() - 1) +
         faults + ']';
}

// The inverse of TargetResponse::text().
TargetResponse read_response(std::string_view wire) {
  std::string_view rest = wire;
  const bool is_http = take_until(rest, " ") == "HTTP";
  const auto status = parse_decimal<std::uint16_t>(take_until(rest, " "));
  return is_http && status ? TargetResponse{*status, std::string(rest)} : TargetResponse{.error = std::string(wire)};
}

void read_detail(std::string_view wire, Outcome& outcome) {
  outcome.relayed = !is_gateways_own(outcome.state);
  if (const std::size_t at = wire.rfind(kFaultsMark); at != std::string_view::npos && wire.ends_with(']')) {
    std::string_view faults = wire.substr(0, wire.size() - 1).substr(at + kFaultsMark.size());
    wire = wire.substr(0, at);
    while (!faults.empty() && outcome.hub_faults.size() < kMostHubFaults) {
      std::string_view entry = take_until(faults, "; ");
      const std::string_view target = take_until(entry, " "), code = take_until(entry, " ");
      outcome.hub_faults.push_back({std::string(target), known_code(code), read_response(entry)});
    }
  }
  outcome.partly_delivered = wire.starts_with(kPartlyMark);
  if (wire.starts_with(kTargetMark)) outcome.scope = FailureScope::hub_target;
  if (outcome.partly_delivered || outcome.scope == FailureScope::hub_target) {
    wire.remove_prefix((outcome.partly_delivered ? kPartlyMark : kTargetMark).size());
    // Without a list of faults, the code is about any of the named targets.
    std::string any;
    for (std::string_view names = take_until(wire, ":"); !names.empty();)
      any.append(any.empty() ? "" : " or ").append(take_until(names, ", "));
    if (outcome.hub_faults.empty()) outcome.hub_faults.push_back({any, outcome.state});
    if (wire.starts_with(' ')) wire.remove_prefix(1);
  }
  outcome.harmless = outcome.kind == OutcomeKind::retry && wire == kReturnedMark;
  if (wire != kNoDetailMark) outcome.detail = wire;
}

// The format has no flag for a harmless duplicate, and the device would report it as a possible loss.
OutcomeKind kind_on_wire(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::duplicate && outcome.harmless ? OutcomeKind::delivered : outcome.kind;
}

bool is_same_outcome(const Outcome& first, const Outcome& second) {
  if (kind_on_wire(first) != kind_on_wire(second)) return false;
  return is_accepted(first) ||
         (first.reason == second.reason && first.judges_record == second.judges_record &&
          first.forbids_repeat == second.forbids_repeat && std::string_view(first.state) == second.state &&
          first.retry_after == second.retry_after &&
          (first.kind != OutcomeKind::rejected || first.words == second.words) && first.detail == second.detail &&
          first.scope == second.scope && first.partly_delivered == second.partly_delivered &&
          first.hub_faults == second.hub_faults && was_returned(first) == was_returned(second));
}

}  // namespace

void write_outcome(const Outcome& outcome, VarintWriter& out) {
  out.number(
      static_cast<std::uint64_t>(std::ranges::find(kWireOutcomes, kind_on_wire(outcome)) - kWireOutcomes.begin()));
  if (is_accepted(outcome)) return;
  const std::size_t longest = out.bytes().size() < kMostReceiptText ? kLongestOutcomeText : 0;
  if (outcome.forbids_repeat) {
    out.number(static_cast<std::uint64_t>(Reason::partly_stored));
    out.text((std::string(kNothingStoredMark) + outcome.words).substr(0, std::max(longest, kNothingStoredMark.size())));
    return;
  }
  if (outcome.kind == OutcomeKind::rejected) {
    const bool is_judged = outcome.judges_record && outcome.reason == Reason::rejected;
    out.number(is_judged ? kJudgedRejection : static_cast<std::uint64_t>(outcome.reason));
    out.text(std::string_view(outcome.words).substr(0, longest));
    return;
  }
  out.text(std::string_view(outcome.state).substr(0, kLongestCode));
  const auto wait = std::chrono::ceil<std::chrono::milliseconds>(outcome.retry_after.value_or(Nanoseconds(0)));
  out.number(static_cast<std::uint64_t>(std::clamp<std::int64_t>(wait.count(), 0, kLongestRetryMilliseconds)));
  out.text(detail_on_wire(outcome).substr(0, longest));
}

Outcome read_outcome(VarintReader& in) {
  Outcome outcome;
  outcome.kind = kWireOutcomes.at(in.size(kWireOutcomes.size() - 1));
  if (is_accepted(outcome)) return outcome;
  if (outcome.kind == OutcomeKind::rejected) {
    const auto reason = static_cast<Reason>(in.number(UINT16_MAX));
    const bool known = reason_from_text(reason_text(reason)) == reason && reason != Reason::none;
    outcome = rejected(known ? reason : Reason::rejected, std::string(in.text(kLongestOutcomeText)));
    outcome.judges_record = static_cast<std::uint16_t>(reason) == kJudgedRejection;
    if (reason == Reason::partly_stored && outcome.words.starts_with(kNothingStoredMark)) {
      outcome = rejected(Reason::rejected, outcome.words.substr(kNothingStoredMark.size()));
      outcome.forbids_repeat = true;
    }
    return outcome;
  }
  outcome.state = known_code(in.text(kLongestCode));
  if (const auto wait = static_cast<std::int64_t>(in.number(kLongestRetryMilliseconds)); wait > 0)
    outcome.retry_after = std::chrono::milliseconds(wait);
  std::string wire(in.text(kLongestOutcomeText));
  std::ranges::replace_if(wire, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  read_detail(wire, outcome);
  return outcome;
}

void write_hub_mark(std::span<const Outcome> outcomes, VarintWriter& out) {
  std::optional<HubMark> latest;
  std::uint64_t repeats = 0;
  for (const Outcome& outcome : outcomes) {
    if (outcome.mark && (!latest || outcome.mark->position > latest->position)) latest = outcome.mark;
    repeats += outcome.is_repeat_at_hub ? 1U : 0U;
  }
  if (!latest) return;
  out.number(0);
  write_mark(*latest, out);
  if (repeats > 0) out.number(repeats);
}

void read_hub_mark(VarintReader& in, std::span<Outcome> outcomes) {
  const HubMark mark = read_mark(in);
  std::size_t repeats = in.done() ? 0 : in.size(outcomes.size());
  if (!in.done()) in.fail();
  for (Outcome& outcome : outcomes) {
    if (!is_accepted(outcome)) continue;
    outcome.mark = mark;
    outcome.is_repeat_at_hub = repeats > 0;
    if (repeats > 0) --repeats;
  }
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
  write_hub_mark(outcomes, out);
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
    if (count == 0) {
      read_hub_mark(in, receipt.outcomes);
    } else {
      receipt.outcomes.insert(receipt.outcomes.end(), count, read_outcome(in));
    }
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

OrRefusal<std::vector<Outcome>> outcomes_of_receipt(Receipt receipt, std::size_t records) {
  if (receipt.refusal) return *receipt.refusal;
  if (receipt.outcomes.size() != records) return Refusal::receipt_malformed;
  return std::move(receipt.outcomes);
}

OrRefusal<std::vector<Outcome>> outcomes_of_reply(const Channel& channel, ByteView reply, const ShortDigest& bundle,
                                                  std::size_t records) {
  if (const auto refusal = read_clear_refusal(reply)) return *refusal;
  auto opened = open_receipt(channel, reply);
  if (const auto* refusal = std::get_if<Refusal>(&opened)) return *refusal;
  auto& receipt = std::get<Receipt>(opened);
  if (receipt.bundle != bundle) return Refusal::receipt_stale;
  return outcomes_of_receipt(std::move(receipt), records);
}

}  // namespace holdfast
