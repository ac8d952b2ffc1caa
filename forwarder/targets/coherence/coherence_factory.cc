// [[target]] of type "coherence": status codes, configuration and certification.
#include "forwarder/clients/http/http_config.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/targets/coherence/coherence_target.h"

namespace holdfast {
namespace {

constexpr Code kCoherenceCodes[] = {
    {"cache_forbidden", "access to the cache was denied", "check the cluster's authorizer"},
    {"no_cache", "the cluster has no mapping for this cache", "correct cache or add a mapping"},
    {"no_json_format", "the proxy lacks the JSON format", "add coherence-json to its class path"},
    {"no_scope", "the cluster has no such scope", "correct scope or leave it out"},
    {"not_coherence", "the server does not offer Coherence's gRPC protocol version 0", "check address"},
    {"value_too_large", "the value already stored under the key is too large to read", "raise max_message_bytes"},
};

constexpr const char* kDefaultGrpcPort = "1408";
constexpr std::size_t kMaxCacheName = 256;

std::optional<HttpUrl> parse_proxy_address(std::string_view address) {
  auto url = parse_http_url("http://" + std::string(address));
  if (!url || !url->rest.empty()) return std::nullopt;
  if (url->port.empty()) url->port = kDefaultGrpcPort;
  return url;
}

const char* proxy_address_rule(std::string_view value) {
  return parse_proxy_address(value) ? nullptr : "must be like \"host:1408\" or \"[::1]:1408\", without a scheme";
}

const char* cache_name_rule(std::string_view value) {
  return is_printable_word(value, kMaxCacheName, "") ? nullptr
                                                     : "must be 1 to 256 printable ASCII characters without spaces";
}

const char* optional_name_rule(std::string_view value) {
  return value.empty() ? nullptr : cache_name_rule(value);
}

class CoherenceTargetFactory final : public TargetFactory {
 public:
  CoherenceTargetFactory(ConfigTable& in, const TargetContext& context) {
    using namespace std::chrono_literals;
    options_.client.user_agent = "holdfast-" + context.name;
    read_http_client(in, options_.client, options_.proxy_login_file);
    read_address(in);
    in.required_text("cache", options_.cache, cache_name_rule);
    in.text("scope", options_.scope, optional_name_rule);
    in.text("key_prefix", options_.key_prefix, optional_name_rule);
    in.duration("ttl", options_.ttl, 1s, std::chrono::days(3650));
    read_on_existing(in, options_.on_existing);
    in.choice<CoherencePersistence>("persistence", options_.persistence,
                                    {{"active", CoherencePersistence::active},
                                     {"active-backup", CoherencePersistence::active},
                                     {"active-async", CoherencePersistence::active_async},
                                     {"on-demand", CoherencePersistence::on_demand}});
    in.bytes("max_message_bytes", options_.max_message_bytes, 64U << 10U, 256U << 20U);
    traits_ = {.records_at_once = options_.client.window,
               .ignores_repeats = options_.on_existing != OnExisting::replace};
  }

  std::string address() const override { return http_origin_text(options_.url); }

  void validate(const TargetConfig& target, SourceList /*inputs*/, Findings& findings) const override {
    const KeyLines& lines = target.lines;
    const HttpClientOptions& client = options_.client;
    check_http_client(lines, client, options_.proxy_login_file, options_.url, "address", findings);
    if (target.required && options_.persistence != CoherencePersistence::active)
      findings.error(lines, "persistence",
                     "must be \"active\" for a required target, because Coherence otherwise confirms records that are "
                     "only in memory. Start the cluster with -Dcoherence.distributed.persistence.mode=active and set "
                     "persistence = \"active\", or set required = false");
    if (is_http_in_the_clear(options_.url)) {
      if (has_tls_files())
        findings.error(lines, "tls",
                       "is off, so tls_ca and tls_cert have no effect; remove them or use \"verify-full\"");
      else if (!is_on_this_machine(options_.url))
        findings.warning(lines, "tls", "is off: traffic is unencrypted and the server unverified; use \"verify-full\"");
    }
    if (client.proxy.starts_with("https://"))
      findings.error(lines, "proxy", "cannot be an https:// proxy for this target; use http:// or socks5h://");
    if (client.window > target.window)
      findings.warning(lines, "window", "is less than in_flight, which limits concurrency; raise it", "in_flight");
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_tls_files(options_.client, lines, findings);
    check_secret(options_.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
  }

  std::unique_ptr<Target> create() const override { return std::make_unique<CoherenceTarget>(options_); }

  CertifiedTarget for_certification(const std::string& /*subject*/) const override {
    CertifiedTarget target = certified_over_http<CoherenceTarget>(options_, parse_http_url(options_.url));
    target.readback = make_coherence_readback(options_);
    target.stores_by_key = true;
    return target;
  }

 private:
  bool has_tls_files() const { return !options_.client.tls_ca.empty() || !options_.client.tls_cert.empty(); }

  void read_address(ConfigTable& in) {
    std::string address;
    in.required_text("address", address, proxy_address_rule);
    const auto url = parse_proxy_address(address);
    bool tls = !url || !url->is_loopback() || has_tls_files();
    in.choice<bool>("tls", tls, {{"verify-full", true}, {"off", false}});
    if (url) options_.url = (tls ? "https://" : "http://") + address_of(*url);
  }

  CoherenceOptions options_;
};

}  // namespace

TargetType coherence_target_type() {
  return {"coherence", parse_target<CoherenceTargetFactory>, kCoherenceCodes};
}

}  // namespace holdfast
