#include "appliance/intake/sources/gateway/gateway_source.h"

#include <atomic>
#include <mutex>
#include <utility>

namespace holdfast {
namespace {

class GatewaySource final : public Source {
 public:
  explicit GatewaySource(std::shared_ptr<MessageInbox> inbox) : inbox_(std::move(inbox)) { inbox_->set_running(true); }
  ~GatewaySource() override { inbox_->set_running(false); }
  GatewaySource(const GatewaySource&) = delete;
  GatewaySource& operator=(const GatewaySource&) = delete;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override { return inbox_->take(max, wait); }
  Result<void> acknowledge(std::span<const Incoming> committed) override {
    inbox_->conclude(committed);
    return {};
  }
  void pause(bool paused) override { inbox_->pause(paused); }
  void keep_alive() override {}  // the hub keeps a message until it has the receipt
  void begin_catch_up() override { inbox_->begin_catch_up(); }
  CatchUp catch_up() override { return inbox_->catch_up(); }
  SourceStatus status() const override { return inbox_->status(); }
  void interrupt() override { inbox_->interrupt(); }

 private:
  const std::shared_ptr<MessageInbox> inbox_;
};

class GatewaySourceFactory final : public SourceFactory {
 public:
  GatewaySourceFactory(ConfigTable& in, SourceConfig& source) {
    in.required_text("target", target_, any_text_rule);
    source.gateway_target = target_;
    in.duration("poll", poll_, std::chrono::seconds(1), std::chrono::days(365));
    for (const char* key : {"identity", "on_conflict", "on_duplicate"}) {
      if (in.has(key)) in.complain(key, "does not apply, because the hub gives each message its key; remove it");
    }
  }

  // The checks need the targets and the routes; see appliance/service/config/config_rules.cc.
  void validate(const SourceConfig& /*source*/, std::span<const AppliedIdentity> /*identities*/,
                std::span<const SourceConfig> /*earlier*/, Findings& /*findings*/) const override {}
  void check_environment(const KeyLines& /*lines*/, Findings& /*findings*/) const override {}

  std::unique_ptr<Source> create(const SourceConfig& /*source*/, SpoolGate& /*gate*/) const override {
    return make_gateway_source(inbox());
  }
  std::shared_ptr<Downlink> downlink() const override { return inbox(); }
  SourceInput input() const override { return {kInboxStateKind, "hub"}; }
  // A reload replaces the targets, so the source must begin again with their inbox.
  Dependencies dependencies(const std::string& /*site*/) const override { return {std::to_string(instance_)}; }
  std::string address() const override { return "target " + target_; }
  Result<std::unique_ptr<Sender>> create_sender() const override {
    return Error{ErrorKind::invalid, "only the hub can send to this source; run `holdfast outbox send` there"};
  }

 private:
  static std::uint64_t next_instance() {
    static std::atomic<std::uint64_t> instances{0};
    return ++instances;
  }

  // Not before the first use, because the source's id is set after parsing.
  std::shared_ptr<MessageInbox> inbox() const {
    std::call_once(inbox_once_, [this] {
      inbox_ = std::make_shared<MessageInbox>(SourceStateFile(context().state_dir, context().id, kInboxStateKind),
                                              target_, poll_, system_clock(), system_boot_id());
    });
    return inbox_;
  }

  const std::uint64_t instance_ = next_instance();
  std::string target_;
  Nanoseconds poll_{0};
  mutable std::once_flag inbox_once_;
  mutable std::shared_ptr<MessageInbox> inbox_;
};

std::unique_ptr<SourceFactory> parse_gateway_source(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<GatewaySourceFactory>(in, source);
}

}  // namespace

std::unique_ptr<Source> make_gateway_source(std::shared_ptr<MessageInbox> inbox) {
  return std::make_unique<GatewaySource>(std::move(inbox));
}

SourceType gateway_source_type() {
  return {"gateway", parse_gateway_source, IdentityRule{Strategy::message_id}};
}

}  // namespace holdfast
