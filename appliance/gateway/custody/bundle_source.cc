#include "appliance/gateway/custody/bundle_source.h"

#include <atomic>
#include <utility>

namespace holdfast {
namespace {

constexpr const char* kBundleSourceName = "devices";
constexpr std::size_t kBundleSourceBatch = 4096;  // the bundles of many devices share a sync

class BundleSource final : public Source {
 public:
  BundleSource(std::shared_ptr<BundleInbox> inbox, SpoolGate& gate) : inbox_(std::move(inbox)), gate_(gate) {}
  ~BundleSource() override { inbox_->close(); }

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override {
    if (inbox_->await(wait)) {
      if (const SpoolGate::Lease lease = gate_.try_enter()) inbox_->note_space(lease->spool->status());
    }
    std::vector<Incoming> records = inbox_->take(max);
    pulled_ += records.size();
    return records;
  }
  Result<void> acknowledge(std::span<const Incoming> committed) override {
    acknowledged_ += committed.size();
    inbox_->conclude(committed, true);
    return {};
  }
  bool decline(std::span<const Incoming> messages, std::string_view /*why*/) override {
    inbox_->conclude(messages, false);
    return true;
  }
  void pause(bool paused) override { inbox_->pause(paused); }
  void keep_alive() override {}  // the transports do that
  void interrupt() override { inbox_->interrupt(); }

  // The gateway reports the faults of its transports under their own codes.
  SourceStatus status() const override {
    SourceStatus status;
    status.name = kBundleSourceName;
    status.state = SourceState::flowing;
    status.pulled = pulled_;
    status.acknowledged = acknowledged_;
    return status;
  }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  SpoolGate& gate_;
  std::atomic<std::uint64_t> pulled_{0}, acknowledged_{0};
};

class BundleSourceFactory final : public SourceFactory {
 public:
  BundleSourceFactory(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox) : inbox_(std::move(inbox)) {
    if (config.nats) address_ = config.subject;
    if (config.listener) address_.append(address_.empty() ? "" : " and ").append(config.listener->address.text());
  }

  // The keys are those of [gateway], which has its own checks.
  void validate(const SourceConfig& /*source*/, std::span<const AppliedIdentity> /*identities*/,
                std::span<const SourceConfig> /*earlier*/, Findings& /*findings*/) const override {}
  void check_environment(const KeyLines& /*lines*/, Findings& /*findings*/) const override {}
  std::unique_ptr<Source> create(const SourceConfig& /*source*/, SpoolGate& gate) const override {
    return std::make_unique<BundleSource>(inbox_, gate);
  }
  SourceInput input() const override { return {"gateway"}; }
  std::string address() const override { return address_; }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  std::string address_;
};

}  // namespace

SourceConfig bundle_source_config(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox) {
  static const SourceType kType{"gateway", nullptr, {}};
  SourceConfig source;
  source.name = source.id = kBundleSourceName;
  source.lines = config.lines;
  source.type = &kType;
  // Over NATS it is a listener too, without a port: nothing waits at it (S1).
  source.listen = config.listener ? config.listener->address : ListenAddress();
  source.batch = kBundleSourceBatch;
  source.factory = std::make_shared<BundleSourceFactory>(config, std::move(inbox));
  return source;
}

BundleStore::BundleStore(Spool& spool, const Router& router, const SpoolLimits& limits, HubBalance* balance,
                         IntakeObservers observers)
    : inbox_(std::make_shared<BundleInbox>(limits, balance)), source_(std::make_unique<BundleSource>(inbox_, gate_)) {
  auto rules = std::make_shared<IntakeRules>();
  rules->site = spool.site();
  rules->observers = std::move(observers);
  rules->batch = kBundleSourceBatch;
  rules->max_record_bytes = limits.max_record_bytes;
  gate_.open({&spool, &router, std::move(rules)});
}

std::vector<Outcome> BundleStore::store(const std::shared_ptr<const AuthenticBundle>& bundle) {
  std::optional<std::vector<Outcome>> outcomes;
  inbox_->pause(false);  // the next step asks the spool
  (void)inbox_->submit(bundle, [&outcomes](std::vector<Outcome> all) { outcomes = std::move(all); });
  while (!outcomes) {
    const auto round = intake_.step(Progress::now(), Nanoseconds(0));
    if (round) continue;
    health_ = round.error();
    inbox_->close();
  }
  return *std::move(outcomes);
}

}  // namespace holdfast
