#include <fmt/format.h>

#include <utility>

#include "appliance/gateway/unload/unload_sink.h"
#include "forwarder/target_state.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kOptionalTargetWait = std::chrono::seconds(30), kRelayStopWait = std::chrono::seconds(5);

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

std::unique_ptr<UnloadSink> make_relay_sink(const GatewayConfig& config, const std::optional<FileUser>& writer,
                                            CarryReport& report) {
  const auto prepare_thread = [writer](const TargetConfig& target) {
    if (writer && !target.traits().local_directory.empty()) access_files_as(*writer);
  };
  auto relay = std::make_unique<Relay>(config, RelayMode::plain, make_target, prepare_thread);
  return std::make_unique<RelayUnloadSink>(config, std::move(relay), report);
}

}  // namespace holdfast
