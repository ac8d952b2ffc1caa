// [[target]] of type "s3" (docs/targets/s3.md).
#pragma once

#include "forwarder/target_type.h"
#include "forwarder/targets/s3/s3_target.h"

namespace holdfast {

class S3TargetFactory final : public TargetFactory {
 public:
  S3TargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::size_t records_at_once() const override { return options_.client.window; }
  std::unique_ptr<Target> create() const override { return std::make_unique<S3Target>(options_); }
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;

  const S3TargetOptions& options() const { return options_; }

 private:
  S3TargetOptions options_;
};

}  // namespace holdfast
