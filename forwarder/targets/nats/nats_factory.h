// [[target]] of type "nats" (docs/reference/targets/nats.md).
#pragma once

#include "forwarder/target_type.h"
#include "forwarder/targets/nats/nats_target.h"

namespace holdfast {

class NatsTargetFactory final : public TargetFactory {
 public:
  NatsTargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::unique_ptr<Target> create() const override { return std::make_unique<NatsTarget>(options_); }
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;

  const NatsTargetOptions& options() const { return options_; }

 private:
  NatsTargetOptions options_;
  std::string key_template_;     // the text of the bucket's `key`; empty if there is none
  bool keeps_subjects_ = false;  // each record is published on its original subject
};

}  // namespace holdfast
