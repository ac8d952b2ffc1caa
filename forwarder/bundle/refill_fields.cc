#include "forwarder/bundle/refill_fields.h"

#include <algorithm>

#include "forwarder/hub_mark.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kKnowsDeliveryTimes = 1, kOnlyTooEarly = 2;  // of a report
constexpr std::uint64_t kOrderByDelivery = 1;

}  // namespace

Bytes encode_refill_report(const RefillReport& report) {
  VarintWriter out;
  const auto& since = report.kept_since;
  out.number(since ? static_cast<std::uint64_t>(std::clamp<std::int64_t>(since->count(), 0, UINT32_MAX - 1)) + 1 : 0);
  out.number(report.id);
  if (report.id != 0) {
    out.number(static_cast<std::uint64_t>(report.state));
    out.number(report.sent);
    out.number(report.total ? *report.total + 1 : 0);
  }
  out.number((report.knows_delivery_times ? kKnowsDeliveryTimes : 0) | (report.is_only_too_early ? kOnlyTooEarly : 0));
  return out.bytes();
}

std::optional<RefillReport> decode_refill_report(ByteView bytes) {
  VarintReader in(bytes);
  RefillReport report;
  if (const std::uint64_t since = in.number(UINT32_MAX); since > 0) report.kept_since = std::chrono::seconds(since - 1);
  report.id = in.number();
  if (report.id != 0) {
    report.state = static_cast<RefillState>(in.number(static_cast<std::uint64_t>(RefillState::cancelled)));
    report.sent = in.number(kLargestTotal);
    if (const std::uint64_t total = in.number(kLargestTotal); total > 0) report.total = total - 1;
  }
  const std::uint64_t flags = in.done() ? 0 : in.number();
  report.knows_delivery_times = (flags & kKnowsDeliveryTimes) != 0;
  report.is_only_too_early = (flags & kOnlyTooEarly) != 0;
  return in.good() ? std::optional(report) : std::nullopt;
}

Bytes encode_refill_answer(const RefillAnswer& answer) {
  VarintWriter out;
  out.number(answer.order ? answer.order->id : 0);
  if (!answer.order) return out.bytes();
  for (const Nanoseconds time : {answer.order->since, answer.order->until})
    out.number(static_cast<std::uint64_t>(std::max(time, Nanoseconds(0)).count()));
  if (answer.order->by_delivery) out.number(kOrderByDelivery);
  return out.bytes();
}

std::optional<RefillAnswer> decode_refill_answer(ByteView bytes) {
  constexpr std::uint64_t kLatestTime = INT64_MAX / 2;  // so that sums cannot overflow
  VarintReader in(bytes);
  RefillAnswer answer;
  if (const std::uint64_t id = in.number(); id != 0) {
    answer.order = RefillOrder{id, Nanoseconds(in.number(kLatestTime)), Nanoseconds(in.number(kLatestTime))};
    if (answer.order->since > answer.order->until) in.fail();
    answer.order->by_delivery = !in.done() && (in.number() & kOrderByDelivery) != 0;
  }
  return in.good() ? std::optional(answer) : std::nullopt;
}

void write_named_refill(std::uint64_t id, VarintWriter& out) {
  if (id != 0) write_fixed(out, id);
}

std::uint64_t read_named_refill(VarintReader& in) {
  if (in.done()) return 0;
  const auto id = read_fixed<std::uint64_t>(in);
  if (id == 0) in.fail();
  return id;
}

}  // namespace holdfast
