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

  const GatewayTargetOptions& options() const { return options_; }

 private:
  GatewayTargetOptions options_;
  bool has_url_ = false;
};

}  // namespace holdfast
