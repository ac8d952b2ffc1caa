#include "forwarder/bundle/health_report.h"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>
#include <vector>

#include "forwarder/bundle/refill_fields.h"
#include "forwarder/hub_mark.h"
#include "spool/columns/varint.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostHolds = 8, kMostReasons = 8, kLongestHealthText = 40;
constexpr std::uint64_t kLongestSeconds = std::uint64_t{1} << 32;  // fits into nanoseconds

// An optional number is stored plus one, and as 0 if it is absent.
std::uint64_t optional_number(std::optional<std::uint64_t> value) {
  return value ? std::min(*value, UINT64_MAX - 1) + 1 : 0;
}

std::uint64_t optional_seconds(std::optional<std::chrono::seconds> time) {
  return time ? static_cast<std::uint64_t>(std::clamp<std::int64_t>(time->count(), 0, kLongestSeconds - 1)) + 1 : 0;
}

std::optional<std::uint64_t> read_optional_number(VarintReader& in) {
  const std::uint64_t value = in.number();
  return value == 0 ? std::nullopt : std::optional(value - 1);
}

std::optional<std::chrono::seconds> read_optional_seconds(VarintReader& in) {
  const auto value = static_cast<std::int64_t>(in.number(kLongestSeconds));
  return value == 0 ? std::nullopt : std::optional(std::chrono::seconds(value - 1));
}

std::string read_health_text(VarintReader& in) {
  std::string text(in.text(kLongestHealthText));
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

void write_stamp(VarintWriter& out, const std::optional<ReportStamp>& stamp) {
  out.number(stamp ? 1 : 0);
  if (!stamp) return;
  for (const std::uint64_t number : {std::uint64_t{stamp->spool}, stamp->run, stamp->monotonic_ms, stamp->next_sequence,
                                     optional_seconds(stamp->wall)})
    out.number(number);
}

std::optional<ReportStamp> read_stamp(VarintReader& in) {
  if (in.number(1) == 0) return std::nullopt;
  const ReportStamp stamp{static_cast<std::uint32_t>(in.number(UINT32_MAX)), in.number(), in.number(), in.number(),
                          read_optional_seconds(in)};
  return in.good() ? std::optional(stamp) : std::nullopt;
}

void write_reasons(VarintWriter& out, const std::map<Reason, std::uint64_t>& reasons) {
  using Count = std::pair<Reason, std::uint64_t>;
  std::vector<Count> counts(reasons.begin(), reasons.end());
  std::ranges::stable_sort(counts, std::greater(), &Count::second);
  counts.resize(std::min(counts.size(), kMostReasons));
  out.number(counts.size());
  for (const auto& [reason, count] : counts) {
    out.number(static_cast<std::uint64_t>(reason));
    out.number(count);
  }
}

std::map<Reason, std::uint64_t> read_reasons(VarintReader& in) {
  std::map<Reason, std::uint64_t> reasons;
  for (std::size_t left = in.size(kMostReasons); left > 0; --left) {
    const auto reason = static_cast<Reason>(in.number(UINT16_MAX));
    reasons[reason] = in.number();
  }
  if (!in.good()) reasons.clear();
  return reasons;
}

constexpr unsigned kKnowsTime = 1, kKnowsOldestAge = 2, kIsPartial = 4, kMarksShift = 3, kMarksMask = 3,
                   kDigestShift = 5;

void write_totals(VarintWriter& out, const SpoolTotals& totals) {
  const std::size_t marks = std::min(totals.marks.size(), SpoolTotals::kMostMarks);
  const unsigned flags = (totals.knows_time ? kKnowsTime : 0) | (totals.knows_oldest_age ? kKnowsOldestAge : 0) |
                         (totals.is_partial ? kIsPartial : 0);
  write_fixed(out,
              static_cast<std::uint16_t>(flags | marks << kMarksShift | unsigned{totals.loss_digest} << kDigestShift));
  write_fixed(out, totals.spool);
  write_fixed(out, totals.epoch);
  write_fixed(out, static_cast<std::uint32_t>(std::clamp<std::int64_t>(totals.made_at.count(), 0, UINT32_MAX)));
  out.number(totals.gone);
  out.number(totals.taken);
  for (std::size_t i = 0; i < marks; ++i) write_mark(totals.marks[i], out);
}

std::optional<SpoolTotals> read_totals(VarintReader& in) {
  const unsigned flags = read_fixed<std::uint16_t>(in);
  SpoolTotals totals{.spool = read_fixed<std::uint32_t>(in),
                     .epoch = read_fixed<std::uint8_t>(in),
                     .loss_digest = static_cast<std::uint16_t>(flags >> kDigestShift),
                     .knows_time = (flags & kKnowsTime) != 0,
                     .knows_oldest_age = (flags & kKnowsOldestAge) != 0,
                     .is_partial = (flags & kIsPartial) != 0};
  totals.made_at = std::chrono::seconds(read_fixed<std::uint32_t>(in));
  totals.gone = in.number(kLargestTotal);
  totals.taken = in.number(kLargestTotal);
  const std::uint64_t marks = flags >> kMarksShift & kMarksMask;
  if (marks > SpoolTotals::kMostMarks) return std::nullopt;
  while (totals.marks.size() < marks) totals.marks.push_back(read_mark(in));
  return in.good() ? std::optional(std::move(totals)) : std::nullopt;
}

void write_downlink_request(VarintWriter& out, const DownlinkRequest& request) {
  out.number(std::min(request.bytes, kMostRequestedBytes));
  for (const auto* digests : {&request.receipt.received, &request.receipt.refused}) {
    out.number(digests->size());
    for (const MessageDigest& digest : *digests) out.raw(digest);
  }
}

std::optional<DownlinkRequest> read_downlink_request(VarintReader& in) {
  DownlinkRequest request{in.size(kMostRequestedBytes)};
  for (auto* digests : {&request.receipt.received, &request.receipt.refused}) {
    digests->resize(in.size(kMostMessagesInReply - request.receipt.received.size()));
    for (MessageDigest& digest : *digests) std::ranges::copy(in.raw(digest.size()), digest.begin());
  }
  return in.good() ? std::optional(std::move(request)) : std::nullopt;
}

// Stands in for the request of a device that takes no messages. No release accepts it as a request.
constexpr std::array<std::uint8_t, 2> kNoDownlinkRequest{0, 127};

bool skip_absent_request(VarintReader& in) {
  VarintReader ahead = in;
  if (!std::ranges::equal(ahead.raw(kNoDownlinkRequest.size()), kNoDownlinkRequest)) return false;
  in = ahead;
  return true;
}

Bytes encode_confirmed(const ConfirmedCount& count) {
  VarintWriter out;
  write_fixed(out, count.series);
  out.number(count.records);
  out.number(count.records - std::min(count.durable, count.records));
  for (std::size_t i = 0; i < std::min(count.checkpoints.size(), ConfirmedCount::kMostCheckpoints); ++i)
    write_mark(count.checkpoints[i], out);
  return out.bytes();
}

std::optional<ConfirmedCount> decode_confirmed(ByteView bytes) {
  VarintReader in(bytes);
  ConfirmedCount count{read_fixed<std::uint16_t>(in), in.number(kLargestTotal)};
  count.durable = count.records - in.number(count.records);
  while (in.good() && !in.done() && count.checkpoints.size() < ConfirmedCount::kMostCheckpoints)
    count.checkpoints.push_back(read_mark(in));
  return in.good() ? std::optional(std::move(count)) : std::nullopt;
}

}  // namespace

Bytes encode_health(const DeviceHealth& health, const DownlinkRequest& request) {
  VarintWriter out;
  out.text(std::string_view(health.version).substr(0, kLongestHealthText));
  for (const std::uint64_t number :
       {health.backlog_records, health.backlog_bytes, optional_seconds(health.oldest_age), health.quarantined,
        health.disk_bytes, health.disk_free_bytes, optional_number(health.budget_bytes),
        optional_number(health.budget_left), optional_seconds(health.next_contact_in)})
    out.number(number);
  const std::size_t holds = std::min(health.holds.size(), kMostHolds);
  out.number(holds);
  for (std::size_t i = 0; i < holds; ++i) out.text(std::string_view(health.holds[i]).substr(0, kLongestHealthText));
  const bool has_more = health.stamp || !health.quarantine_reasons.empty() || health.asks_time || health.totals;
  if (health.waiting || has_more) out.number(health.waiting ? 1 : 0);
  if (has_more) {
    write_stamp(out, health.stamp);
    write_reasons(out, health.quarantine_reasons);
  }
  if (health.asks_time || health.totals) out.number(health.asks_time ? 1 : 0);
  if (!health.totals) return out.bytes();
  write_totals(out, *health.totals);
  if (health.takes_messages) write_downlink_request(out, request);
  const std::optional<ConfirmedCount>& confirmed = health.totals->confirmed;
  const bool has_progress = health.takes_messages && (request.receipt.progress || health.refill);
  if (!confirmed && !has_progress && !health.refill) return out.bytes();
  if (!health.takes_messages) out.raw(kNoDownlinkRequest);
  out.text(as_text(confirmed ? encode_confirmed(*confirmed) : Bytes()));
  if (has_progress) write_message_progress(out, request.receipt.progress.value_or(MessageProgress()));
  if (health.refill) out.text(as_text(encode_refill_report(*health.refill)));
  return out.bytes();
}

std::optional<DeviceHealth> decode_health(ByteView bytes, DownlinkRequest* request) {
  VarintReader in(bytes);
  DeviceHealth health;
  health.version = read_health_text(in);
  health.backlog_records = in.number();
  health.backlog_bytes = in.number();
  health.oldest_age = read_optional_seconds(in);
  health.quarantined = in.number();
  health.disk_bytes = in.number();
  health.disk_free_bytes = in.number();
  health.budget_bytes = read_optional_number(in);
  health.budget_left = read_optional_number(in);
  health.next_contact_in = read_optional_seconds(in);
  for (std::size_t left = in.size(kMostHolds); left > 0; --left) health.holds.push_back(read_health_text(in));
  if (!in.good()) return std::nullopt;
  health.waiting = in.number() == 1;  // 0 if the field is absent
  health.stamp = read_stamp(in);
  health.quarantine_reasons = read_reasons(in);
  health.asks_time = in.number() == 1;
  health.totals = read_totals(in);
  auto downlink = health.totals && !skip_absent_request(in) ? read_downlink_request(in) : std::nullopt;
  if (health.totals) health.totals->confirmed = decode_confirmed(as_bytes(in.text()));
  health.takes_messages = downlink.has_value();
  if (downlink) downlink->receipt.progress = read_message_progress(in);
  if (health.totals) health.refill = decode_refill_report(as_bytes(in.text()));
  if (downlink && request != nullptr) *request = *std::move(downlink);
  return health;
}

}  // namespace holdfast
