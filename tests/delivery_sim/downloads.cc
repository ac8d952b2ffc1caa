#include "tests/delivery_sim/downloads.h"

#include <algorithm>
#include <deque>
#include <random>

#include "forwarder/delivery/forwarder.h"
#include "forwarder/uplink/uplinks.h"
#include "tests/delivery_sim/link.h"
#include "tests/delivery_sim/spool_model.h"
#include "tests/delivery_sim/uplink_store_model.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast::sim {
namespace {

constexpr double kDownloadBudget = 1'000'000, kConnectOnLink = 6000, kQuestionOnLink = 450, kDownloadSpeed = 8000;
constexpr std::size_t kCommandBytes = 300, kUploadBytes = 1000, kPhotoPartBytes = 16'384;

// The device, its source and its gateway. A message is committed as soon as it arrives.
class FetchingDevice : public ResumableTarget, public ReportingTarget, private Downlink, private Clock {
 public:
  // Without `poll`, it fetches no messages.
  FetchingDevice(const Scenario& scenario, Journal& journal, UplinkConfig uplink, std::optional<Nanoseconds> poll,
                 std::optional<Nanoseconds> heartbeat = std::nullopt)
      : scenario_(scenario),
        journal_(journal),
        uplink_(std::move(uplink)),
        timeline_(scenario, [](const Event&) {}),
        link_(scenario, timeline_),
        spool_(scenario, [](std::size_t, const Settlement&) {}) {
    erase_uplink_state();
    state_ = {.is_running = true, .takes_more = true, .answered_at = {}, .sync_at = {}, .poll = poll.value_or(0s)};
    const Clock& clock = *this;
    ForwarderOptions options{SpoolModel::number_of(0), "office", {.drain = Drain::priority}};
    TargetConfig target;
    target.name = options.name;
    target.uplinks = {uplink_.name};
    uplinks_.emplace(std::span(&uplink_, 1), std::span(&target, 1), UplinkEnvironment{files_, clock, link_});
    options.link = uplinks_->link_of(target.name);
    options.downlink = std::shared_ptr<Downlink>(std::shared_ptr<Downlink>(), static_cast<Downlink*>(this));
    options.fetches_messages = poll.has_value();
    options.heartbeat = heartbeat;
    options.contact_at_start = heartbeat.has_value();
    if (heartbeat) options.is_report_due = [] { return false; };
    forwarder_.emplace(spool_.spool(), static_cast<Target&>(*this), clock, std::move(options), scenario.seed);
  }

  void run_until(Nanoseconds end) {
    for (int at_once = 0; now_ < end && journal_.violations.empty();) {
      const Nanoseconds began = now_;
      const Result<Nanoseconds> sleep = forwarder_->step();
      CHECK(sleep.ok());
      uplinks_->monitor();
      // The forwarder polls each second, which would only make an idle day slow to simulate.
      pass(*sleep == LinkGate::kPollEvery ? forwarder_->idle_sleep() : *sleep);
      at_once = now_ == began ? at_once + 1 : 0;
      expect(at_once < 1000, Rule::d1, "the forwarder steps without end");
    }
  }
  void sync() {
    state_.sync_at = monotonic();
    forwarder_->kick();
  }
  Forwarder& forwarder() { return *forwarder_; }
  Nanoseconds now() const { return now_; }
  template <typename... Values>
  void expect(bool holds, Rule rule, std::string_view format, const Values&... values) {
    if (!holds) journal_.fail(rule, now_, "", format, values...);
  }

  std::deque<std::size_t> outbox;  // sizes
  bool cuts_downloads = false, holds_uploads = false, is_gateway_down = false;
  bool has_unreported_news = false;
  Nanoseconds reported_at{0};  // monotonic
  std::size_t contacts = 0;
  double bytes = 0, wasted = 0;
  std::size_t requests = 0, uploaded = 0, pauses = 0;
  Nanoseconds longest_urgent_delay{0}, longest_silence{0};
  DownlinkWait wait = DownlinkWait::none;

 private:
  Nanoseconds monotonic() const override { return now_ + 100s; }
  WallTime wall() const override { return {kWallAtStart + now_, true}; }
  void pass(Nanoseconds time) {
    now_ += time;
    while (spool_.next_sequence() <= scenario_.records.size() && scenario_.record(spool_.next_sequence()).at <= now_)
      spool_.add(scenario_.record(spool_.next_sequence()), wall());
  }

  DownlinkState state() const override { return state_; }
  void note_wait(DownlinkWait why, const std::string& /*cause*/) override { wait = why; }
  std::optional<Nanoseconds> hub_clock_offset() const override { return std::nullopt; }
  void want_hub_clock() override {}
  void on_wake(std::function<void()> /*wake*/) override {}
  bool has_news(bool /*waits_for_budget*/) override { return has_unreported_news; }
  bool has_reported(std::optional<Nanoseconds> since) const override { return reported_at >= since.value_or(0s); }
  void make_report_due() override { is_report_due_ = true; }

  void carry(double size) {
    link_.carry(socket_, size);
    bytes += size;
    pass(from_seconds(size / kDownloadSpeed));
  }
  Result<void> connect() {
    if (is_gateway_down) return Error{ErrorKind::unavailable, "no connection"};
    if (socket_ >= 0 && !link_.socket(socket_).broken) return {};
    disconnect();
    socket_ = link_.open_socket(0);
    if (!ConnectScope::current()->admit_connection(socket_, {})) return Error{ErrorKind::unavailable, "no connection"};
    carry(kConnectOnLink);
    return {};
  }
  void disconnect() override {
    if (socket_ >= 0) link_.socket(std::exchange(socket_, -1)).closed = true;
  }

  Result<void> contact() override {
    journal_.note(now_, "", "contact, with news {}, with a due report {}", has_unreported_news, is_report_due_);
    ++contacts;
    HOLDFAST_TRY(connect());
    note_answer(monotonic());
    carry(kQuestionOnLink);
    return {};
  }
  Result<void> fetch(std::size_t most) override {
    journal_.note(now_, "", "request for {} B of messages", most);
    const Nanoseconds asked_at = monotonic();
    const double before = bytes;
    HOLDFAST_TRY(connect());
    ++requests;
    std::size_t count = 0, size = 0;
    while (count < std::min<std::size_t>(outbox.size(), 64) && size + outbox[count] <= most) size += outbox[count++];
    carry(kQuestionOnLink + static_cast<double>(size));
    if (cuts_downloads && count > 0) {
      wasted += bytes - before;
      disconnect();
      return Error{ErrorKind::unavailable, "the connection was lost"};
    }
    outbox.erase(outbox.begin(), outbox.begin() + static_cast<std::ptrdiff_t>(count));
    state_.messages += count;
    note_answer(asked_at);
    state_.needs_answer = count > 0;
    return {};
  }
  void note_answer(Nanoseconds asked_at) {
    longest_silence = std::max(longest_silence, asked_at - state_.answered_at.value_or(asked_at));
    state_.answered_at = reported_at = asked_at;
    has_unreported_news = false;
    state_.next_bytes = outbox.empty() ? 0 : outbox.front();
    state_.needs_answer = is_report_due_ = false;
  }
  bool goes_in_parts(std::size_t size) const override { return size > 8 * kPhotoPartBytes; }
  std::size_t transfer_window() const override { return 0; }
  // Returns whether the gateway has the whole record. The scenario has only one that goes in parts.
  bool send_parts(std::size_t place, std::size_t size) {
    while (arrived_in_parts_ < size && !control()->should_pause()) {
      const std::size_t granted = control()->admit_part(place, 1, kPhotoPartBytes, size - arrived_in_parts_).bytes;
      CHECK(granted > 0);
      carry(static_cast<double>(granted));
      control()->end_part(place, granted, true);
      arrived_in_parts_ += granted;
    }
    return arrived_in_parts_ >= size;
  }
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    journal_.note(now_, "", "upload of {} records", window.size());
    HOLDFAST_TRY(connect());
    if (is_report_due_) note_answer(monotonic());
    for (std::size_t place = 0; place < window.size(); ++place) {
      const Record& record = scenario_.record(window[place].record->sequence);
      if (!goes_in_parts(record.bytes)) {
        carry(static_cast<double>(record.bytes));
      } else if (!send_parts(place, record.bytes)) {
        ++pauses;
        control()->note_paused(place);
        report(place, retry(""));
        continue;
      }
      if (record.urgent()) longest_urgent_delay = std::max(longest_urgent_delay, now_ - record.at);
      uploaded += holds_uploads ? 0 : 1;
      report(place, holds_uploads ? hold_target("refused") : accepted());
    }
    return {};
  }

  const Scenario& scenario_;
  Journal& journal_;
  const UplinkConfig uplink_;
  Timeline timeline_;
  Link link_;
  SpoolModel spool_;
  SimulatedFileSystem files_;
  DownlinkState state_;
  bool is_report_due_ = false;
  int socket_ = -1;
  std::size_t arrived_in_parts_ = 0;
  Nanoseconds now_{0};
  std::optional<Uplinks> uplinks_;
  std::optional<Forwarder> forwarder_;
};

class DownloadScript {
 public:
  DownloadScript(std::uint64_t seed, Journal& journal) : journal_(journal), random_(seed) {
    scenario_.seed = seed;
    scenario_.targets.resize(1);
    uplink_.name = "cell";
    uplink_.interface = seed % 2 == 0 ? "wwan0" : "";
  }

  // Uploads are held at the hub, or downloads are cut.
  void one_direction_fails() {
    const bool is_metered = between(0, 1) == 1, cuts_downloads = between(0, 1) == 1;
    if (is_metered) add_budget();
    add_readings(20, 1min);
    FetchingDevice device(scenario_, journal_, uplink_, 1min);
    device.outbox.assign(cuts_downloads ? 3 : 50, cuts_downloads ? between(300, 150'000) : kCommandBytes);
    const auto size = static_cast<double>(device.outbox.front());
    (cuts_downloads ? device.cuts_downloads : device.holds_uploads) = true;
    for (int sync = 1; cuts_downloads && sync <= 30; ++sync) {
      device.run_until(sync * 5min);
      device.sync();
    }
    device.run_until(cuts_downloads ? 3h : 5min);
    device.expect(cuts_downloads ? device.uploaded == 20 : device.outbox.empty(), Rule::d1,
                  "{} records were uploaded, and {} messages wait", device.uploaded, device.outbox.size());
    const double allowed = kDownloadBudget / 10 + std::max(size, 16'384.0) + 2 * kConnectOnLink;
    device.expect(!is_metered || device.wasted <= allowed, Rule::d4, "failed downloads have cost {} B", device.wasted);
    device.cuts_downloads = device.holds_uploads = false;
    device.run_until(is_metered ? 26h : 4h);
    device.expect(device.outbox.empty() && device.uploaded == 20, Rule::d1, "it has not recovered");
  }

  void both_are_busy() {
    add_readings(200, 0s);
    for (int alarm = 1; alarm <= 10; ++alarm)
      scenario_.records.push_back({scenario_.records.size() + 1, 40s + alarm * 9s, kAlarms, kUrgentPriority, 200});
    FetchingDevice device(scenario_, journal_, uplink_, 0s);
    device.outbox.assign(1000, between(600, 1200));
    device.run_until(5min);
    device.expect(device.outbox.empty() && device.uploaded == 210, Rule::d1, "one direction has not finished");
    device.expect(device.longest_urgent_delay <= 15s, Rule::d2, "an alarm waited {} s",
                  to_seconds(device.longest_urgent_delay));
    const std::size_t requests = device.requests;
    device.run_until(65min);
    device.expect(device.longest_silence <= 5min + 10s && device.requests - requests <= 13, Rule::d1,
                  "an idle hour had {} requests", device.requests - requests);
  }

  // The photo alone takes 500 s. Between its turns, a reply brings 13 messages.
  void photo_is_uploaded() {
    scenario_.records.push_back({1, 0s, 0, Priority{4}, 4'000'000});
    const Nanoseconds poll = std::chrono::seconds(between(1, 60));
    FetchingDevice device(scenario_, journal_, uplink_, poll);
    device.run_until(1min);
    device.outbox.assign(between(1, 100), 1200);
    device.run_until(4min);
    device.expect(device.outbox.empty() && device.longest_silence <= poll + 20s, Rule::d1,
                  "{} messages wait for a photo, and the device did not ask for {} s", device.outbox.size(),
                  to_seconds(device.longest_silence));
    device.run_until(10min);
    device.expect(device.uploaded == 1, Rule::d1, "the photo waits for the messages");
  }

  void urgent_photo_is_uploaded() {
    scenario_.records.push_back({1, 0s, kAlarms, kUrgentPriority, 1'000'000});
    FetchingDevice device(scenario_, journal_, uplink_, 5s);
    device.outbox.assign(3, kCommandBytes);
    device.run_until(3min);
    device.expect(device.uploaded == 1 && device.pauses == 0, Rule::d2, "an urgent photo paused {} times",
                  device.pauses);
    device.expect(device.outbox.empty(), Rule::d1, "messages still wait after the photo");
  }

  void budget_runs_out() {
    add_budget();
    scenario_.records.push_back({1, 2h, kAlarms, kUrgentPriority, 10'000});
    FetchingDevice device(scenario_, journal_, uplink_, 0s);
    device.outbox.assign(5, between(200'000, 250'000));
    device.run_until(2h - 1min);
    device.expect(device.bytes <= 0.8 * kDownloadBudget && device.outbox.size() <= 3, Rule::d4,
                  "{} B were spent, and {} messages wait", device.bytes, device.outbox.size());
    device.expect(device.wait == DownlinkWait::budget, Rule::d7, "the wait for the budget is not shown");
    device.run_until(3h);
    device.expect(device.uploaded == 1, Rule::d2, "the urgent reserve is gone");
    device.run_until(25h);
    device.expect(device.outbox.empty(), Rule::d1, "the next period has not fetched the rest");
  }

  void hours() {
    const std::string window = "02:00-03:00";
    uplink_.hours = *Schedule::parse({&window, 1});
    FetchingDevice device(scenario_, journal_, uplink_, 0s);
    device.outbox.assign(between(1, 200), kCommandBytes);
    device.run_until(2h - 10s);
    device.expect(device.bytes == 0, Rule::d4, "{} B were spent outside the hours", device.bytes);
    device.run_until(3h);
    device.expect(device.outbox.empty(), Rule::d1, "messages still wait after the hours");
  }

  // Quiet hours, news, a sync, and an outage of the gateway.
  void reports() {
    const bool is_metered = between(0, 1) == 1;
    if (is_metered) add_budget();
    add_readings(between(0, 3), 11min);
    const auto poll = between(0, 3) == 0 ? std::optional<Nanoseconds>(20min) : std::nullopt;
    FetchingDevice device(scenario_, journal_, uplink_, poll, 1h);
    device.run_until(3h + std::chrono::seconds(between(0, 3000)));
    device.expect(device.reported_at > 0s && device.longest_silence <= 2h && device.contacts <= 5, Rule::d7,
                  "{} contacts in the quiet hours", device.contacts);
    device.has_unreported_news = true;
    device.forwarder().hurry();
    device.run_until(device.now() + 1min);
    device.expect(!device.has_unreported_news, Rule::d7, "the news was not reported");
    const Nanoseconds reported_before = device.reported_at;
    if (is_metered) device.forwarder().ask_for_report();
    device.sync();
    device.run_until(device.now() + 20s);
    device.expect(device.reported_at > reported_before && !device.forwarder().status().may_report_soon, Rule::d7,
                  "a sync has sent no report");
    device.is_gateway_down = device.has_unreported_news = true;
    device.contacts = 0;
    device.run_until(device.now() + 2h);
    device.expect(device.contacts <= (is_metered ? 8U : 40U), Rule::d4, "{} contacts in an outage", device.contacts);
    device.is_gateway_down = false;
    if (between(0, 1) == 1) device.sync();
    device.run_until(device.now() + (is_metered ? 13h : 20min));
    device.expect(!device.has_unreported_news, Rule::d7, "no report has followed the outage");
  }

 private:
  std::size_t between(std::size_t least, std::size_t most) { return least + random_() % (most - least + 1); }
  void add_budget() {
    Budget& budget = uplink_.budget.emplace();
    budget.bytes = static_cast<std::uint64_t>(kDownloadBudget);
    budget.period.unit = BudgetPeriod::Unit::day;
    budget.gather = 10min;
  }
  void add_readings(Sequence count, Nanoseconds pause) {
    for (Sequence sequence = 1; sequence <= count; ++sequence)
      scenario_.records.push_back({sequence, static_cast<int>(sequence) * pause, 0, Priority{4}, kUploadBytes});
  }

  Journal& journal_;
  std::mt19937_64 random_;
  Scenario scenario_;
  UplinkConfig uplink_;
};

}  // namespace

void run_downloads(std::uint64_t seed, Journal& journal) {
  constexpr std::array kCases{
      &DownloadScript::one_direction_fails,     &DownloadScript::both_are_busy, &DownloadScript::one_direction_fails,
      &DownloadScript::budget_runs_out,         &DownloadScript::hours,         &DownloadScript::photo_is_uploaded,
      &DownloadScript::urgent_photo_is_uploaded};
  std::invoke(kCases.at(seed % kCases.size()), DownloadScript(seed, journal));
  if (journal.violations.empty()) DownloadScript(seed, journal).reports();
}

}  // namespace holdfast::sim
