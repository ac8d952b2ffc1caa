#include "appliance/gateway/unload/unload_sink.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <thread>
#include <utility>

#include "appliance/base/progress.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/target_state.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kOptionalTargetWait = std::chrono::seconds(30), kRelayStopWait = std::chrono::seconds(5);

// A stick is faster than a link, so the spool can be full only until its next flush or delivery.
constexpr Nanoseconds kSpoolSpaceWait = std::chrono::seconds(3), kSpoolSpacePoll = std::chrono::milliseconds(200);

class SpoolUnloadSink final : public UnloadSink {
 public:
  SpoolUnloadSink(StoreUnloaded store, CarryReport& report) : store_(std::move(store)), report_(report) {}

  Concluded deliver(const UnloadedBundle& unloaded, std::vector<std::optional<Outcome>> earlier) override {
    earlier.resize(unloaded.bundle->content.records.size());
    const Outcome unstored =
        with_detail(hold_target(refusal_code(Refusal::gateway_busy).code), "the unload has failed; unload again");
    std::vector<Outcome> outcomes;
    outcomes.reserve(earlier.size());
    for (const std::optional<Outcome>& outcome : earlier) outcomes.push_back(outcome.value_or(unstored));
    while (awaits_spool(outcomes) && !has_failed_) {
      attempt(unloaded, outcomes);
      if (!awaits_spool(outcomes) || Progress::now() - stored_at_ >= kSpoolSpaceWait) break;
      std::this_thread::sleep_for(kSpoolSpacePoll);
    }
    for (std::size_t index = 0; index < outcomes.size(); ++index) {
      if (earlier[index]) {
        report_.count("already_unloaded_records");
      } else if (is_accepted(outcomes[index])) {
        report_.count("delivered_records");
      } else {
        report_hold(*unloaded.bundle, index, outcomes[index]);
      }
    }
    Concluded concluded;
    concluded.push_back({unloaded.bundle, std::move(outcomes)});
    return concluded;
  }

  // The spool checks its marks (B3). The hub also finds them in the fleet's store, so a failure can be ignored.
  void note_report(const UnloadedBundle& unloaded) override { (void)store_(unloaded); }

 private:
  static bool awaits_spool(const std::vector<Outcome>& outcomes) {
    return std::ranges::count(outcomes, OutcomeKind::hold_target, &Outcome::kind) > 0;
  }

  // The ledger drops the records that an earlier attempt has stored (C4).
  void attempt(const UnloadedBundle& unloaded, std::vector<Outcome>& outcomes) {
    auto stored = store_(unloaded);
    has_failed_ = !stored;
    if (!stored) return report_.add(stored.error());
    for (std::size_t index = 0; index < outcomes.size(); ++index) {
      if (is_verdict(outcomes[index])) continue;
      outcomes[index] = std::move(stored->at(index));
      if (is_accepted(outcomes[index])) stored_at_ = Progress::now();
    }
  }

  void report_hold(const AuthenticBundle& bundle, std::size_t index, const Outcome& outcome) {
    const std::string& site = bundle.device.site;
    const auto first =
        first_subjects_.try_emplace({site, outcome.state}, bundle.content.records[index].envelope.subject);
    report_.count("returned_records");
    report_.add(CarrySeverity::temporary, outcome.state,
                fmt::format("from device {} not accepted (first subject: {}): {}", site, first.first->second,
                            explanation(outcome)),
                1, "record");
  }

  const StoreUnloaded store_;
  CarryReport& report_;
  bool has_failed_ = false;  // the remaining records are then held, and stay on the stick
  Nanoseconds stored_at_ = Progress::now();
  std::map<std::pair<std::string, std::string>, std::string> first_subjects_;  // by site and code
};

class RelayUnloadSink final : public UnloadSink {
 public:
  RelayUnloadSink(const GatewayConfig& config, std::unique_ptr<Relay> relay, CarryReport& report)
      : relay_(std::move(relay)), report_(report), delivery_(config, *relay_, report) {}

  void begin_file(bool is_repeat) override { delivery_.begin_file(is_repeat); }
  Concluded deliver(const UnloadedBundle& unloaded, std::vector<std::optional<Outcome>> earlier) override {
    return delivery_.deliver(unloaded.bundle, std::move(earlier));
  }
  Concluded end_file() override { return delivery_.end_file(); }

  void finish() override {
    report_targets();
    (void)relay_->drain(kOptionalTargetWait);
    for (const RelayTargetStatus& target : relay_->status()) {
      const bool missed = target.held + target.dropped + target.queued > 0;
      if (missed && !target.error.empty())
        report_.add(CarrySeverity::note, "target_error", fmt::format("target {}: {}", target.name, target.error));
      if (missed && !target.required)
        report_.add(CarrySeverity::note, "target_left_behind",
                    "optional target " + target.name + " missed some records");
    }
    relay_->stop();
    if (!relay_->stopped_within(kRelayStopWait)) {
      [[maybe_unused]] static const Relay* const hanging = relay_.release();
    }
  }

 private:
  void report_targets() {
    for (const RelayTargetStatus& target : relay_->status()) {
      if (target.skipped)
        report_.add(CarrySeverity::temporary, "unload_stopped",
                    "target " + target.name + " keeps failing, so its records were skipped; fix it, and unload again");
      for (const RetentionFinding& finding : target.retention) {
        if (std::string_view(finding.code) == kColumnNeverFilled)
          report_.add(CarrySeverity::note, finding.code, "target " + target.name + ": " + finding.text);
      }
    }
  }

  std::unique_ptr<Relay> relay_;
  CarryReport& report_;
  StickDelivery delivery_;
};

}  // namespace

std::unique_ptr<UnloadSink> make_spool_sink(StoreUnloaded store, CarryReport& report) {
  return std::make_unique<SpoolUnloadSink>(std::move(store), report);
}

std::unique_ptr<UnloadSink> make_relay_sink(const GatewayConfig& config, const std::optional<FileUser>& writer,
                                            CarryReport& report) {
  const auto prepare_thread = [writer](const TargetConfig& target) {
    if (writer && !target.traits().local_directory.empty()) access_files_as(*writer);
  };
  auto relay = std::make_unique<Relay>(config, RelayMode::plain, make_target, prepare_thread);
  return std::make_unique<RelayUnloadSink>(config, std::move(relay), report);
}

}  // namespace holdfast
