#include "forwarder/delivery/clock/clock_state.h"

#include <algorithm>

#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kClockMagic = "HFT1";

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

void write_boot(const BootTimes& boot, ByteWriter& out) {
  out.u32(boot.first_run);
  out.u32(boot.last_run);
  write_count_of(boot.fixes, out);
  for (const ClockFix& fix : boot.fixes) {
    write_clock_value(fix.after, out);
    write_clock_value(fix.booted_at, out);
  }
  write_count_of(boot.uncorrected, out);
  for (const auto& [target, records] : boot.uncorrected) {
    out.u32(static_cast<std::uint32_t>(target));
    records.write(out);
  }
}

std::optional<BootTimes> read_boot(ByteReader& in) {
  BootTimes boot{in.u32(), in.u32()};
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    boot.fixes.push_back({read_clock_value(in), read_clock_value(in)});
    if (!is_clock_value(boot.fixes.back().booted_at)) return std::nullopt;
  }
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    const TargetNumber target{in.u32()};
    boot.uncorrected[target] = RangeSet::read(in);
  }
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
  const auto body = decode_state_frame(kClockMagic, copy);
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
    auto boot = read_boot(in);
    if (!boot || boot->first_run <= last_run) return std::nullopt;
    state.boots.push_back(*std::move(boot));
  }
  return state;
}

}  // namespace holdfast
