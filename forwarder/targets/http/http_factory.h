// [[target]] of type "http" (docs/reference/targets/http.md).
#pragma once

#include "forwarder/credentials/target_credentials.h"
#include "forwarder/reading/dating_target.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/http/configured_secrets.h"
#include "forwarder/targets/http/http_target.h"

namespace holdfast {

class HttpTargetFactory final : public TargetFactory, public RepeatsRequests, public DatingTarget {
 public:
  HttpTargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::size_t records_at_once() const override { return options_.client.window * options_.batch; }
  std::unique_ptr<Target> create() const override { return std::make_unique<HttpTarget>(options_); }
  TargetDefaults defaults() const override { return defaults_; }
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;
  const char* query_advice(const Envelope& envelope) const override;
  bool judges_each_record() const override { return false; }
  bool relays() const override { return options_.relay && !orders_by_path_; }
  std::vector<std::string_view> rejectable_codes() const override;
  bool compresses() const override {
    return options_.batch > 1 && (options_.body == HttpBody::lines || options_.compression != Compression::none);
  }

  bool passes_query() const override { return options_.url.find("{query}") != std::string::npos; }
  std::vector<std::string> configured_secrets() const override { return secrets_in_options(options_, masked_); }
  bool dates(ByteView payload) const override {
    if (options_.points != nullptr) return !options_.points->reads_time();
    return options_.add_time && options_.add_time->carries_origin(Envelope(), payload);
  }
  bool sends_envelopes() const override { return options_.body == HttpBody::envelope; }
  std::shared_ptr<const PointKeys> point_keys() const override {
    return std::dynamic_pointer_cast<const PointKeys>(options_.points);
  }

  const HttpTargetOptions& options() const { return options_; }
  const std::string& verify_url() const { return verify_url_; }

 private:
  HttpTargetOptions options_;
  HttpTargetOptions masked_;  // for previews
  TargetDefaults defaults_;
  bool orders_by_path_ = false;
  std::string verify_url_;  // where certification asks for copies; empty: not at all
};

}  // namespace holdfast
