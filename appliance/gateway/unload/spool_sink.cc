#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <thread>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/unload/unload_sink.h"
#include "forwarder/bundle/receipt.h"

namespace holdfast {
namespace {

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

}  // namespace

std::unique_ptr<UnloadSink> make_spool_sink(StoreUnloaded store, CarryReport& report) {
  return std::make_unique<SpoolUnloadSink>(std::move(store), report);
}

}  // namespace holdfast
