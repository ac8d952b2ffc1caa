#include "tests/delivery_sim/refills.h"

#include <algorithm>
#include <deque>
#include <random>

#include "appliance/service/refill/refill_sender.h"
#include "forwarder/delivery/forwarder.h"
#include "forwarder/uplink/uplinks.h"
#include "tests/delivery_sim/link.h"
#include "tests/delivery_sim/spool_model.h"
#include "tests/delivery_sim/uplink_store_model.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast::sim {
namespace {

constexpr double kRefillBudget = 300'000, kRefillConnectBytes = 2000, kRefillLinkSpeed = 8000;
constexpr std::size_t kKeptRecordBytes = 1000, kNewRecordBytes = 300;
constexpr RefillId kSimulatedRefill = 7;

struct RefillSetup {
  WindowOptions window{};
  UplinkConfig uplink{};
  std::size_t kept = 0, subjects = 1;
  bool is_hub = false;            // the new records come from the same site as the copies
  std::deque<Record> arrivals{};  // by time, without sequences
};

// The device, its kept records and its hub. Copies and new records get their sequences as they are committed.
class RefillingDevice : private Target, private TargetRefills, private Clock {
 public:
  static RefillingDevice*& current() {
    static RefillingDevice* device = nullptr;
    return device;
  }

  // `scenario` has a slot for each record and each copy.
  RefillingDevice(Scenario& scenario, Journal& journal, RefillSetup setup)
      : scenario_(scenario),
        journal_(journal),
        setup_(std::move(setup)),
        timeline_(scenario, [](const Event&) {}),
        link_(scenario, timeline_),
        spool_(scenario, [this](std::size_t, const Settlement& one) { queued_ -= is_copy(one.sequence) ? 1U : 0U; }) {
    current() = this;
    erase_uplink_state();
    spool_.on_sync = [] {};
    spool_.on_due = [this](DueRecord& due) {
      due.refill = is_copy(due.sequence) ? kSimulatedRefill : 0;
      if (setup_.is_hub) due.envelope.provenance.emplace().site = "site-1";
    };
    restart();
  }
  ~RefillingDevice() override { current() = nullptr; }
  RefillingDevice(const RefillingDevice&) = delete;
  RefillingDevice& operator=(const RefillingDevice&) = delete;

  void restart() {
    disconnect();
    forwarder_.reset();
    spool_.restart();
    const Clock& clock = *this;
    TargetConfig target;
    target.name = "office";
    target.uplinks = {setup_.uplink.name};
    uplinks_.emplace(std::span(&setup_.uplink, 1), std::span(&target, 1), UplinkEnvironment{files_, clock, link_});
    sender_.emplace(spool_.spool(), spool_options_, clock, KeptQuery{SpoolModel::number_of(0)}, RefillRouting());
    ForwarderOptions options{SpoolModel::number_of(0), target.name, setup_.window};
    options.adapt_to_link = true;
    options.link = uplinks_->link_of(target.name);
    options.refills = std::shared_ptr<TargetRefills>(std::shared_ptr<void>(), static_cast<TargetRefills*>(this));
    forwarder_.emplace(spool_.spool(), static_cast<Target&>(*this), clock, std::move(options), scenario_.seed);
  }
  void run_until(Nanoseconds end) {
    for (int at_once = 0; now_ < end && journal_.violations.empty();) {
      const Nanoseconds began = now_;
      const std::size_t unsent = setup_.arrivals.size();
      const Result<Nanoseconds> sleep = forwarder_->step();
      CHECK(sleep.ok());
      uplinks_->monitor();
      const Nanoseconds wakes_at = now_ + (*sleep == LinkGate::kPollEvery ? forwarder_->idle_sleep() : *sleep);
      if (unsent == setup_.arrivals.size())
        pass_until(std::min({wakes_at, end, unsent == 0 ? kNever : setup_.arrivals.front().at}));
      at_once = now_ == began ? at_once + 1 : 0;
      expect(at_once < 1000, Rule::d1, "the forwarder steps without end");
    }
  }
  void expect_done() {
    expect(refill_.state == RefillState::done && copies_ == setup_.kept, Rule::d1,
           "the refill is {}, and {} of {} copies have arrived", refill_state_name(refill_.state), copies_,
           setup_.kept);
    expect(spool_.waiting(0).records == 0, Rule::d1, "{} records still wait", spool_.waiting(0).records);
  }

  KeptPage read_kept(KeptCursor& cursor, Amount most) const {
    KeptPage page;
    const std::size_t count = std::clamp<std::size_t>(most.bytes / kKeptRecordBytes, 1, most.records);
    while (page.records.size() < count && cursor.after < setup_.kept) {
      DueRecord& record = page.records.emplace_back();
      record.sequence = ++cursor.after;
      record.bytes = kKeptRecordBytes;
    }
    page.is_last = cursor.after == setup_.kept;
    return page;
  }
  void commit_copy(const Arrival& copy) {
    const Sequence kept = parse_copy_key(copy.identity.key).value_or(CopyKey()).sequence;
    commit({0, now_, subject_number(kept), copy.priority, kKeptRecordBytes, 0s, 1});
    ++queued_;
    expect(queued_ <= setup_.window.records, Rule::d8, "{} copies are queued", queued_);
  }
  std::size_t queued() const { return queued_; }

  bool holds_copies = false;

 private:
  template <typename... Values>
  void expect(bool holds, Rule rule, std::string_view format, const Values&... values) {
    if (!holds) journal_.fail(rule, now_, "", format, values...);
  }
  bool is_copy(Sequence sequence) const { return scenario_.record(sequence).site != 0; }
  std::size_t subject_number(std::size_t number) const {
    return number % setup_.subjects == 0 ? 0 : kSubjects.size() + number % setup_.subjects;
  }
  void commit(Record record) {
    record.sequence = spool_.next_sequence();
    spool_.add(scenario_.records.at(record.sequence - 1) = record, wall());
  }

  Nanoseconds monotonic() const override { return now_ + 100s; }
  WallTime wall() const override { return {kWallAtStart + now_, true}; }
  void pass_until(Nanoseconds time) {
    now_ = std::max(now_, time);
    for (; !setup_.arrivals.empty() && setup_.arrivals.front().at <= now_; setup_.arrivals.pop_front())
      commit(setup_.arrivals.front());
  }

  RefillReport report() const override { return {}; }
  Result<void> follow(const std::optional<RefillOrder>& /*order*/) override { return {}; }
  bool has_work() const override { return !has_ended(refill_.state); }
  Result<RefillStep> step(const CopyAllowance& allowance) override { return sender_->step(refill_, allowance); }
  void note_settled(RefillId /*id*/, const Outcome& outcome) override { sender_->note_settled(refill_, outcome); }

  double& spent_today() { return spent_by_day_[now_ / 24h]; }
  void carry(double size) {
    link_.carry(socket_, size);
    spent_today() += size;
    pass_until(now_ + from_seconds(size / kRefillLinkSpeed));
  }
  Result<void> connect() {
    if (socket_ >= 0 && !link_.socket(socket_).broken) return {};
    disconnect();
    socket_ = link_.open_socket(0);
    if (!ConnectScope::current()->admit_connection(socket_, {})) return Error{ErrorKind::unavailable, "no connection"};
    carry(kRefillConnectBytes);
    return {};
  }
  void disconnect() override {
    if (socket_ >= 0) link_.socket(std::exchange(socket_, -1)).closed = true;
  }
  Outcome respond_to_copy(Sequence sequence) {
    if (holds_copies) return hold_lane("gateway_busy");
    ++copies_;
    // A copy that the hub has held is an ordinary retry.
    expect(!setup_.uplink.budget || sequence < first_unheld_ || spent_today() <= 0.55 * kRefillBudget, Rule::d4,
           "a copy was sent after {} B of the budget", spent_today());
    return accepted();
  }
  Outcome respond_to_new(const Record& record) {
    const Nanoseconds one_window =
        from_seconds(static_cast<double>(setup_.window.records * kKeptRecordBytes) / kRefillLinkSpeed);
    const bool goes_first = record.urgent() && setup_.window.drain == Drain::priority;
    expect(now_ - record.at <= 15s + (goes_first ? 0s : one_window), goes_first ? Rule::d2 : Rule::d1,
           "#{} waited {:.0f} s for copies", record.sequence, to_seconds(now_ - record.at));
    return accepted();
  }
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    HOLDFAST_TRY(connect());
    for (std::size_t place = 0; place < window.size(); ++place) {
      const Record& record = scenario_.record(window[place].record->sequence);
      carry(static_cast<double>(record.bytes));
      if (holds_copies) first_unheld_ = spool_.next_sequence();
      const Outcome outcome = is_copy(record.sequence) ? respond_to_copy(record.sequence) : respond_to_new(record);
      journal_.note(now_, "", "{} #{} of subject {}: {}", is_copy(record.sequence) ? "copy" : "record", record.sequence,
                    record.subject, is_accepted(outcome) ? "accepted" : "held");
      report(place, outcome);
      window = grown(window);
    }
    return {};
  }

  Scenario& scenario_;
  Journal& journal_;
  RefillSetup setup_;
  Timeline timeline_;
  Link link_;
  SpoolModel spool_;
  SimulatedFileSystem files_;
  const SpoolOptions spool_options_{};
  StoredRefill refill_{.id = kSimulatedRefill};
  std::size_t queued_ = 0, copies_ = 0;
  Sequence first_unheld_ = 0;
  std::map<std::int64_t, double> spent_by_day_;
  int socket_ = -1;
  Nanoseconds now_{0};
  std::optional<RefillSender> sender_;
  std::optional<Uplinks> uplinks_;
  std::optional<Forwarder> forwarder_;
};

}  // namespace

void run_refill(std::uint64_t seed, Journal& journal) {
  std::mt19937_64 random(seed);
  const auto between = [&](std::size_t least, std::size_t most) { return least + random() % (most - least + 1); };
  const bool is_metered = between(0, 1) == 1;
  RefillSetup setup{.kept = is_metered ? 240 : between(500, 3000), .subjects = between(0, 1) == 1 ? between(2, 40) : 1};
  setup.window.drain = between(0, 1) == 1 ? Drain::priority : Drain::fifo;
  setup.window.keep_order = between(0, 2) == 0;
  setup.window.records = between(16, 400);
  setup.uplink.name = "cell";
  if (is_metered) {
    Budget& budget = setup.uplink.budget.emplace();
    budget.bytes = static_cast<std::uint64_t>(kRefillBudget);
    budget.period.unit = BudgetPeriod::Unit::day;
    budget.gather = 0s;
  }
  // On a budget, new records and their connections take a fifth of it.
  const Nanoseconds pause = is_metered ? Nanoseconds(1h) : 7s, end = is_metered ? Nanoseconds(96h) : 20min;
  for (Nanoseconds at = 3s; at < end - pause; at += pause) {
    const bool is_alarm = between(0, 4) == 0;
    setup.arrivals.push_back(
        {0, at, is_alarm ? kAlarms : 0, is_alarm ? kUrgentPriority : Priority{4}, kNewRecordBytes});
  }
  setup.is_hub = !is_metered && seed % 2 == 0;
  journal.note(0s, "", "refill of {} records in {} subjects, window {}, budget {}, keep_order {}, hub {}", setup.kept,
               setup.subjects, setup.window.records, is_metered, setup.window.keep_order, setup.is_hub);
  Scenario scenario;
  scenario.seed = seed;
  scenario.targets.resize(1);
  scenario.records.resize(setup.kept + setup.arrivals.size());
  RefillingDevice device(scenario, journal, std::move(setup));

  const Nanoseconds held_from = std::chrono::seconds(between(0, 30));
  device.run_until(held_from);
  device.holds_copies = between(0, 2) > 0;
  device.run_until(held_from + end / 8);
  if (between(0, 1) == 1) device.restart();
  device.run_until(held_from + end / 5);
  device.holds_copies = false;
  device.run_until(end);
  device.expect_done();
}

}  // namespace holdfast::sim

// What the sender needs of the spool beyond spool_model.cc.
namespace holdfast {

const std::string& Spool::site() const {
  static const std::string name = "site-1";
  return name;
}

SpoolStatus Spool::status() const {
  return {};
}

Result<KeptPage> Spool::read_kept(const KeptQuery& /*query*/, KeptCursor& cursor, std::size_t max_records,
                                  std::size_t max_bytes) {
  return sim::RefillingDevice::current()->read_kept(cursor, {max_records, max_bytes});
}

Result<RouteNumber> Spool::copy_route(const std::vector<TargetNumber>& /*targets*/) {
  return RouteNumber{1};
}

Result<std::vector<Verdict>> Spool::put_batch(std::span<const Arrival> arrivals) {
  for (const Arrival& copy : arrivals) sim::RefillingDevice::current()->commit_copy(copy);
  Verdict stored;
  stored.kind = VerdictKind::accepted;
  return std::vector(arrivals.size(), stored);
}

Result<std::map<RefillId, HeldCopies>> Spool::held_copies() {
  return std::map<RefillId, HeldCopies>{{sim::kSimulatedRefill, {sim::RefillingDevice::current()->queued(), 0}}};
}

std::uint64_t Spool::dropped_copies(RefillId /*refill*/) const {
  return 0;
}

}  // namespace holdfast
