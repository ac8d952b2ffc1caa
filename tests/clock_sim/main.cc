// Checks delivery rule D10 by what two targets see of a device whose clock, power and disk fail.
//
//     clock_sim FIRST_SEED LAST_SEED
#include <fmt/format.h>

#include <array>
#include <cstdlib>

#include "crypto/text.h"
#include "forwarder/delivery/forwarder.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kWait = 1min;
constexpr int kEvents = 150;

struct Tally {
  std::uint64_t corrected = 0, estimated = 0, untrusted = 0, repeats = 0, cut_writes = 0;
};

struct Truth {
  Nanoseconds accepted;
  WallTime shown;  // by the device's clock
  int boot;
  std::string key;
  std::optional<std::int64_t> stream_time;
};

// What the targets and the device share.
struct History {
  std::uint64_t seed;
  Tally& tally;
  Dice dice{seed};
  std::unique_ptr<SimulatedFileSystem> state_disk = std::make_unique<SimulatedFileSystem>(seed);
  Nanoseconds now = 1'800'000'000s;
  int boot = 0;
  bool expects_fix = false;
  std::set<int> boots_with_time{};
  std::set<int> boots_with_estimate{};  // from a step or a date, while the disk worked
  std::set<int> boots_with_stale_step{};
  std::vector<Truth> records{};
  std::function<void()> before_delivery{}, during_delivery{};

  void require(bool condition, std::string_view problem) const {
    if (condition) return;
    fmt::print("D10 is broken by seed {}: {}\n", seed, problem);
    std::exit(1);
  }
};

class Upstream : public Target {
 public:
  enum class Mode : std::uint8_t { accepts, down, refuses, loses_responses, rejects_some, count };

  explicit Upstream(History& history) : history_(history) {}

  Result<void> contact() override {
    if (mode == Mode::down) return Error{ErrorKind::unavailable, "no connection"};
    reached_at_.emplace(history_.boot, history_.now);
    return {};
  }

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    if (history_.state_disk->power_is_off()) return Error{ErrorKind::unavailable, "no power"};
    history_.before_delivery();
    for (const Delivery& delivery : window) check(*delivery.record);
    history_.during_delivery();
    // After a batch that fails, a device that expects the time must note exactly what it has sent.
    may_have_reserved = mode == Mode::accepts || mode == Mode::rejects_some || !history_.expects_fix;
    if (mode == Mode::down) note_unsent(0, window.size());
    for (std::size_t place = 0; place < window.size() && mode != Mode::down; ++place) {
      if (auto outcome = respond(*window[place].record)) report(place, *outcome);
    }
    if (mode == Mode::down || mode == Mode::loses_responses) return Error{ErrorKind::unavailable, "no response"};
    return {};
  }

  std::size_t stored() const { return stored_.size(); }

  Mode mode = Mode::down;
  bool may_have_reserved = false;
  std::size_t excused_below = 0;  // these records may stay uncorrected, if their boot is among the next
  std::set<int> excused_boots;

 protected:
  History& history() const { return history_; }
  virtual bool may_store_rejected() const { return false; }

 private:
  using Times = std::tuple<std::int64_t, std::int64_t, bool>;
  static Times times_of(const DueRecord& record) {
    return {record.accepted_wall_ns, record.envelope.origin.timestamp_ns, record.clock_trusted};
  }

  std::optional<Outcome> respond(const DueRecord& record) {
    const std::uint64_t number = message_number(record.envelope);
    if (mode == Mode::refuses) {
      Outcome refusal = retry("refused");
      refusal.not_stored = true;
      return refusal;
    }
    if (mode == Mode::rejects_some && number % 3 == 0) {
      if (may_store_rejected()) partly_stored_.emplace(number, times_of(record));
      return rejected(Reason::rejected);
    }
    if (!stored_.emplace(number, times_of(record)).second) {
      ++history_.tally.repeats;
    } else if (!history_.records.at(number).shown.trusted) {
      const bool is_changed = Nanoseconds(record.accepted_wall_ns) != history_.records.at(number).shown.since_1970;
      Tally& tally = history_.tally;
      ++(record.clock_trusted ? tally.corrected : is_changed ? tally.estimated : tally.untrusted);
    }
    return mode == Mode::loses_responses ? std::nullopt : std::optional(accepted());
  }

  void check(const DueRecord& record) const {
    const std::uint64_t number = message_number(record.envelope);
    const Truth& truth = history_.records.at(number);
    const auto require = [&](bool condition, const char* problem) {
      if (!condition) history_.require(false, fmt::format("record {} {}", number, problem));
    };
    require(record.key == truth.key, "has another key");
    require(record.envelope.origin.timestamp_ns == truth.stream_time.value_or(record.accepted_wall_ns),
            "has a wrong timestamp");
    for (const auto* seen : {&stored_, &partly_stored_}) {
      if (seen->contains(number)) return require(seen->at(number) == times_of(record), "has a second time");
    }
    const Nanoseconds time(record.accepted_wall_ns);
    if (record.clock_trusted) return require(std::chrono::abs(time - truth.accepted) <= 2s, "is trusted but wrong");
    const bool was_unset = truth.shown.since_1970 < kEarliestTrueTime;
    if (time != truth.shown.since_1970) {
      const bool may_be_stale = was_unset && history_.boots_with_stale_step.contains(truth.boot);
      require(may_be_stale || std::chrono::abs(time - truth.accepted) <= 2s, "has a wrong estimate");
      require(std::chrono::abs(truth.shown.since_1970 - truth.accepted) > 2s, "was right but was changed");
    }
    const bool is_excused = number < excused_below && excused_boots.contains(truth.boot);
    require(is_excused || time >= kEarliestTrueTime || !history_.boots_with_estimate.contains(truth.boot),
            "was not estimated");
    require(is_excused || !history_.boots_with_time.contains(truth.boot), "was not corrected");
    if (!is_excused && history_.expects_fix && truth.boot == history_.boot && !is_urgent(record))
      require(reached_at_.contains(truth.boot) && history_.now >= reached_at_.at(truth.boot) + kWait, "did not wait");
  }

  History& history_;
  std::map<std::uint64_t, Times> stored_, partly_stored_;
  std::map<int, Nanoseconds> reached_at_;  // by boot
};

// Its dates have whole seconds, and arrive late.
class DatedUpstream : public Upstream, public DateTellingTarget {
 public:
  using Upstream::Upstream;

  DateSource date_source() override {
    const bool is_verified = history().dice.percent(50);
    return {is_verified, [this](std::optional<Nanoseconds>& date) {
              Result<void> reached = contact();
              const std::chrono::milliseconds error(history().dice.below(1500));
              if (reached.ok() && history().dice.percent(60)) date = history().now - error;
              return reached;
            }};
  }
};

class GatewayUpstream : public Upstream, public TimeTellingTarget {
 public:
  using Upstream::Upstream;
  void set_time_listener(TimeListener* listener) override { listener_ = listener; }

  Result<void> contact() override {
    HOLDFAST_TRY(Upstream::contact());
    while (listener_->wants_time()) {
      Dice& dice = history().dice;
      const std::chrono::milliseconds there(dice.below(3000)), back(dice.below(6000));
      listener_->note_time(dice.percent(40) ? std::optional(history().now - back) : std::nullopt, there + back);
    }
    return {};
  }

 private:
  bool may_store_rejected() const override { return true; }  // at another of its targets

  TimeListener* listener_ = nullptr;
};

class Simulation {
 public:
  Simulation(std::uint64_t seed, Tally& tally) : history_{seed, tally}, world_(seed) {
    world_.two_targets = true;
    history_.before_delivery = [this] { note_clock(); };  // the contact may have brought a date
    history_.during_delivery = [this] {
      if (dice_.percent(4)) synchronise();
      if (dice_.percent(4)) set_clock();
    };
  }

  void run() {
    boot();
    start();
    if (dice_.percent(30)) history_.state_disk->set_capacity(0, 0);
    for (int event = 0; event < kEvents; ++event) {
      happen();
      if (history_.state_disk->power_is_off()) restart(dice_.percent(50) ? End::kill : End::power_cut);
    }
    drain();
  }

 private:
  enum class End : std::uint8_t { stop, kill, power_cut };

  void happen() {
    const std::uint64_t roll = dice_.below(100);
    if (roll < 25) return accept();
    if (roll < 60) return step(dice_.below(2));
    if (roll < 72) return advance(std::chrono::milliseconds(dice_.below(90'000)));
    if (roll < 80) return change_mode();
    if (roll < 82) return set_clock();
    if (roll < 84) return synchronise();
    if (roll < 86) return world_.clock.set_wall(world_.clock.wall().since_1970 + 5h, false);
    if (roll < 89) return requeue();
    if (roll < 93) return history_.state_disk->fail_at(history_.state_disk->steps() + 1 + dice_.below(8), {});
    restart(static_cast<End>(dice_.below(3)));
  }

  void change_mode() {
    const auto mode = static_cast<Upstream::Mode>(dice_.below(static_cast<std::uint64_t>(Upstream::Mode::count)));
    upstreams_.at(dice_.below(2))->mode = mode;
  }

  void advance(Nanoseconds time) {
    history_.now += time;
    world_.clock.advance(time);
  }

  void note_clock() {
    if (times_->true_time({world_.spool->run().number, 0s})) history_.boots_with_time.insert(history_.boot);
    WallTime accepted;
    Envelope none;
    times_->correct({world_.spool->run().number, 0s}, accepted, none);
    std::set<int>& estimated = history_.boots_with_estimate;
    if (!accepted.trusted && accepted.since_1970 >= kEarliestTrueTime) estimated.insert(history_.boot);
    // An interrupted write may have saved an estimate that was never seen here.
    const bool had_estimate = estimated.size() > 1 || first_boot_with_cut_write_ < history_.boot;
    const bool lives_on_estimates = estimated.contains(history_.boot) && had_estimate;
    const bool is_unset = world_.clock.wall().since_1970 < kEarliestTrueTime;
    history_.expects_fix = !history_.boots_with_time.contains(history_.boot) &&
                           (!history_.boots_with_time.empty() || (is_unset && !lives_on_estimates));
  }

  // Without telling the kernel: BusyBox's ntpd sets the true time, and fake-hwclock that of the last shutdown.
  void set_clock() {
    if (world_.clock.wall().since_1970 >= kEarliestTrueTime) return;
    const bool is_stale = dice_.percent(50);
    if (is_stale) history_.boots_with_stale_step.insert(history_.boot);
    world_.clock.set_wall(history_.now - (is_stale ? 72h : 0h), false);
    if (!times_->observe()) return;
    note_clock();
    history_.require(
        history_.boots_with_estimate.contains(history_.boot) || history_.boots_with_time.contains(history_.boot),
        "the step was not noticed");
  }

  // The boot clock may have drifted since the last fix, as it does in a suspend.
  void synchronise() {
    if (history_.boots_with_time.contains(history_.boot)) history_.now += 10s;
    world_.clock.set_wall(history_.now);
    if (!times_->observe()) return;
    note_clock();
    history_.require(history_.boots_with_time.contains(history_.boot), "the time was not learned");
  }

  void accept() {
    advance(1ms);
    world_.streamless = dice_.percent(80);
    Arrival arrival = world_.message(history_.records.size());
    arrival.priority = dice_.percent(20) ? kUrgentPriority : kNormalPriority;
    const WallTime wall = world_.clock.wall();
    std::int64_t& timestamp = arrival.envelope.origin.timestamp_ns;
    if (world_.streamless) timestamp = wall.since_1970.count();
    history_.records.push_back({history_.now, wall, history_.boot, arrival.identity.key,
                                world_.streamless ? std::nullopt : std::optional(timestamp)});
    CHECK(world_.spool->put_batch({&arrival, 1}).ok());
  }

  void step(std::size_t target) {
    note_clock();
    const bool worked = forwarders_.at(target)->step().ok();
    history_.require(worked || history_.state_disk->power_is_off(), "a forwarder failed on a working disk");
    note_clock();
  }

  void requeue() {
    RecordFilter all;
    all.everything = true;
    if (world_.maintain()) (void)world_.spool->requeue(all, [&](const Envelope&) { return NewWay(world_.route); });
  }

  void boot() {
    ++history_.boot;
    history_.now += 1h;
    world_.clock.reboot();
    advance(std::chrono::seconds(dice_.below(300)));
    const std::array<Nanoseconds, 4> clocks{5s, 5s, history_.now - 72h, history_.now};
    world_.clock.set_wall(clocks.at(dice_.below(clocks.size())), false);
  }

  void start() {
    CHECK(world_.open());
    auto opened =
        Timekeeper::open(*history_.state_disk, world_.clock, world_.spool->run(), std::to_string(history_.boot));
    if (!opened) return restart(End::power_cut);
    times_ = *std::move(opened);
    world_.spool->set_time_source(times_);
    for (std::size_t target = 0; target < upstreams_.size(); ++target) {
      ForwarderOptions options{target == 0 ? world_.hub : world_.shore, std::to_string(target), {}};
      options.window.drain = dice_.percent(50) ? Drain::priority : Drain::fifo;
      options.times = times_;
      options.clock_wait = kWait;
      forwarders_.push_back(
          std::make_unique<Forwarder>(*world_.spool, *upstreams_.at(target), world_.clock, options, dice_.roll()));
    }
    note_clock();
  }

  void restart(End end) {
    if (end == End::stop) forwarders_.clear();
    const bool in_write = history_.state_disk->power_is_off();
    history_.tally.cut_writes += in_write ? 1 : 0;
    if (in_write) first_boot_with_cut_write_ = std::min(first_boot_with_cut_write_, history_.boot);
    for (Upstream* upstream : upstreams_) {
      const bool was_sending = std::exchange(upstream->may_have_reserved, false) && end != End::stop;
      if (!in_write && !was_sending) continue;
      upstream->excused_below = history_.records.size();
      upstream->excused_boots.insert(history_.boot);
    }
    // Destructors write only to the disk that is left behind.
    const auto left_behind = std::exchange(history_.state_disk, history_.state_disk->copy());
    forwarders_.clear();
    world_.forget();
    times_.reset();
    for (SimulatedFileSystem* disk : {&world_.fs, history_.state_disk.get()}) {
      disk->clear_faults();
      if (end != End::power_cut && disk->power_is_off()) disk->lose_power(Loss::keep_all);  // killed between two writes
      end == End::power_cut ? disk->lose_power(dice_.roll()) : disk->restart_without_power_loss();
    }
    if (end == End::power_cut) boot();
    if (dice_.percent(15)) history_.state_disk->fail_at(history_.state_disk->steps() + 1 + dice_.below(8), {});
    start();
  }

  void drain() {
    history_.state_disk->clear_faults();
    for (std::size_t target = 0; target < upstreams_.size(); ++target) upstreams_.at(target)->mode = {};
    const auto has_all = [&](const Upstream* upstream) { return upstream->stored() == history_.records.size(); };
    for (int round = 0; !std::ranges::all_of(upstreams_, has_all); ++round) {
      history_.require(round < 30, "the spool does not drain");
      requeue();
      for (std::size_t target = 0; target < upstreams_.size(); ++target) {
        forwarders_.at(target)->kick();
        step(target);
      }
      advance(10s);
    }
  }

  History history_;
  Dice& dice_ = history_.dice;
  SpoolWorld world_;
  int first_boot_with_cut_write_ = kEvents * kEvents;  // later than any
  DatedUpstream direct_{history_};
  GatewayUpstream gateway_{history_};
  const std::array<Upstream*, 2> upstreams_{&direct_, &gateway_};
  std::shared_ptr<Timekeeper> times_;
  std::vector<std::unique_ptr<Forwarder>> forwarders_;
};

}  // namespace
}  // namespace holdfast

int main(int count, char** words) {
  using namespace holdfast;
  const auto first = parse_decimal<std::uint32_t>(count == 3 ? words[1] : "");
  const auto last = parse_decimal<std::uint32_t>(count == 3 ? words[2] : "");
  if (!first || !last) {
    fmt::print(stderr, "usage: clock_sim FIRST_SEED LAST_SEED\n");
    return 2;
  }
  Tally tally;
  for (std::uint64_t seed = *first; seed <= *last; ++seed) Simulation(seed, tally).run();
  fmt::print("{} corrected, {} estimated, {} untrusted, {} repeats, {} interrupted writes\n", tally.corrected,
             tally.estimated, tally.untrusted, tally.repeats, tally.cut_writes);
  return 0;
}
