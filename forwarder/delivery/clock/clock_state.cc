#include "forwarder/delivery/clock/clock_state.h"

#include <algorithm>

#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kClockMagic = "HFT2", kFirstClockMagic = "HFT1";
// The flags of a boot.
constexpr unsigned kFirstFixIsWhole = 1, kHasUnsetClock = 2, kHasEstimates = 4, kAllBootFlags = 7;

void write_clock_value(Nanoseconds time, ByteWriter& out) {
  out.u64(static_cast<std::uint64_t>(time.count()));
}

Nanoseconds read_clock_value(ByteReader& in) {
  return Nanoseconds(static_cast<std::int64_t>(in.u64()));
}

bool is_clock_value(Nanoseconds time) {
  return time >= Nanoseconds(0) && time < kLatestClockValue;
}

void write_count_of(const auto& list, ByteWriter& out) {
  out.u32(static_cast<std::uint32_t>(list.size()));
}

void write_record_lists(const RecordsByTarget& lists, ByteWriter& out) {
  write_count_of(lists, out);
  for (const auto& [target, records] : lists) {
    out.u32(static_cast<std::uint32_t>(target));
    records.write(out);
  }
}

void read_record_lists(ByteReader& in, RecordsByTarget& lists) {
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    const TargetNumber target{in.u32()};
    lists[target] = RangeSet::read(in);
  }
}

void write_boot(const BootTimes& boot, ByteWriter& out) {
  const bool first_is_whole = !boot.fixes.empty() && boot.fixes.front().after == ClockFix::kWholeBoot;
  out.u32(boot.first_run);
  out.u32(boot.last_run);
  out.u8(static_cast<std::uint8_t>((first_is_whole ? kFirstFixIsWhole : 0) | (boot.unset ? kHasUnsetClock : 0) |
                                   (boot.estimates.empty() ? 0 : kHasEstimates)));
  out.u16(static_cast<std::uint16_t>(boot.fixes.size()));
  for (const ClockFix& fix : boot.fixes) {
    if (!first_is_whole || &fix != &boot.fixes.front()) write_clock_value(fix.after, out);
    write_clock_value(fix.booted_at, out);
  }
  write_record_lists(boot.uncorrected, out);
  if (boot.unset) {
    out.u32(static_cast<std::uint32_t>(boot.unset->offset_s));
    out.u32(boot.unset->until_s);
  }
  if (boot.estimates.empty()) return;
  write_count_of(boot.estimates, out);
  for (const ClockEstimate& estimate : boot.estimates) {
    for (const Nanoseconds time : {estimate.after, estimate.booted_at, estimate.clock_offset})
      write_clock_value(time, out);
  }
  write_record_lists(boot.unestimated, out);
}

bool read_estimates(ByteReader& in, BootTimes& boot) {
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    const ClockEstimate estimate{read_clock_value(in), read_clock_value(in), read_clock_value(in)};
    if (!is_clock_value(estimate.booted_at)) return false;
    if (estimate.clock_offset <= -kLatestClockValue || estimate.clock_offset >= kLatestClockValue) return false;
    boot.estimates.push_back(estimate);
  }
  read_record_lists(in, boot.unestimated);
  return !boot.estimates.empty() && std::ranges::is_sorted(boot.estimates, {}, &ClockEstimate::after);
}

std::optional<BootTimes> read_boot(ByteReader& in, bool has_flags) {
  BootTimes boot{in.u32(), in.u32()};
  const unsigned flags = has_flags ? in.u8() : 0U;
  for (std::uint32_t left = has_flags ? in.u16() : in.u32(); left > 0 && in.good(); --left) {
    const bool is_whole = boot.fixes.empty() && (flags & kFirstFixIsWhole) != 0;
    boot.fixes.push_back({is_whole ? ClockFix::kWholeBoot : read_clock_value(in), read_clock_value(in)});
    if (!is_clock_value(boot.fixes.back().booted_at)) return std::nullopt;
  }
  read_record_lists(in, boot.uncorrected);
  if ((flags & kHasUnsetClock) != 0) boot.unset = UnsetClock{static_cast<std::int32_t>(in.u32()), in.u32()};
  if (flags > kAllBootFlags || ((flags & kHasEstimates) != 0 && !read_estimates(in, boot))) return std::nullopt;
  if (!in.good() || boot.first_run > boot.last_run || !std::ranges::is_sorted(boot.fixes, {}, &ClockFix::after))
    return std::nullopt;
  return boot;
}

}  // namespace

std::optional<Nanoseconds> BootTimes::true_time(Nanoseconds boot_clock) const {
  const auto later = std::ranges::lower_bound(fixes, boot_clock, {}, &ClockFix::after);
  if (later == fixes.begin() || !is_clock_value(boot_clock)) return std::nullopt;
  return std::prev(later)->booted_at + boot_clock;
}

const ClockEstimate* BootTimes::estimate_at(Nanoseconds boot_clock) const {
  const auto later = std::ranges::lower_bound(estimates, boot_clock, {}, &ClockEstimate::after);
  return later == estimates.begin() || !is_clock_value(boot_clock) ? nullptr : &*std::prev(later);
}

Bytes encode_clock_state(const ClockState& state) {
  Bytes body;
  ByteWriter out(body);
  out.u64(state.spool);
  out.prefixed(as_bytes(state.boot_id));
  write_clock_value(state.saved_at, out);
  out.u8(state.clock_was_set ? 1 : 0);
  write_count_of(state.waiting_since, out);
  for (const auto& [target, since] : state.waiting_since) {
    out.u32(static_cast<std::uint32_t>(target));
    write_clock_value(since, out);
  }
  for (const BootTimes& boot : state.boots) write_boot(boot, out);
  return encode_state_frame(kClockMagic, body);
}

std::optional<ClockState> decode_clock_state(ByteView copy) {
  const bool has_flags = !as_text(copy).starts_with(kFirstClockMagic);
  const auto body = decode_state_frame(has_flags ? kClockMagic : kFirstClockMagic, copy);
  if (!body) return std::nullopt;

  ByteReader in(*body);
  ClockState state;
  state.spool = in.u64();
  state.boot_id = as_text(in.prefixed());
  state.saved_at = read_clock_value(in);
  state.clock_was_set = in.u8() != 0;
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    const TargetNumber target{in.u32()};
    state.waiting_since[target] = read_clock_value(in);
    if (!is_clock_value(state.waiting_since[target])) return std::nullopt;
  }
  for (std::uint32_t last_run = 0; state.boots.empty() || !in.done(); last_run = state.boots.back().last_run) {
    auto boot = read_boot(in, has_flags);
    if (!boot || boot->first_run <= last_run) return std::nullopt;
    state.boots.push_back(*std::move(boot));
  }
  return state;
}

}  // namespace holdfast
