#include "tests/delivery_sim/device.h"

#include <algorithm>

#include "forwarder/delivery/forwarder.h"
#include "tests/delivery_sim/alerts.h"
#include "tests/delivery_sim/simulated_target.h"
#include "tests/delivery_sim/uplink_store_model.h"

namespace holdfast::sim {
namespace {

// Idle steps are skipped, in strides that grow with the time since anything happened.
constexpr Nanoseconds kEveryStepFor = 3s, kLongestStride = 2h;
constexpr Nanoseconds kAlertsEndWithin = 2h;  // twice the longest backoff
constexpr int kMostStepsAtOnce = 10'000;      // without time passing
constexpr int kMostSteps = 2'000'000;         // in a seed

// Tells Uplinks that the target compresses.
class CompressingFactory : public TargetFactory {
 public:
  CompressingFactory() { traits_.gateway.emplace(); }
  void validate(const TargetConfig&, SourceList, Findings&) const override {}
  void check_environment(const KeyLines&, Findings&) const override {}
  std::unique_ptr<Target> create() const override { return nullptr; }
  CertifiedTarget for_certification(const std::string&) const override { return {}; }
};

class Device {
 public:
  Device(const Scenario& scenario, Journal& journal)
      : scenario_(scenario),
        timeline_(scenario, [this](const Event& event) { apply(event); }),
        link_(scenario, timeline_),
        spool_(scenario, [this](std::size_t target, const Settlement& one) { loops_[target].checks.settled(one); }),
        world_{scenario, journal, timeline_, link_, spool_} {
    erase_uplink_state();
    for (std::size_t index = 0; index < scenario.targets.size(); ++index)
      loops_.push_back({Checks(world_, index, [this, index] { return alerts(index); })});
  }

  void run() {
    while (!finished_) {
      timeline_.pass(std::exchange(downtime_, 0s));
      if (finished_) break;
      start();
      timeline_.run([this](std::size_t index) { run_forwarder(index); });
      stop();
    }
  }

 private:
  struct Loop {
    Checks checks;
    std::unique_ptr<SimulatedTarget> target{};
    std::unique_ptr<Forwarder> forwarder{};
    bool held = false;
    bool woken = false;                       // during its step
    std::optional<Nanoseconds> sleep_ends{};  // as it asked; empty during a step
    std::string shown{};                      // the status in the trace
  };

  std::string alerts(std::size_t index) { return alert_codes(world_, index, loops_[index].forwarder->status()); }
  // No forwarder sleeps longer.
  Nanoseconds poll_interval() const { return scenario_.uplink ? 1s : 60s; }

  // Commands and changes of the network wake an idle device, but nothing announces a change of the clock.
  Nanoseconds time_to_notice(const Event& event) const {
    const bool is_silent = event.kind == EventKind::clock_step || event.kind == EventKind::clock_trust;
    return std::max(poll_interval(), is_silent ? LinkGate::kIdlePollEvery : 0s);
  }

  void start_uplinks() {
    std::vector<UplinkConfig> uplinks;
    if (world_.config) uplinks.push_back(*world_.config);
    std::vector<TargetConfig> targets(loops_.size());
    for (std::size_t index = 0; index < targets.size(); ++index) {
      targets[index].name = scenario_.targets[index].name;
      if (!uplinks.empty()) targets[index].uplinks = {uplinks.front().name};
      if (scenario_.targets[index].compression < 1) targets[index].factory = std::make_shared<CompressingFactory>();
    }
    world_.uplinks =
        std::make_unique<Uplinks>(uplinks, targets, UplinkEnvironment{unused_file_system(), timeline_, link_});
    world_.read_uplink();
  }

  void start() {
    stopping_ = false;
    if (budget_lifted_ && world_.config) world_.config->budget.reset();
    world_.started_at = world_.now();
    if (starts_++ > 0) world_.clock_changed_at = world_.now();
    start_uplinks();
    for (std::size_t index = 0; index < loops_.size(); ++index) {
      const TargetSetup& setup = scenario_.targets[index];
      Loop& loop = loops_[index];
      ForwarderOptions options{SpoolModel::number_of(index), setup.name, {}};
      options.window.records = setup.window;
      options.window.bytes = setup.window_bytes;
      options.window.drain = setup.order;
      options.window.keep_order = setup.keep_order;
      options.contact_at_start = setup.contact_at_start;
      options.adapt_to_link = true;
      options.fresh_share = setup.fresh_share;
      options.link = world_.uplinks->link_of(setup.name);
      options.expire_after = [this](const DueRecord& due) { return scenario_.record(due.sequence).expire_after; };
      loop.checks.started(options.link);
      loop.target = std::make_unique<SimulatedTarget>(world_, index, loop.checks, options.link);
      loop.forwarder = std::make_unique<Forwarder>(spool_.spool(), *loop.target, timeline_, std::move(options),
                                                   scenario_.seed * 1000 + 2 * starts_ + index);
      if (loop.held) loop.forwarder->hold();
      loop.forwarder->on_wake([this, index] { wake(index); });
    }
    obey_uplink_command();
    world_.read_uplink();
  }

  void stop() {
    for (Loop& loop : loops_) {
      loop.checks.stopped();
      loop.forwarder.reset();
      loop.target.reset();
    }
    world_.uplinks.reset();
  }

  void begin_to_stop() {
    stopping_ = true;
    for (std::size_t index = 0; index < loops_.size() && world_.uplinks; ++index) {
      loops_[index].forwarder->finish();
      loops_[index].forwarder->interrupt();
      timeline_.wake(index, world_.now());
    }
  }

  void finish() {
    finished_ = true;
    begin_to_stop();
  }

  void wake(std::size_t index) {
    loops_[index].woken = true;
    if (loops_[index].sleep_ends) timeline_.wake(index, world_.now());
  }

  void run_forwarder(std::size_t index) {
    Loop& loop = loops_[index];
    for (int at_once = 0; !stopping_;) {
      const Nanoseconds began = world_.now();
      world_.monitor();
      loop.checks.step_begins();
      loop.woken = false;
      const Result<Nanoseconds> sleep = loop.forwarder->step();
      CHECK(sleep.ok());
      if (stopping_) break;
      const ForwarderStatus status = loop.forwarder->status();
      world_.read_uplink();
      if (world_.journal.tracing) trace_status(index, status);
      loop.checks.step_ended(*sleep, status);
      check_end();
      if (!loop.woken && *sleep > 0s && !stopping_) {
        loop.sleep_ends = world_.now() + *sleep;
        timeline_.wait_until(*sleep < poll_interval() ? world_.now() + *sleep : skip_to(loop, status, *sleep));
        loop.sleep_ends.reset();
      }
      at_once = world_.now() == began ? at_once + 1 : 0;
      if (at_once < kMostStepsAtOnce && ++steps_ < kMostSteps) continue;
      world_.journal.fail(Rule::d1, world_.now(), status.target, "the forwarder steps without end");
      finish();
    }
  }

  // When the next step can have something to do.
  Nanoseconds skip_to(const Loop& loop, const ForwarderStatus& status, Nanoseconds sleep) const {
    const Nanoseconds now = world_.now(), idle = now - std::max(loop.checks.active_at(), changed_at_);
    Nanoseconds stride = idle < kEveryStepFor ? sleep : std::min(idle, kLongestStride);
    if (status.state == ForwarderState::flowing) stride /= 16;  // it waits for the rate
    if (status.next_attempt) stride = std::min(stride, *status.next_attempt - timeline_.monotonic());
    stride = std::min({stride, status.link.waits_for.value_or(kNever), world_.uplink.changes_in.value_or(kNever)});
    if (world_.uplink.budget) stride = std::min(stride, world_.uplink.budget->renews_in);
    return now + std::max({stride, sleep, idle < kEveryStepFor ? sleep : loop.forwarder->idle_sleep()});
  }

  void trace_status(std::size_t index, const ForwarderStatus& status) {
    constexpr std::array kWaits = {"none", "closed", "no_route", "gathering", "budget", "stick"};
    constexpr std::array kStates = {"open", "urgent_only", "closed"};
    const auto wait = static_cast<std::size_t>(status.link.wait);
    const std::string text = fmt::format("{}, code '{}', wait {}, uplink {}", forwarder_state_text(status.state),
                                         status.window.code, wait < kWaits.size() ? kWaits.at(wait) : "other",
                                         kStates.at(static_cast<std::size_t>(world_.uplink.state)));
    const std::string codes = alerts(index);
    if (std::exchange(loops_[index].shown, text + codes) == text + codes) return;
    const Nanoseconds next = status.next_attempt ? *status.next_attempt - timeline_.monotonic() : 0s;
    world_.journal.note(world_.now(), status.target, "status {}, {} pending, next in {:.1f} s, {} B spent, alerts: {}",
                        text, spool_.waiting(index).records, to_seconds(status.link.waits_for.value_or(next)),
                        world_.uplink.budget ? world_.uplink.budget->spent : 0, codes);
  }

  bool is_drained() const { return spool_.waiting(0).records + spool_.waiting(loops_.size() - 1).records == 0; }

  void check_end() {
    if (!healthy_ || !is_drained()) return;
    drained_at_ = std::min(drained_at_, world_.now());
    if (world_.now() - std::max(drained_at_, world_.started_at) < kAlertsEndWithin) return;
    for (std::size_t index = 0; index < loops_.size(); ++index) {
      if (const std::string codes = alerts(index); !codes.empty())
        world_.journal.fail(Rule::d7, world_.now(), scenario_.targets[index].name,
                            "alerts remain after everything has drained: {}", codes);
    }
    finish();
  }

  void kick(std::size_t index) {
    loops_[index].checks.kicked();
    if (world_.uplinks) loops_[index].forwarder->kick();
  }

  void hurry() {
    for (Loop& loop : loops_) {
      loop.checks.hurried();
      if (world_.uplinks) loop.forwarder->hurry();
    }
  }

  // A command that comes while the device is down waits for the start.
  void obey_uplink_command() {
    if (!world_.uplinks || !uplink_command_) return;
    const bool opens = std::exchange(uplink_command_, std::nullopt) == EventKind::sync;
    if (Uplink* uplink = world_.config ? world_.uplinks->find(world_.config->name) : nullptr)
      CHECK((opens ? uplink->open(10min, std::nullopt) : uplink->close()).ok());
    for (std::size_t index = 0; index < loops_.size() && opens; ++index) kick(index);
  }

  void set_held(std::size_t index, bool held) {
    Loop& loop = loops_[index];
    loop.held = held;
    loop.checks.set_held(held);
    if (!held) loop.checks.kicked();
    if (world_.uplinks) held ? loop.forwarder->hold() : loop.forwarder->resume();
  }

  void apply_to_spool(const Event& event) {
    const Record& record = scenario_.record(static_cast<Sequence>(event.value));
    const bool arrives = event.kind == EventKind::arrival;
    if (arrives) spool_.add(record, timeline_.wall());
    if (!arrives && !spool_.expire(record)) return;
    world_.journal.note(world_.now(), "", "{} #{} {} {} B, priority {}", event_text(event.kind), record.sequence,
                        kSubjects.at(record.subject), record.bytes, record.priority);
    for (std::size_t index = 0; index < loops_.size(); ++index) {
      arrives ? loops_[index].checks.arrived(record) : loops_[index].checks.expired(record);
      if (world_.uplinks && loops_[index].forwarder->wants_records()) wake(index);
    }
  }

  void apply_to_link(const Event& event) {
    if (event.kind == EventKind::cut) return link_.cut();
    if (event.kind == EventKind::speed) {
      world_.disturbed_at = world_.now();
      return link_.set_speed(static_cast<double>(event.value));
    }
    const Fault& fault = scenario_.faults.at(static_cast<std::size_t>(event.value));
    if (world_.journal.tracing) world_.journal.note(world_.now(), "", "  {}", fault.text());
    if (fault.effect == Effect::slow || fault.effect == Effect::hangs) world_.disturbed_at = world_.now();
    event.kind == EventKind::fault_begins ? link_.begin_fault(fault) : link_.end_fault(fault);
  }

  void apply_to_device(const Event& event) {
    const auto target = static_cast<std::size_t>(event.value);
    switch (event.kind) {
      case EventKind::restart:
        downtime_ = std::chrono::seconds(event.value);
        link_.reboot();
        spool_.restart();
        return begin_to_stop();
      case EventKind::lift_budget:
        budget_lifted_ = true;
        [[fallthrough]];
      case EventKind::reload:
        return begin_to_stop();
      case EventKind::kick:
        return kick(target);
      case EventKind::hurry:
        return hurry();
      case EventKind::hold:
      case EventKind::resume:
        return set_held(target, event.kind == EventKind::hold);
      case EventKind::close_uplink:
      case EventKind::sync:
        uplink_command_ = event.kind;
        return obey_uplink_command();
      case EventKind::clock_trust:
        world_.clock_changed_at = world_.now();
        return timeline_.set_trusted(event.value != 0);
      case EventKind::clock_step:
        world_.clock_changed_at = world_.now();
        return timeline_.step_wall(std::chrono::seconds(event.value));
      case EventKind::healthy:
        healthy_ = true;
        return;
      case EventKind::deadline:
        if (is_drained()) return;
        world_.journal.fail(Rule::d1, world_.now(), "", "records are still pending after a healthy week");
        return finish();
      default:
        return apply_to_link(event);
    }
  }

  void apply(const Event& event) {
    if (finished_) return;
    if (event.kind == EventKind::arrival || event.kind == EventKind::expiry) {
      apply_to_spool(event);
    } else {
      world_.journal.note(world_.now(), "", "{} {}", event_text(event.kind), event.value);
      changed_at_ = world_.now();
      apply_to_device(event);
      world_.read_uplink();
    }
    for (std::size_t index = 0; index < loops_.size(); ++index) {
      loops_[index].checks.observe();
      // A forwarder whose steps were being skipped notices the event at its next poll.
      if (const auto ends = loops_[index].sleep_ends)
        timeline_.wake(index, *ends > world_.now() ? *ends : world_.now() + time_to_notice(event));
    }
  }

  const Scenario& scenario_;
  Timeline timeline_;
  Link link_;
  SpoolModel spool_;
  World world_;
  std::deque<Loop> loops_;
  std::uint64_t starts_ = 0;
  int steps_ = 0;
  std::optional<EventKind> uplink_command_;
  bool stopping_ = false, healthy_ = false, budget_lifted_ = false, finished_ = false;
  Nanoseconds downtime_{0}, changed_at_{0}, drained_at_ = kNever;
};

}  // namespace

void simulate(const Scenario& scenario, Journal& journal) {
  Device(scenario, journal).run();
}

}  // namespace holdfast::sim
