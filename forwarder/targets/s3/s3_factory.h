// [[target]] of type "s3" (docs/reference/targets/s3.md).
#pragma once

#include "forwarder/clients/batches/batch_options.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/s3/s3_target.h"

namespace holdfast {

class S3TargetFactory final : public TargetFactory {
 public:
  S3TargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  Result<std::string> replaced_by_refill() const override;
  const char* query_advice(const Envelope& envelope) const override {
    return options_.naming.format != FileFormat::raw || fits_s3_metadata(envelope) ? nullptr : R"(set format = "json")";
  }
  std::unique_ptr<Target> create() const override;
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;

  const S3TargetOptions& options() const { return options_; }

 private:
  S3TargetOptions options_;
  std::optional<BatchOptions> batches_;
};

}  // namespace holdfast
