#include "forwarder/uplink/uplink_account.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

// Steps of 1 % would let twenty power cuts a day use up a month's budget in five days.
constexpr std::int64_t kUsualStep = std::int64_t{64} << 10, kMostSteps = 1000;
// One crash must not use up a small budget.
constexpr std::int64_t kSmallestStep = std::int64_t{2} << 10, kFewestSteps = 50;
// Running time is saved at intervals that grow with the run, so that short runs count too.
constexpr Nanoseconds kFirstSave = std::chrono::seconds(30), kSaveEvery = std::chrono::minutes(15);
// Requests for the time may borrow half of the next budget, so that the other half always carries records. Beyond that,
// as in a reboot loop, they are paced to a quarter of the budget for each period of uptime.
constexpr std::int64_t kTimeDebtDivisor = 2;
constexpr double kPacedTimeShare = 0.25;
// An interface also counts the traffic of other programs, which is no part of a request.
constexpr std::int64_t kMostEstimatesPerTimeRequest = 3;

}  // namespace

UplinkAccount::UplinkAccount(const UplinkConfig& config, const UplinkEnvironment& environment,
                             const UplinkOrigin& origin)
    : config_(config),
      environment_(environment),
      store_(environment.files, origin.former_name.empty() ? config.name : origin.former_name) {
  started_ = saved_at_ = record_.monotonic = environment_.clock.monotonic();
  record_.boot_id = environment_.network.boot_id();
  const auto counter = config_.interface.empty() ? std::nullopt : environment_.network.counter(config_.interface);
  if (counter) {
    record_.interface_index = counter->index;
    record_.interface_bytes = static_cast<std::int64_t>(counter->bytes);
  }
  const auto loaded = store_.load();
  const std::optional<UplinkRecord> saved = loaded ? *loaded : std::nullopt;
  if (saved) restore(*saved);
  if (!loaded && config_.budget)
    load_error_ = "its spending is unknown and counts from zero (" + loaded.error().text +
                  "). Set it with `holdfast uplink set-spent " + config_.name + " SIZE`";
  // If this fails, the next start finds the file under its former name again.
  if (!origin.former_name.empty()) (void)store_.rename(config_.name);
  record_.had_budget = record_.had_budget || config_.budget || record_.renewal.current;
  record_.interface = config_.interface;
  record_.position = origin.position;
  record_.removed = false;
  advance();
  const bool described = saved && saved->had_budget == record_.had_budget && saved->interface == record_.interface &&
                         saved->position == record_.position && !saved->removed;
  // A new file too, while the disk has space. Boots that are too short for a regular save must shorten the pause.
  if (!described || saved->time_pause > Nanoseconds(0)) (void)save();
}

void UplinkAccount::restore(UplinkRecord saved) {
  const bool same_boot =
      !record_.boot_id.empty() && saved.boot_id == record_.boot_id && saved.monotonic <= record_.monotonic;
  // The same counter tells exactly what was spent since the save. Otherwise all that was reserved may have been.
  const bool exact = same_boot && record_.interface_index != 0 && saved.interface_index == record_.interface_index &&
                     saved.interface_bytes <= record_.interface_bytes;
  if (!exact) {
    saved.total = std::max(saved.total, saved.reserved);
    saved.interface_index = record_.interface_index;
    saved.interface_bytes = record_.interface_bytes;
  }
  if (!same_boot) {
    // The time between the boot and this start counts, or a device that only runs `sync` would never end the pause.
    if (!record_.boot_id.empty()) saved.time_pause -= std::min(saved.time_pause, record_.monotonic);
    saved.boot_id = record_.boot_id;
    saved.monotonic = record_.monotonic;
    saved.clock = {};
    saved.opened_until.reset();
    saved.opened_up_to.reset();
  }
  // The first reservation must reach the file, which may describe another boot or counter.
  saved.reserved = saved_total_ = saved.total;
  saved_waste_ = saved.wasted;
  record_ = std::move(saved);
}

std::int64_t UplinkAccount::step() const {
  const auto budget = static_cast<std::int64_t>(config_.budget ? config_.budget->bytes : 0);
  if (budget == 0) return kUsualStep;
  return std::max(std::clamp(budget / kFewestSteps, kSmallestStep, kUsualStep), budget / kMostSteps);
}

void UplinkAccount::advance() {
  const Nanoseconds now = environment_.clock.monotonic();
  const WallTime wall = environment_.clock.wall();
  const Nanoseconds elapsed = now - std::exchange(record_.monotonic, now);
  record_.running_time += elapsed;
  record_.time_pause -= std::min(record_.time_pause, elapsed);
  const bool was_vouched_for = record_.clock.offset.has_value();
  wall_ = record_.clock.update(wall, now, config_.trust_clock) ? std::optional(wall.since_1970) : std::nullopt;
  if (!wall_ && environment_.times != nullptr) wall_ = environment_.times->true_time({environment_.run, now});
  bool changed = was_vouched_for != record_.clock.offset.has_value();

  // A budget that was removed may come back, so its periods go on.
  if (record_.had_budget) {
    const auto period = record_.renewal.current;
    const BudgetPeriod length = config_.budget ? config_.budget->period : record_.renewal.period;
    // The period that a request for the time begins must pay for it, so it begins when the cost is known.
    if (!time_request_ && record_.renewal.advance(length, wall_, record_.running_time)) {
      record_.period_start = record_.total - std::min(std::exchange(record_.time_debt, 0), largest_time_debt());
      record_.time_pause = Nanoseconds(0);
      record_.wasted = 0;
      load_error_.clear();
      changed = true;
    }
    changed = changed || period != record_.renewal.current;
  } else {
    record_.period_start = record_.total;  // a first budget starts unspent
    record_.renewal.renewed_at = record_.running_time;
  }
  if (!wall_ && !config_.hours.always_open() && record_.running_time >= record_.next_allowance) {
    record_.allowance = std::min(record_.allowance + kAllowance, kAllowance);
    record_.urgent_spent = std::max<std::int64_t>(record_.urgent_spent - kAllowance, 0);
    record_.next_allowance = record_.running_time + kAllowanceEvery;
    reserved_allowance_.reset();
    reserved_urgent_.reset();
    changed = true;
  }
  // Other programs and idle connections spend without a reservation.
  const bool overdrawn = config_.budget && record_.total > std::max(record_.reserved, saved_total_ + step());
  const bool timed = config_.budget || !config_.hours.always_open();
  const bool is_due_soon = overdrawn || record_.wasted != saved_waste_ || !save_error_.empty();
  const Nanoseconds interval = is_due_soon ? kFirstSave : std::clamp(saved_at_ - started_, kFirstSave, kSaveEvery);
  if (changed || ((timed || !save_error_.empty()) && now - saved_at_ >= interval)) (void)save();
}

void UplinkAccount::read_interface(bool charge) {
  const auto counter = config_.interface.empty() ? std::nullopt : environment_.network.counter(config_.interface);
  if (!counter) return;
  const auto bytes = static_cast<std::int64_t>(counter->bytes);
  // The counters start at zero when a modem returns.
  const bool restarted = counter->index != record_.interface_index || bytes < record_.interface_bytes;
  if (charge) record_.total += restarted ? bytes : bytes - record_.interface_bytes;
  record_.interface_index = counter->index;
  record_.interface_bytes = bytes;
}

void UplinkAccount::use_allowance(std::int64_t bytes, bool urgent) {
  record_.allowance -= bytes;
  if (urgent) record_.urgent_spent = std::max<std::int64_t>(record_.urgent_spent + bytes, 0);
  const bool urgent_covered = !urgent || (reserved_urgent_ && *reserved_urgent_ >= record_.urgent_spent);
  if (reserved_allowance_ && *reserved_allowance_ <= record_.allowance && urgent_covered) return;
  reserved_allowance_ = std::min<std::int64_t>(record_.allowance, 0);
  if (urgent) reserved_urgent_ = std::max(record_.urgent_spent, kAllowance);
  (void)save();
}

void UplinkAccount::reserve(std::int64_t bytes) {
  if (record_.total + bytes <= record_.reserved) return;
  record_.reserved = record_.total + bytes + step();
  (void)save();
}

void UplinkAccount::release() {
  if (record_.reserved <= record_.total && record_.total == saved_total_ && record_.wasted == saved_waste_ &&
      !reserved_allowance_ && record_.monotonic - saved_at_ < kFirstSave)
    return;
  record_.reserved = record_.total;
  reserved_allowance_.reset();
  reserved_urgent_.reset();
  (void)save();
}

std::int64_t UplinkAccount::largest_time_debt() const {
  return config_.budget ? static_cast<std::int64_t>(config_.budget->bytes) / kTimeDebtDivisor : 0;
}

void UplinkAccount::charge_time_request(UplinkRecord& record, std::int64_t bytes) const {
  record.time_debt += bytes;
  if (!config_.budget || record.time_debt < largest_time_debt()) return;
  const double periods = static_cast<double>(bytes) / (kPacedTimeShare * static_cast<double>(config_.budget->bytes));
  record.time_pause =
      std::chrono::duration_cast<Nanoseconds>(config_.budget->period.longest() * std::min(periods, 1.0));
}

void UplinkAccount::begin_time_request(std::int64_t estimate) {
  time_request_ = {record_.total, estimate};
  record_.reserved = std::max(record_.reserved, record_.total + estimate);
  (void)save();
}

void UplinkAccount::end_time_request(bool is_measured) {
  const TimeRequest request = std::exchange(time_request_, std::nullopt).value_or(TimeRequest{record_.total, 0});
  if (!is_measured) add(request.estimate);
  charge_time_request(record_,
                      std::min(record_.total - request.total_before, kMostEstimatesPerTimeRequest * request.estimate));
  advance();
  (void)save();
}

Result<void> UplinkAccount::set_opening(Nanoseconds duration, std::optional<std::int64_t> bytes) {
  record_.closed = false;
  record_.opened_until = record_.monotonic + duration;
  record_.opened_up_to = bytes ? std::optional(record_.total + *bytes) : std::nullopt;
  return save();
}

Result<void> UplinkAccount::set_closed() {
  record_.closed = true;
  record_.opened_until.reset();
  record_.opened_up_to.reset();
  return save();
}

Result<void> UplinkAccount::set_spent(std::int64_t bytes) {
  record_.period_start = record_.total - bytes;
  record_.time_debt = record_.wasted = 0;
  record_.time_pause = Nanoseconds(0);
  load_error_.clear();
  return save();
}

Result<void> UplinkAccount::save() {
  UplinkRecord saved = record_;
  saved.allowance = reserved_allowance_.value_or(record_.allowance);
  saved.urgent_spent = reserved_urgent_.value_or(record_.urgent_spent);
  if (time_request_) charge_time_request(saved, time_request_->estimate);
  saved_at_ = record_.monotonic;
  saved_total_ = record_.total;
  saved_waste_ = record_.wasted;
  const Result<void> result = store_.save(saved);
  save_error_.clear();
  if (result) return {};
  save_error_ = "its state cannot be saved and would be lost at a restart (" + result.error().text +
                "). Check the free space and the permissions of state_dir";
  // Not `io`, which would mean that the spool has failed.
  return Error{ErrorKind::unavailable, "uplink " + config_.name + ": " + save_error_};
}

}  // namespace holdfast
