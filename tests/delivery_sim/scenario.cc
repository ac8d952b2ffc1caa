#include "tests/delivery_sim/scenario.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <random>

namespace holdfast::sim {
namespace {

// These keep a seed at a few tens of milliseconds.
constexpr double kLongestBusySeconds = 3600, kLongestPhotoSeconds = 900, kMostBytes = 150e6;
constexpr int kMostCuts = 200;
constexpr std::uint64_t kFailingPhotosEvery = 5;
constexpr Nanoseconds kLongestFreeFault = 12h;  // a free link is retried every minute

// Uses no standard distribution, because their results differ between libraries.
class Generator {
 public:
  explicit Generator(std::uint64_t seed) : random_(seed) { made_.seed = seed; }

  Scenario make() {
    choose_link();
    choose_targets();
    // Rare by chance alone: photos that fail for days and use up the budget, while other records arrive.
    failing_photos_ = made_.seed % kFailingPhotosEvery == 0 && made_.uplink && is_long();
    choose_records();
    choose_budget();
    for (std::size_t left = pick({0U, 1U, 1U, 1U, 2U, 3U, 6U}); left > 0; --left) add_fault();
    if (failing_photos_) add_fault({.scope = Scope::large_records}, 0s, made_.duration);
    add_link_events();
    add_device_events();
    add_healthy_period();
    std::ranges::stable_sort(made_.events, {}, &Event::at);
    return std::move(made_);
  }

 private:
  double unit() { return std::ldexp(static_cast<double>(random_() >> 11), -53); }
  bool chance(double share) { return unit() < share; }
  std::size_t below(std::size_t count) { return static_cast<std::size_t>(random_() % count); }
  double between(double least, double most) { return least * std::pow(most / least, unit()); }  // log-uniform
  std::size_t count(double least, double most) { return static_cast<std::size_t>(between(least, most)); }
  Nanoseconds span(Nanoseconds least, Nanoseconds most) {
    return from_seconds(between(to_seconds(least), to_seconds(most)));
  }
  Nanoseconds moment() { return from_seconds(unit() * to_seconds(made_.duration)); }
  Nanoseconds end_after(Nanoseconds from) { return std::min(from + span(10s, made_.duration), made_.duration); }
  template <typename Value>
  Value pick(std::initializer_list<Value> values) {
    return values.begin()[below(values.size())];
  }
  template <typename Number = int>
  void add(Nanoseconds at, EventKind kind, Number value = 0) {
    made_.events.push_back({at, kind, static_cast<std::int64_t>(value)});
  }
  bool is_long() const { return made_.duration > 3h; }
  double usable_speed() const { return std::min(made_.speed, made_.rate().value_or(made_.speed)); }

  void choose_link() {
    const double length = unit();
    made_.duration = length < 0.7 ? span(10min, 2h) : length < 0.96 ? span(3h, 48h) : span(72h, 35 * 24h);
    made_.time_of_day = std::chrono::minutes(below(1440));
    made_.speed = between(1024, chance(0.5) ? 1e5 : 1e7);
    made_.round_trip = span(10ms, 1200ms);
    made_.queue_delay = chance(0.2) ? span(500ms, 3s) : 0s;
    if (chance(is_long() ? 0.1 : 0.35)) return;
    UplinkConfig& uplink = made_.uplink.emplace();
    uplink.name = "cell";
    if (chance(0.5)) uplink.interface = "wwan0";
    if (chance(0.25)) uplink.rate = between(kSlowestRate, 1e6);
    if (!chance(0.3)) return;
    // The hours end while records still arrive.
    const std::int64_t end = (made_.time_of_day + moment()) / 1min % 1440;
    const std::int64_t begin = (end + 1440 - span(2h, 20h) / 1min) % 1440;
    made_.hours = fmt::format("{:02}:{:02}-{:02}:{:02}", begin / 60, begin % 60, end / 60, end % 60);
    uplink.hours = *Schedule::parse({&made_.hours, 1});
  }

  void choose_targets() {
    made_.targets.resize(made_.uplink && chance(0.2) ? 2 : 1);
    for (TargetSetup& target : made_.targets) {
      target.name = &target == made_.targets.data() ? "one" : "two";
      target.parallel = chance(0.4);
      target.has_probe = !target.parallel && chance(0.8);
      target.contact_at_start = chance(0.5);
      if (!target.parallel && chance(0.4)) target.compression = between(0.05, 0.8);
      target.order = chance(0.7) ? Drain::priority : Drain::fifo;
      target.keep_order = chance(0.2);
      target.joins_subjects = target.keep_order && !target.parallel && made_.seed % 3 != 0;
      target.sends_parts = !target.sends_requests() && made_.seed % 7 < 3;
      if (!target.keep_order && chance(0.15)) target.fresh_share = between(0.1, 0.9);
      target.window = pick({4U, 64U, 1024U, 1024U});
      target.window_bytes = pick({256U << 10, 2U << 20, 16U << 20, 16U << 20});
    }
  }

  void choose_records() {
    const std::array<Priority, kSubjects.size()> priorities = {4, 4, pick<Priority>({4, 5}), pick<Priority>({0, 2}),
                                                               pick<Priority>({4, 6})};
    const Nanoseconds expiry = chance(0.25) ? span(5min, 12h) : 0s;
    const double capacity = std::min(usable_speed() * kLongestBusySeconds, kMostBytes) / 2;
    double room = capacity;
    const auto arrive = [&](Nanoseconds at, std::size_t subject, std::size_t bytes) {
      room -= static_cast<double>(bytes);
      if (room < 0) return;
      made_.records.push_back(
          {0, std::min(at, made_.duration), subject, priorities.at(subject), bytes, subject < kAlarms ? expiry : 0s});
    };
    const auto reading = [&](Nanoseconds at) {
      const std::size_t subject = below(kAlarms);
      arrive(at, subject, count(300, 2000));
    };
    for (std::size_t left = count(1, 12); left > 0; --left) {
      const Nanoseconds at = moment();
      arrive(at, kAlarms, count(300, 1000));
    }
    for (std::size_t left = count(10, 500); left > 0; --left) reading(moment());
    for (std::size_t left = chance(0.25) ? count(50, 3000) : 0; left > 0; --left) reading(0s);
    for (std::size_t bursts = pick({0U, 0U, 1U, 3U}); bursts > 0; --bursts) {
      const Nanoseconds at = moment();
      for (std::size_t left = count(20, 400); left > 0; --left) reading(at);
    }
    room = capacity;
    const double largest = between(40e3, std::min(usable_speed() * kLongestPhotoSeconds, 20e6));
    Nanoseconds at = chance(0.3) ? 0s : moment();
    for (std::size_t left = chance(0.6) || failing_photos_ ? count(1, 20) : 0; left > 0; --left) {
      arrive(at, kPhotos, count(std::max(20e3, largest / 4), largest));
      if (chance(0.4)) at = moment();
    }
    std::ranges::stable_sort(made_.records, {}, &Record::at);
    Sequence sequence = 0;
    for (Record& record : made_.records) {
      record.sequence = ++sequence;
      add(record.at, EventKind::arrival, sequence);
      if (record.expire_after > 0s) add(record.at + record.expire_after, EventKind::expiry, sequence);
    }
  }

  void choose_budget() {
    if (!made_.uplink || !(chance(is_long() ? 0.8 : 0.5) || failing_photos_)) return;
    Budget budget;
    budget.period.unit = chance(0.7) ? BudgetPeriod::Unit::day : BudgetPeriod::Unit::month;
    double bytes = 0;
    for (const Record& record : made_.records) bytes += static_cast<double>(record.bytes * made_.targets.size());
    const double periods = std::max(1.0, to_seconds(made_.duration) / to_seconds(budget.period.longest()));
    budget.bytes = static_cast<std::uint64_t>(std::max(300e3, bytes / periods * between(0.7, 20)));
    budget.keep_for_urgent = pick({0.0, 0.2, 0.2, 0.5});
    budget.gather = pick<Nanoseconds>({0s, 1min, 10min, 1h, 1h, 6h});
    if (made_.uplink) made_.uplink->budget = budget;
  }

  void add_fault() {
    using enum Effect;
    Fault fault;
    fault.scope = pick({Scope::link, Scope::target, Scope::target, Scope::lane, Scope::record, Scope::large_records});
    fault.target = below(made_.targets.size());
    fault.subject = below(kSubjects.size());
    fault.response_bytes = chance(0.15) ? between(5e3, 50e3) : 0;
    Nanoseconds from = chance(0.2) ? 0s : moment();
    if (fault.scope == Scope::link) {
      fault.effect = unreachable;
      fault.interface_down = chance(0.4);
    } else if (fault.scope == Scope::target) {
      fault.effect = pick({unreachable, unreachable, slow, errors, errors, throttles, refuses_login, rejects, hangs});
    } else if (fault.scope == Scope::lane) {
      fault.effect = pick({holds_lane, holds_lane, errors, rejects});
    } else {
      fault.effect = pick({errors, rejects, hangs, closes});
    }
    if (fault.effect == throttles) fault.retry_after = span(1s, 2h);
    if (fault.scope == Scope::record) {
      const auto photo = std::ranges::find(made_.records, kPhotos, &Record::subject);
      const Record& record =
          photo != made_.records.end() && chance(0.5) ? *photo : made_.records.at(below(made_.records.size()));
      fault.sequence = record.sequence;
      from = record.at;
    }
    Nanoseconds until = !fault.is_total() && chance(0.5) ? made_.duration : end_after(from);
    if (!made_.uplink || !made_.uplink->budget) until = std::min(until, from + kLongestFreeFault);
    add_fault(fault, from, until);
  }

  void add_fault(const Fault& fault, Nanoseconds from, Nanoseconds until) {
    add(std::max(from - 1ms, Nanoseconds(0)), EventKind::fault_begins, made_.faults.size());
    add(until, EventKind::fault_ends, made_.faults.size());
    made_.faults.push_back(fault);
  }

  void add_link_events() {
    if (chance(0.3)) {
      const Nanoseconds every = span(3s, made_.duration);
      Nanoseconds at = chance(0.5) ? 0s : moment();
      for (int cuts = 0; cuts < kMostCuts && at < made_.duration; ++cuts, at += span(every / 2, every * 2))
        add(at, EventKind::cut);
    }
    if (chance(0.15)) {
      const Nanoseconds from = moment();
      add(from, EventKind::speed, std::max(1024.0, made_.speed / between(2, 20)));
      add(end_after(from), EventKind::speed, made_.speed);
    }
  }

  void add_device_events() {
    for (std::size_t left = chance(0.3) ? count(1, 5) : 0; left > 0; --left) {
      const Nanoseconds at = moment();
      const EventKind kind = pick({EventKind::restart, EventKind::reload, EventKind::kick, EventKind::sync});
      add(at, kind, kind == EventKind::restart ? count(1, 600) : below(made_.targets.size()));
      if (kind != EventKind::sync) continue;
      for (const auto later : {1s, 2s, 5s, 15s, 35s, 75s, 135s, 195s}) add(at + later, EventKind::hurry, 0);
    }
    const auto for_a_while = [&](EventKind begins, EventKind ends, std::size_t first, std::size_t second) {
      const Nanoseconds from = chance(0.3) ? 0s : moment();
      add(from, begins, first);
      add(end_after(from), ends, second);
    };
    if (chance(0.08)) for_a_while(EventKind::hold, EventKind::resume, 0, 0);
    if (chance(0.05)) for_a_while(EventKind::close_uplink, EventKind::sync, 0, 0);
    made_.loses_clock = chance(0.15);
    if (!made_.loses_clock) return;
    if (chance(0.7)) for_a_while(EventKind::clock_trust, EventKind::clock_trust, 0, 1);
    if (chance(0.5)) return;
    const Nanoseconds at = moment();
    const double seconds = between(2, 2e5);
    add(at, EventKind::clock_step, chance(0.5) ? seconds : -seconds);
  }

  void add_healthy_period() {
    Nanoseconds at = made_.duration + 1s;
    add(at, EventKind::healthy);
    if (made_.uplink && made_.uplink->budget) {
      at += made_.uplink->budget->period.longest() + 4 * 24h;
      add(at, EventKind::lift_budget);
    }
    add(at + 7 * 24h, EventKind::deadline);
  }

  static constexpr double kSlowestRate = 4096;  // a socket is not paced below this

  std::mt19937_64 random_;
  Scenario made_;
  bool failing_photos_ = false;
};

}  // namespace

bool Fault::hits(const Record& record) const {
  if (scope == Scope::lane) return record.subject == subject;
  if (scope == Scope::record) return record.sequence == sequence;
  return is_total() || record.large();
}

std::string Fault::text() const {
  constexpr std::array kEffects = {"is unreachable", "is slow",        "returns errors",
                                   "throttles",      "refuses logins", "holds a lane",
                                   "rejects",        "hangs",          "closes the connection"};
  if (scope == Scope::link) return interface_down ? "the interface is down" : "the link carries nothing";
  std::string victim = is_total() ? "everything" : "large records";
  if (scope == Scope::lane) victim = kSubjects.at(subject);
  if (scope == Scope::record) victim = fmt::format("#{}", sequence);
  return fmt::format("target {} {} ({}; response {:.0f} B, Retry-After {} s)", target == 0 ? "one" : "two",
                     kEffects.at(static_cast<std::size_t>(effect)), victim, response_bytes, retry_after / 1s);
}

const char* event_text(EventKind kind) {
  constexpr std::array kNames = {"arrival", "expiry",       "fault begins", "fault ends",  "cut",
                                 "speed",   "restart",      "reload",       "kick",        "hold",
                                 "resume",  "close uplink", "sync",         "clock trust", "clock step",
                                 "healthy", "lift budget",  "deadline",     "hurry"};
  return kNames.at(static_cast<std::size_t>(kind));
}

std::string Scenario::text() const {
  std::string all =
      fmt::format("seed {}: {} records in {} s from {:02}:{:02}; link {:.0f} B/s, round trip {} ms, queue {} ms\n",
                  seed, records.size(), duration / 1s, time_of_day / 1h, time_of_day / 1min % 60, speed,
                  round_trip / 1ms, queue_delay / 1ms);
  if (uplink) {
    all += fmt::format("  uplink: interface '{}', hours '{}', rate {:.0f} B/s", uplink->interface, hours,
                       rate().value_or(0));
    if (const auto& budget = uplink->budget)
      all += fmt::format(", budget {} B a {}, reserve {}, gather {} s", budget->bytes,
                         budget->period.unit == BudgetPeriod::Unit::day ? "day" : "month", budget->keep_for_urgent,
                         budget->gather / 1s);
    all += '\n';
  }
  for (const TargetSetup& target : targets)
    all += fmt::format(
        "  {}: {}, parts {}, probe {}, compression {:.2f}, {}, keep_order {}, fresh_share {:.2f}, window {}/{} B\n",
        target.name, target.parallel ? "parallel" : "serial", target.sends_parts, target.has_probe, target.compression,
        target.order == Drain::fifo ? "fifo" : "priority", target.keep_order, target.fresh_share, target.window,
        target.window_bytes);
  return all;
}

Scenario make_scenario(std::uint64_t seed) {
  return Generator(seed).make();
}

Scenario make_hub_scenario(std::uint64_t seed) {
  Scenario scenario = make_scenario(seed);
  // A hub has no budget, and is retried every minute. Weeks of that would take too long.
  while (scenario.duration > kLongestFreeFault) scenario = make_scenario(scenario.seed + (std::uint64_t{1} << 32));
  scenario.uplink.reset();
  scenario.hours.clear();
  for (TargetSetup& target : scenario.targets) {
    target.sends_parts = false;
    const bool has_fresh_share = std::ranges::any_of(scenario.targets, &TargetSetup::fresh_share);
    if (seed % 4 == 0 && !has_fresh_share) target.ordered_site = 1 + seed / 4 % 3;
  }
  for (Record& record : scenario.records) record.site = 1 + (record.subject + seed) % kSubjects.size() / 2;
  return scenario;
}

}  // namespace holdfast::sim
