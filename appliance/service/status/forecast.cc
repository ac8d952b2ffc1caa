#include "appliance/service/status/forecast.h"

#include <algorithm>

#include "appliance/service/status/target_alerts.h"

namespace holdfast {
namespace {

using FractionalSeconds = std::chrono::duration<double>;

constexpr Nanoseconds kDrainPeriod = std::chrono::minutes(1);   // short, so that a new outage soon ends the estimate
constexpr Nanoseconds kFillPeriod = std::chrono::minutes(5);    // long enough for a device that reports once a minute
constexpr Nanoseconds kOthersPeriod = std::chrono::minutes(4);  // other programs write in bursts
constexpr double kSmallestFile = 4096;
constexpr std::size_t kFewestReadings = 3;  // one interval in each half
constexpr Nanoseconds kForecastHorizon = std::chrono::hours(24 * 3650);

// What a record takes in a file, on average and without compression.
double uncompressed_record_bytes(const SpoolStatus& spool) {
  constexpr double kPackedRecordOverhead = 256;  // a name, an index row and a share of the pack's last block
  double bytes = 0, records = 0;
  for (const TargetStatus& target : spool.targets) {
    bytes += static_cast<double>(target.waiting_bytes);
    records += static_cast<double>(target.waiting_records);
  }
  const double frame = bytes / std::max(records, 1.0);
  return spool.packing ? frame + kPackedRecordOverhead : std::max(frame, kSmallestFile);
}

bool is_held_or_failing(const ForwarderStatus& target) {
  const WindowStatus& window = target.window;
  return target.state == ForwarderState::holding || target.state == ForwarderState::retrying ||
         target.state == ForwarderState::held_by_operator || window.standing != StandingKind::good ||
         window.lanes_held + window.stuck > 0 || target.link.record_exceeds_budget;
}

}  // namespace

Forecaster::Reading Forecaster::read(Nanoseconds now, const SpoolStatus& spool) const {
  const auto difference = [](auto from, auto minus) { return static_cast<double>(from) - static_cast<double>(minus); };
  Reading reading{now, spool.totals.taken};
  reading.values[kBacklog] = static_cast<double>(spool.in_custody);
  reading.values[kRecordsLeft] = difference(limits_.max_records, spool.in_custody);
  reading.values[kBytesLeft] = difference(limits_.max_bytes, spool.disk_bytes);
  reading.values[kDiskBytesLeft] = difference(spool.free_bytes, limits_.min_free_bytes);
  if (total_inodes_ != 0)
    reading.values[kInodesLeft] =
        difference(spool.free_inodes, limits_.min_free_inodes_percent / 100 * static_cast<double>(total_inodes_));
  const double average = uncompressed_record_bytes(spool);
  reading.record_bytes = average * static_cast<double>(spool.in_custody);
  reading.overhead_bytes = difference(spool.disk_bytes, spool.quarantine_bytes) - reading.record_bytes;
  if (spool.packing && spool.stored_record_bytes > 0)
    reading.saved_share = std::max(1 - static_cast<double>(spool.stored_record_bytes) / average, 0.0);
  std::uint64_t dropped = spool.totals.expired + spool.totals.discarded + spool.totals.lost;
  for (const TargetStatus& target : spool.targets) dropped += target.rejected;
  reading.dropped = static_cast<double>(dropped);
  return reading;
}

double Forecaster::fall_per_second(const Reading& from, const Reading& to, Quantity quantity, bool with_others) {
  const auto fall_of = [&](Quantity one) { return from.values[one] - to.values[one]; };
  // Only the growth is scaled, so that a change of the compression ratio does not look like growth.
  const double saved = (to.record_bytes - from.record_bytes) * to.saved_share;
  const double overhead = to.overhead_bytes - from.overhead_bytes + saved;
  const double own_bytes = fall_of(kBytesLeft) - overhead;
  double fall = fall_of(quantity);
  if (quantity == kBacklog) fall -= to.dropped - from.dropped;
  if (quantity == kBytesLeft) fall = own_bytes;
  if (quantity == kDiskBytesLeft) fall = with_others ? std::max(own_bytes, fall - overhead) : own_bytes;
  // A new file of the spool has at least one record and one block.
  if (quantity == kInodesLeft && !with_others)
    fall = std::min({fall, fall_of(kRecordsLeft), own_bytes / kSmallestFile});
  return fall / FractionalSeconds(to.at - from.at).count();
}

std::optional<Nanoseconds> Forecaster::time_to_zero(const History& history, Quantity quantity) {
  if (history.size() < kFewestReadings) return std::nullopt;
  const bool with_others = history.back().at - history.front().at >= kOthersPeriod;
  const Reading& middle = history[history.size() / 2];
  const double rate = std::min(fall_per_second(history.front(), middle, quantity, with_others),
                               fall_per_second(middle, history.back(), quantity, with_others));
  if (rate <= 0) return std::nullopt;
  const FractionalSeconds left(std::max(history.back().values[quantity], 0.0) / rate);
  if (left > kForecastHorizon) return std::nullopt;
  return std::chrono::round<Nanoseconds>(left);
}

Forecast Forecaster::note(Nanoseconds now, const SpoolStatus& spool) {
  const Reading reading = read(now, spool);
  // While the targets keep up, the backlog consists of the latest arrivals, and its ups and downs mean nothing.
  const bool keeping_up = rising_.empty() || spool.in_custody + rising_.back().taken <= reading.taken;
  const auto extend = [&](History& history, Nanoseconds period, double direction) {
    if (keeping_up || now <= history.back().at ||
        (reading.values[kBacklog] - history.front().values[kBacklog]) * direction <= 0)
      history.clear();
    history.push_back(reading);
    while (now - history.front().at > period) history.pop_front();
  };
  extend(falling_, kDrainPeriod, -1);
  extend(rising_, kFillPeriod, 1);

  Forecast forecast{time_to_zero(falling_, kBacklog), std::nullopt};
  if (forecast.drained_in || spool.pressure.paused()) rising_ = {reading};
  for (const Quantity quantity : {kRecordsLeft, kBytesLeft, kDiskBytesLeft, kInodesLeft}) {
    const auto time = time_to_zero(rising_, quantity);
    if (time && (!forecast.full_in || *time < *forecast.full_in)) forecast.full_in = time;
  }
  return forecast;
}

void withhold_drain_forecasts(ApplianceStatus& status, const std::set<std::string>& on_sticks) {
  for (const TargetView& view : status.targets) {
    const ForwarderStatus& target = view.status;
    const TargetStatus& queue = queue_of(status, target);
    if (queue.waiting_records == 0) continue;
    const bool is_stopped = view.hung || is_held_or_failing(target) || target.link.wait == LinkWait::stick;
    // An optional target's share of the backlog is bounded.
    if (is_stopped && !queue.optional) status.drained_in.reset();
    for (UplinkStatus& uplink : status.uplinks) {
      if (std::ranges::count(uplink.targets, target.target) == 0) continue;
      // Only a budget leaves records to a stick.
      const bool leaves_to_stick = uplink.budget && on_sticks.contains(target.target);
      if (is_stopped || leaves_to_stick) uplink.drained_in.reset();
      if (uplink.drained_in && target.link.wait == LinkWait::gathering && target.link.uplink == uplink.name)
        uplink.drained_in = std::max(uplink.drained_in, target.link.waits_for);
      if (leaves_to_stick && !queue.optional) status.drained_in.reset();
    }
  }
}

}  // namespace holdfast
