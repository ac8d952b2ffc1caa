#include "tests/delivery_sim/hub_commands.h"

#include <algorithm>
#include <random>

#include "forwarder/delivery/forwarder.h"
#include "forwarder/encoding/utc_time.h"
#include "tests/delivery_sim/spool_model.h"

namespace holdfast::sim {
namespace {

class CommandedDevice final : private Target, private Clock, private Downlink {
 public:
  CommandedDevice(std::uint64_t seed, Journal& journal) : journal_(journal), random_(seed) {
    scenario_.targets.resize(1);
    window_.keep_order = seed % 2 == 0;
    window_.drain = below(2) == 0 ? Drain::fifo : Drain::priority;
    const bool has_readings = below(3) == 0;
    if (!has_readings && below(3) == 0) window_.records = 1 + below(3);
    add_records(has_readings);
    outage_ = static_cast<Outage>(below(5));
    outage_from_ = std::chrono::seconds(below(200));
    outage_until_ = outage_from_ + std::chrono::seconds(outage_ == Outage::none ? 0 : below(900));
    spool_ = std::make_unique<SpoolModel>(scenario_, [this](std::size_t, const Settlement& one) { note_settled(one); });
    spool_->on_due = [this](DueRecord& due) {
      if (!is_command(due.sequence)) return;
      due.key.insert(0, kHubKeyPrefix);
      const Nanoseconds deadline = kWallAtStart + items_.at(due.sequence).deadline;
      due.envelope.headers.push_back({std::string(kExpiresHeader), format_time(deadline.count())});
    };
    spool_->on_expire = [this](Sequence sequence) {
      expect(now_ >= items_.at(sequence).deadline, Rule::d6, "#{} expired early", sequence);
      spool_->expire(scenario_.record(sequence));
      end(sequence);
    };
    spool_->on_sync = [this] { has_unsynced_ = false; };
  }

  void run() {
    for (const Nanoseconds until : {Nanoseconds(std::chrono::seconds(below(400))), Nanoseconds(2h)}) {
      spool_->restart();
      ForwarderOptions options{SpoolModel::number_of(0), "app", window_};
      options.downlink = std::shared_ptr<Downlink>(std::shared_ptr<void>(), static_cast<Downlink*>(this));
      Forwarder forwarder(spool_->spool(), *this, *this, options, random_());
      run_until(forwarder, until);
    }
    for (const auto& [sequence, item] : items_) expect(item.has_ended, Rule::d1, "#{} still waits", sequence);
  }

 private:
  enum class Kind : std::uint8_t { good, fails_once, rejected_once, always_fails, not_found, unanswered, reading };
  enum class Outage : std::uint8_t { none, down, busy, bad_gateway, throttled };
  struct Item {
    Kind kind = Kind::good;
    Nanoseconds deadline = 24h;
    int attempts = 0;  // outside the outage
    bool has_ended = false, is_accepted = false;
  };

  std::size_t below(std::size_t limit) { return random_() % limit; }
  template <typename... Values>
  void expect(bool holds, Rule rule, std::string_view format, const Values&... values) {
    if (!holds) journal_.fail(rule, now_, "", format, values...);
  }
  bool is_command(Sequence sequence) const { return items_.at(sequence).kind != Kind::reading; }

  // The last one stands for `stop`. Readings may share a subject with commands.
  void add_records(bool has_readings) {
    const Sequence count = 2 + below(30);
    Nanoseconds at{0};
    for (Sequence sequence = 1; sequence <= count; ++sequence) {
      if (below(3) == 0) at += std::chrono::seconds(below(100));
      scenario_.records.push_back({sequence, at, below(3), static_cast<Priority>(2 + below(3)), 200});
      Item& item = items_[sequence];
      if (sequence == count) break;
      if (below(2) == 0) item.kind = static_cast<Kind>(below(6));
      if (has_readings && below(2) == 0) item.kind = Kind::reading;
      if (below(6) == 0) item.deadline = at + std::chrono::seconds(below(120));
    }
  }

  void run_until(Forwarder& forwarder, Nanoseconds until) {
    pass_until(now_);
    for (int at_once = 0; now_ < until && journal_.violations.empty();) {
      const Nanoseconds began = now_;
      const Sequence known = spool_->next_sequence();
      const std::uint64_t removals = spool_->removals();
      const Result<Nanoseconds> sleep = forwarder.step();
      CHECK(sleep.ok());
      expect(!has_unsynced_, Rule::d4, "a crash would now repeat a command");
      if (known == spool_->next_sequence() && removals == spool_->removals())
        pass_until(std::min({now_ + *sleep, until, forwarder.wants_records() ? next_arrival() : kNever}));
      at_once = now_ == began ? at_once + 1 : 0;
      expect(at_once < 1000, Rule::d1, "the forwarder steps without end");
    }
  }
  Nanoseconds next_arrival() const {
    const Sequence next = spool_->next_sequence();
    return next > scenario_.records.size() ? kNever : scenario_.record(next).at;
  }
  void pass_until(Nanoseconds time) {
    while (next_arrival() <= time) {
      now_ = std::max(now_, next_arrival());
      spool_->add(scenario_.record(spool_->next_sequence()), wall());
    }
    now_ = std::max(now_, time);
  }

  // Zero if there is none.
  Sequence next_command_after(Sequence sequence) const {
    while (++sequence < spool_->next_sequence()) {
      if (is_command(sequence) && !items_.at(sequence).has_ended) return sequence;
    }
    return 0;
  }
  void end(Sequence sequence) {
    items_.at(sequence).has_ended = true;
    if (is_command(sequence)) last_ended_at_ = now_;
  }
  void note_settled(const Settlement& settlement) {
    const Sequence sequence = settlement.sequence, next = next_command_after(sequence);
    const Item& item = items_.at(sequence);
    journal_.note(now_, "", "#{} is settled", sequence);
    const bool never_works = item.kind > Kind::rejected_once && item.kind != Kind::reading;
    const bool may_fail = never_works ? item.attempts >= 3 && next != 0 : item.kind == Kind::rejected_once;
    expect(settlement.fate == Fate::rejected ? may_fail : item.is_accepted, Rule::d1, "#{} was given up", sequence);
    if (is_command(sequence) && next != 0) {
      const Nanoseconds since = std::max({last_ended_at_, scenario_.record(next).at, outage_until_});
      const bool is_plain = outage_ == Outage::none && !has_unclear_failure_;
      expect(now_ - since <= (is_plain ? 30s : 10min), Rule::d1, "#{} has blocked the next command for {:.0f} s",
             sequence, to_seconds(now_ - since));
    }
    has_unsynced_ = has_unsynced_ || is_command(sequence);
    end(sequence);
  }

  bool is_in_outage() const { return now_ >= outage_from_ && now_ < outage_until_; }
  Outcome respond(Item& item) {
    const auto status = [](int number) { return with_response(retry("server_error"), {number}); };
    if (is_in_outage() && outage_ == Outage::throttled) return retry("throttled", 5s);
    if (is_in_outage()) return status(outage_ == Outage::busy ? 503 : 502);
    const bool is_first = item.attempts++ == 0;
    if (item.kind == Kind::always_fails || (item.kind == Kind::fails_once && is_first)) return status(500);
    if (item.kind == Kind::rejected_once && is_first) return rejected(Reason::rejected);
    if (item.kind != Kind::not_found && item.kind != Kind::unanswered) return accepted();
    has_unclear_failure_ = true;
    return item.kind == Kind::not_found ? hold_target("no_endpoint") : retry("no_answer");
  }
  Result<void> probe() override {
    if (is_in_outage() && outage_ == Outage::down) return Error{ErrorKind::unavailable, "connection refused"};
    return {};
  }
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    for (std::size_t place = 0; place < window.size(); ++place, window = grown(window)) {
      HOLDFAST_TRY(probe());
      const Sequence sequence = window[place].record->sequence;
      Item& item = items_.at(sequence);
      if (is_command(sequence)) {
        expect(sequence == next_command_after(0), Rule::d5, "#{} is out of order", sequence);
        expect(item.kind != Kind::rejected_once || item.attempts == 0, Rule::d5, "#{} was rejected before", sequence);
        expect(!has_unsynced_, Rule::d4, "#{} follows a result that is not durable", sequence);
        expect(now_ < item.deadline, Rule::d6, "#{} is late", sequence);
      }
      const Outcome outcome = respond(item);
      journal_.note(now_, "", "#{} of kind {}: {}", sequence, static_cast<int>(item.kind), explanation(outcome));
      item.is_accepted = is_accepted(outcome);
      pass_until(now_ + 20ms);
      report(place, outcome);
    }
    return {};
  }

  Nanoseconds monotonic() const override { return now_ + 100s; }
  WallTime wall() const override { return {kWallAtStart + now_, true}; }
  DownlinkState state() const override { return {}; }
  void note_wait(DownlinkWait /*wait*/, const std::string& /*cause*/) override {}
  std::optional<Nanoseconds> hub_clock_offset() const override { return kWallAtStart - 100s; }
  void want_hub_clock() override {}
  void on_wake(std::function<void()> /*wake*/) override {}

  Journal& journal_;
  std::mt19937_64 random_;
  Scenario scenario_;
  WindowOptions window_;
  std::map<Sequence, Item> items_;
  std::unique_ptr<SpoolModel> spool_;
  Outage outage_ = Outage::none;
  Nanoseconds now_{0}, outage_from_{0}, outage_until_{0}, last_ended_at_{0};
  bool has_unsynced_ = false, has_unclear_failure_ = false;
};

}  // namespace

void run_hub_commands(std::uint64_t seed, Journal& journal) {
  constexpr std::uint64_t kDevicesPerSeed = 10;
  for (std::uint64_t device = 0; device < kDevicesPerSeed && journal.violations.empty(); ++device)
    CommandedDevice(seed * kDevicesPerSeed + device, journal).run();
}

}  // namespace holdfast::sim
