#include "forwarder/targets/gateway/gateway_factory.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <utility>
#include <vector>

#include "forwarder/bundle/claim_files.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/bundle/refusal.h"
#include "forwarder/bundle/sealed_message.h"
#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_listener_origin.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/settings/file_keys.h"

namespace holdfast {
namespace {

constexpr Code kGatewayCodes[] = {
    {kNoGateway, "no gateway listens on the subject", "start `holdfast gateway`, or correct the target's subject",
     CodeKind::outage},
    {kGatewayNotPermitted, "permission denied",
     "allow the user to publish to the subject and subscribe to _INBOX.>, or set inbox_prefix to what it may subscribe "
     "to"},
    {kGatewayNoAnswer, "the gateway did not reply", "check that the gateway runs, and see its log", CodeKind::outage},
    {kNotAGateway, "the response is not from a gateway", "check url, or check for a captive portal"},
    {kGatewayForbidden, "a proxy or firewall forbids the request", "allow POST requests to the gateway's url"},
    {kGatewayUnavailable, "a proxy reports a server error",
     "check that the gateway behind the proxy runs, and for 504 that its answer_within is below the proxy's timeout",
     CodeKind::outage},
    {kRequestTooLarge, "a proxy refuses requests of this size",
     "raise the proxy's limit, such as client_max_body_size, to 1 MiB"},
    {"stick_only", "the target has no url, so its records travel only by `holdfast carry`", ""},
};

constexpr const char* kConnectionKeys[] = {"user",   "password_file", "token_file", "creds_file", "nkey_file",
                                           "tls_ca", "tls_cert",      "tls_key",    "subject",    "inbox_prefix"};

class StickOnlyTarget final : public Target {
 public:
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    for (std::size_t place = 0; place < window.size(); ++place) report(place, hold_target("stick_only"));
    return {};
  }
};

std::unique_ptr<Target> make_gateway_target(GatewayTargetOptions options) {
  if (!options.http && options.nats.url.empty()) return std::make_unique<StickOnlyTarget>();
  return std::make_unique<GatewayTarget>(std::move(options));
}

// A group may read it: that is how a file that belongs to root is shared with the service.
void warn_of_exposed_key(const std::string& path, const KeyLines& lines, Findings& findings) {
  using std::filesystem::perms;
  std::error_code error;
  const perms mode = std::filesystem::status(path, error).permissions();
  if (error || (mode & (perms::others_read | perms::others_write)) == perms::none) return;
  findings.warning(lines, "key_file",
                   path + " is open to other users; run chmod 0600 on it, and check who could have copied it");
}

}  // namespace

GatewayTargetFactory::GatewayTargetFactory(ConfigTable& in, const TargetContext& context) : has_url_(in.has("url")) {
  options_.site = context.site;
  if (has_http_url(in)) {
    options_.http = read_http_gateway(in);
    for (const char* key :
         {"user", "password_file", "token_file", "creds_file", "nkey_file", "subject", "inbox_prefix"}) {
      if (in.lines().keys.contains(key) && in.has(key))
        in.complain(key, "applies only to a NATS url; over HTTP, key_file identifies the device");
    }
  } else if (has_url_) {
    options_.nats = read_address(in, context.name);
    refuse_own_nats_listener(in, options_.nats, context.sources);
    in.text("subject", options_.subject, subject_rule);
  }
  for (const char* key : kConnectionKeys) {
    if (!has_url_ && in.has(key))
      in.complain(key, "requires url; add url, or remove this key to deliver by stick only");
  }
  for (const char* key : {"proxy", "proxy_login_file", "in_flight", "timeout", "connect_timeout"}) {
    if (!options_.http && in.lines().keys.contains(key) && in.has(key))
      in.complain(key, "requires a url that begins with https:// or http://");
  }
  BundleSettings& bundles = options_.bundles;
  in.required_text("gateway_key", bundles.gateway_key, path_rule);
  in.required_text("key_file", bundles.key_file, path_rule);
  in.flag("compress", bundles.compress);
  in.duration("resend_after", bundles.resend_after, std::chrono::seconds(1), std::chrono::days(365));
  traits_ = {.uses_network = has_url_,
             .gateway = bundles,
             .may_loop_back = true,  // a hub's messages can reach this device's stream over a leaf connection
             .compresses = bundles.compress,
             .takes_pieces = true,
             .gets_query_credentials = true,  // the hub's own targets may need them
             .judges_each_record = false};
}

void GatewayTargetFactory::validate(const TargetConfig& target, SourceList /*inputs*/, Findings& findings) const {
  if (const auto& http = options_.http)
    return check_http_client(target.lines, http->client, http->proxy_login_file, http->url, "url", findings);
  if (has_url_) check_address(options_.nats, target.lines, findings);
}

void GatewayTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  if (options_.http) check_http_gateway_files(*options_.http, lines, findings);
  check_address_files(options_.nats, lines, findings);
  const BundleSettings& bundles = options_.bundles;
  std::optional<PublicKey> own;
  if (check_file(bundles.key_file, "key_file", lines, findings)) {
    if (const auto pair = read_key_pair_file(bundles.key_file); pair.ok()) {
      own = pair->public_key();
      warn_of_exposed_key(bundles.key_file, lines, findings);
    } else {
      findings.error(lines, "key_file", secret_problem(pair.error()));
    }
  }
  if (!check_file(bundles.gateway_key, "gateway_key", lines, findings)) return;
  const auto gateway = read_public_key_file(bundles.gateway_key);
  if (!gateway.ok()) return findings.error(lines, "gateway_key", secret_problem(gateway.error()));
  if (const auto token = read_enrolment_token(enrolment_token_path(bundles.gateway_key)); !token)
    findings.warning(lines, "gateway_key", "the enrolment token " + secret_problem(token.error()));
  if (own == *gateway)
    findings.warning(lines, "gateway_key", "is this device's own public key; name the gateway's .pub file", "key_file");
}

std::unique_ptr<Target> GatewayTargetFactory::create() const {
  return make_gateway_target(options_);
}

std::string GatewayTargetFactory::address() const {
  if (options_.http) return http_origin_text(options_.http->url);
  return has_url_ ? nats_servers_text(options_.nats.url) : "by stick";
}

CertifiedTarget GatewayTargetFactory::for_certification(const std::string& /*subject*/) const {
  CertifiedTarget target;
  target.make = [options = options_](const std::string& connect_to) {
    GatewayTargetOptions redirected = options;
    redirected.nats.connect_to = connect_to;
    if (redirected.http && !connect_to.empty()) redirected.http->client.connect_to = {"::" + connect_to};
    return make_gateway_target(std::move(redirected));
  };
  target.local = !has_url_;
  if (const auto endpoints = parse_nats_url(options_.nats.url); has_url_ && endpoints)
    target.upstream_address = host_and_port(endpoints->front());
  target.to_see = "a device cannot read what a gateway has stored";
  target.deadline = options_.nats.connect_limit + 2 * options_.silence_limit + kConnectSlack;
  if (const auto& http = options_.http) {
    // A proxy is what is connected to, and would be asked for the address of the certification's own proxy.
    const auto url = parse_http_url(http->url);
    target.upstream_address = url && http->client.proxy.empty() ? address_of(*url) : "";
    target.deadline = http->client.connect_limit + http->client.deadline + kConnectSlack;
  }
  target.conditions = [](const DueRecord&) -> Result<std::vector<Condition>> {
    return std::vector<Condition>{
        {"gateway_targets", "records are only as safe as the gateway's own targets; certify those at the hub"}};
  };
  target.provocations.push_back({"oversize",
                                 [](DueRecord& record) { record.envelope.headers.resize(kMaxBundleBytes / 64); },
                                 OutcomeKind::rejected, "an oversized record is rejected before sending"});
  return target;
}

TargetType gateway_target_type() {
  static const std::vector<Code> codes = [] {
    std::vector<Code> all(std::begin(kGatewayCodes), std::end(kGatewayCodes));
    std::ranges::copy(bundle_codes(), std::back_inserter(all));
    return all;
  }();
  return {"gateway", parse_target<GatewayTargetFactory>, codes};
}

}  // namespace holdfast
