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
  bool ignores_repeats() const override { return !batches_ && options_.on_existing != OnExisting::replace; }
  std::string unchecked_advice() const override;
  Result<std::string> replaced_by_refill() const override;
  bool takes_pieces() const override { return options_.naming.joins_pieces(); }
  const char* query_advice(const Envelope& envelope) const override {
    return options_.naming.format != FileFormat::raw || fits_s3_metadata(envelope) ? nullptr : R"(set format = "json")";
  }
  std::size_t records_at_once() const override { return options_.client.window; }
  std::unique_ptr<Target> create() const override;
  TargetDefaults defaults() const override { return batches_ ? batches_->defaults() : TargetDefaults(); }
  std::size_t records_per_object() const override { return batches_ ? batches_->records : 0; }
  bool compresses() const override { return batches_ && batches_->compression != Compression::none; }
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;

  const S3TargetOptions& options() const { return options_; }

 private:
  S3TargetOptions options_;
  std::optional<BatchOptions> batches_;
};

}  // namespace holdfast
