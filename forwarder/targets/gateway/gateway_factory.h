// [[target]] of type "gateway" (docs/reference/gateway-reference.md).
#pragma once

#include "forwarder/target_type.h"
#include "forwarder/targets/gateway/gateway_target.h"

namespace holdfast {

class GatewayTargetFactory final : public TargetFactory {
 public:
  GatewayTargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  // Without a URL, the target holds every record.
  std::unique_ptr<Target> create() const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;
  bool uses_network() const override { return has_url_; }
  const BundleSettings* bundle_settings() const override { return &options_.bundles; }
  bool compresses() const override { return options_.bundles.compress; }
  bool takes_pieces() const override { return true; }
  // The gateway can publish to a hub whose messages reach this device's stream over a leaf connection.
  bool may_loop_back() const override { return true; }

  const GatewayTargetOptions& options() const { return options_; }

 private:
  GatewayTargetOptions options_;
  bool has_url_ = false;
};

}  // namespace holdfast
