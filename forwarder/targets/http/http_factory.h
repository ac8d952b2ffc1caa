// [[target]] of type "http" (docs/reference/targets/http.md).
#pragma once

#include "forwarder/target_type.h"
#include "forwarder/targets/http/configured_secrets.h"
#include "forwarder/targets/http/http_target.h"

namespace holdfast {

class HttpTargetFactory final : public TargetFactory {
 public:
  HttpTargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::unique_ptr<Target> create() const override { return std::make_unique<HttpTarget>(options_); }
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;
  const char* query_advice(const Envelope& envelope) const override;

  std::vector<std::string> configured_secrets() const override { return secrets_in_options(options_, masked_); }
  bool dates(ByteView payload) const override {
    if (options_.points != nullptr) return !options_.points->reads_time();
    return options_.add_time && options_.add_time->carries_origin(Envelope(), payload);
  }

  const HttpTargetOptions& options() const { return options_; }
  const std::string& verify_url() const { return verify_url_; }

 private:
  HttpTargetOptions options_;
  HttpTargetOptions masked_;  // for previews
  std::string verify_url_;  // where certification asks for copies; empty: not at all
};

}  // namespace holdfast
