#include "forwarder/targets/http/http_factory.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/clients/http/url_template.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/point_keys.h"
#include "forwarder/settings/environment.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/targets/http/http_preview.h"
#include "forwarder/targets/http/http_readback.h"
#include "forwarder/targets/http/kept_headers.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"forbidden", "access forbidden", "check the account's permissions and any content filter"},
    {"no_endpoint", "endpoint not found or request not supported",
     "check url, method and content_type, and that what the URL names, such as a database, exists"},
    {"no_verdict", "the batch response omits some records", "fix the endpoint or set batch = 1"},
    {"not_sendable", "cannot build the request", "check the URL and the headers"},
    {"proxy_refused", "the proxy refused the request", "check proxy and proxy_login_file"},
    {"redirected", "redirects are not followed", "correct the URL, or check for a captive portal"},
    {"request_timeout", "the server timed out reading the request", "lower in_flight or raise the server's timeout",
     CodeKind::outage},
    {"response_cut", "the response was truncated", "check the network and any proxy", CodeKind::outage},
    {"response_too_large", "the response is too large", "raise response_bytes"},
    {"server_error", "server error", "see the server's log", CodeKind::outage},
    {"throttled", "rate limited", "if this persists, lower in_flight or raise the server's limit", CodeKind::outage},
    {"token_refused", "no access token was issued", "check the settings in oauth2 and the client secret"},
    {"too_early", "the server asked for a retry", "", CodeKind::outage},
    {"unexpected_answer", "unexpected response", "check url and expect, or check for a captive portal"},
    {"unknown_status", "unrecognised status", "see the server's log, and add the status to reject_on if it is final"},
    {"unknown_verdict", "the batch response has an unknown verdict", "fix the endpoint or set batch = 1"},
};

constexpr std::uint64_t kMostInBatch = 10'000;
constexpr std::size_t kMostPattern = 1024;

constexpr const char* kRepeatedLines =
    "a batch of lines has no key per record, so the endpoint must tolerate repeats after a lost response or a "
    "rejection";

bool has_batches_without_keys(const HttpTargetOptions& http) {
  return has_lines(http.body) && http.batch > 1;
}

// A hold, a reload and a stop wait for the window, so it should not hold more than the rate allows in two seconds.
std::size_t paced_window(const HttpTargetOptions& http) {
  return http.records_per_second == 0 ? SIZE_MAX : std::size_t{2} * http.records_per_second;
}

// Enough of the URL to reach its server.
std::string server_url(const HttpTargetOptions& http) {
  return std::string(url_before_variables(http.url));
}

const char* header_name_rule(std::string_view value) {
  if (value.empty() || value.size() > 100 || !std::ranges::all_of(value, is_http_token_character))
    return "must be a header name, like \"X-Fleet\"";
  return is_reserved_header(value) ? "is a reserved header; choose another name" : nullptr;
}

const char* extra_header_name_rule(std::string_view value) {
  return equal_ignoring_case(value, "Authorization") ? nullptr : header_name_rule(value);
}

const char* header_value_rule(std::string_view value) {
  return value.size() <= 8192 && http_header_fits({"Name", std::string(value)})
             ? nullptr
             : "must be a header value: no control characters, no space at either end";
}

const char* media_type_rule(std::string_view value) {
  if (value.empty()) return nullptr;
  return value.find('/') != std::string_view::npos ? header_value_rule(value)
                                                   : "must be a media type, like \"text/plain\"";
}

const char* pattern_of_answer_rule(std::string_view value) {
  return !value.empty() && value.size() <= kMostPattern ? nullptr : "must be 1 to 1024 bytes; '*' stands for any bytes";
}

// "Name", or "Name: pattern".
const char* expected_header_rule(std::string_view value) {
  const std::size_t colon = value.find(':');
  const std::string_view name = value.substr(0, colon);
  const bool named = !name.empty() && std::ranges::all_of(name, is_http_token_character);
  const bool right = named && (colon == std::string_view::npos || value.size() > colon + 1);
  return right && value.size() <= kMostPattern ? nullptr : "must be like \"X-Ingest\" or \"X-Ingest: fleet-*\"";
}

void read_response_pattern(ConfigTable& in, HttpExpect& pattern, int highest_status) {
  in.counts("statuses", pattern.statuses, 200, highest_status);
  std::string header;
  in.text("header", header, expected_header_rule);
  const std::size_t colon = std::min(header.find(':'), header.size());
  pattern.header = header.substr(0, colon);
  const std::size_t value = header.find_first_not_of(' ', std::min(colon + 1, header.size()));
  if (value != std::string::npos) pattern.header_value = header.substr(value);
  in.text("body", pattern.body, pattern_of_answer_rule);
}

// One table, or an array of tables.
void read_rules(ConfigTable& in, std::string_view key, std::vector<HttpExpect>& rules) {
  const auto read = [&](ConfigTable& rule) {
    if (!rule.has("statuses")) rule.complain("statuses", "is missing; list the HTTP statuses, like [409]");
    read_response_pattern(rule, rules.emplace_back(), 599);
  };
  if (!in.inner(key, read)) in.each(key, read);
}

const char* oauth2_value_rule(std::string_view value) {
  return !value.empty() && header_value_rule(value) == nullptr ? nullptr
                                                               : "must be 1 to 8192 bytes without control characters";
}

void read_oauth2(ConfigTable& target, OAuth2Options& oauth2, bool allow_plain) {
  const auto read = [&](ConfigTable& in) {
    if (!in.has("token_url")) in.complain("token_url", "is missing; it has no default");
    read_url_template(in, "token_url", oauth2.token_url, allow_plain);
    if (url_before_variables(oauth2.token_url) != oauth2.token_url)
      in.complain("token_url", "cannot have variables; remove them");
    in.required_text("client_id", oauth2.client_id, oauth2_value_rule);
    in.required_text("client_secret_file", oauth2.client_secret_file, path_rule);
    ConfigTable::Texts scopes;
    in.texts("scope", scopes, oauth2_value_rule, nullptr);
    for (const std::string& scope : scopes) oauth2.scope.append(oauth2.scope.empty() ? "" : " ").append(scope);
    in.text("audience", oauth2.audience, oauth2_value_rule);
  };
  if (target.has("oauth2") && !target.inner("oauth2", read))
    target.complain("oauth2", "must be a table with token_url, client_id and client_secret_file");
}

// Proxies and failing servers send these for records that were never stored.
bool is_general_failure(int status) {
  constexpr int kStatuses[] = {301, 302, 303, 307, 308, 400, 401, 403, 404, 405,
                               407, 408, 410, 413, 414, 415, 421, 425, 429, 431};
  return status >= 500 || std::ranges::count(kStatuses, status) > 0;
}

void check_duplicate_rules(const KeyLines& lines, const HttpTargetOptions& http, Findings& findings) {
  // A rule takes precedence over `expect`, so a bare 2xx would accept the responses that `expect` is there to catch.
  const bool success_needs_pattern = !http.expect.header.empty() || !http.expect.body.empty();
  const auto is_ambiguous = [&](int status) {
    const bool success = status == 200 || std::ranges::count(http.expect.statuses, status) > 0;
    return is_general_failure(status) || (success && success_needs_pattern);
  };
  for (const HttpExpect& rule : http.rules.duplicate) {
    if (!rule.header.empty() || rule.body.find_first_not_of('*') != std::string::npos) continue;
    const auto status = std::ranges::find_if(rule.statuses, is_ambiguous);
    if (status == rule.statuses.end()) continue;
    findings.error(
        lines, "duplicate_on",
        fmt::format(
            "would lose records, because status {} is also sent when nothing was stored; add a body or header pattern",
            *status));
  }
}

void check_header_sources(const KeyLines& lines, const HttpTargetOptions& http, Findings& findings) {
  const auto count = [](const std::vector<Header>& headers, std::string_view name) {
    return std::ranges::count_if(headers, [&](const Header& one) { return equal_ignoring_case(one.name, name); });
  };
  const bool has_login = !http.bearer_file.empty() || !http.basic_file.empty();
  constexpr const char* kTwoLogins = "sets Authorization, and so does bearer_file or basic_file; keep one of them";
  if (has_login && count(http.header_files, "Authorization") > 0) findings.error(lines, "header_files", kTwoLogins);
  if (has_login && count(http.headers, "Authorization") > 0) findings.error(lines, "headers", kTwoLogins);
  const bool has_header = count(http.headers, "Authorization") + count(http.header_files, "Authorization") > 0;
  if (http.oauth2.is_set() && (has_login || has_header))
    findings.error(lines, "oauth2", "sets Authorization, and so does bearer_file, basic_file or a header; keep one");
  if (sets_content_encoding(http) && (http.compression != Compression::none || has_lines(http.body)))
    findings.error(lines, "headers", "must not set Content-Encoding with compression or body = \"lines\"; remove it");
  for (const Header& header : http.header_files) {
    if (count(http.headers, header.name) + count(http.header_files, header.name) > 1 ||
        equal_ignoring_case(header.name, http.key_header))
      findings.error(lines, "header_files", "sets \"" + header.name + "\", which is already set; keep one of them");
  }
}

const char* default_path_rule(std::string_view value) {
  constexpr std::size_t kLongestPath = 2048;
  const bool right = value.starts_with('/') && is_printable_word(value, kLongestPath, "#{}\\");
  return right ? nullptr : "must be a path with an optional query and no variables, like \"/write?db=plant\"";
}

}  // namespace

HttpTargetFactory::HttpTargetFactory(ConfigTable& in, const TargetContext& context) {
  options_.site = context.site;
  options_.client.user_agent = "holdfast-" + context.name;
  bool allow_plain = false;
  in.flag("allow_plain_http", allow_plain);
  if (!in.has("url")) in.complain("url", "is missing; it has no default");
  read_url_template(in, "url", options_.url, allow_plain);
  if (in.text("default_path", options_.default_path, default_path_rule) &&
      options_.url.find("{query}") == std::string::npos)
    in.complain("default_path", "applies only if url has {query}; put the path into url instead", "url");
  in.choice<std::string>("method", options_.method,
                         {{"POST", "POST"}, {"PUT", "PUT"}, {"PATCH", "PATCH"}, {"GET", "GET"}});
  in.flag("relay", options_.relay);
  bool orders_by_path = false;
  in.flag("order_by_path", orders_by_path);
  traits_.relays = options_.relay && !orders_by_path;
  in.text("key_header", options_.key_header, header_name_rule);
  in.choice<HttpBody>("body", options_.body,
                      {{"raw", HttpBody::raw}, {"envelope", HttpBody::envelope}, {"lines", HttpBody::lines},
                       {"influx", HttpBody::influx}});
  if (options_.method == "GET" && (options_.body != HttpBody::raw || options_.url.find("{query}") == std::string::npos))
    in.complain("method", "\"GET\" has no body, so it needs {query} in url and body = \"raw\"");
  ConfigTable::Pairs headers;
  if (in.has("headers")) in.pairs("headers", headers, extra_header_name_rule, header_value_rule);
  for (const auto& [name, value] : headers) {
    options_.headers.push_back({name, value});
    if (equal_ignoring_case(name, "Authorization") && !mentions_variable(in.written("headers", name)))
      in.warn("headers", "shows Authorization to everyone who can read this file; use header_files");
  }
  ConfigTable::Pairs header_files;
  in.pairs("header_files", header_files, extra_header_name_rule, path_rule);
  for (const auto& [name, path] : header_files) options_.header_files.push_back({name, path});
  options_.implies_influx = !in.has("body") && options_.method != "GET" && is_influx_write_url(options_.url) &&
                            !in.has("add_time") && !sets_content_encoding(options_);
  if (options_.implies_influx) options_.body = HttpBody::influx;
  if (in.has("content_type") && options_.body == HttpBody::envelope)
    in.complain("content_type", "requires body = \"raw\" or \"lines\"", "body");
  options_.add_time = AddedTime::read(in);
  if (options_.add_time && options_.body != HttpBody::raw && options_.body != HttpBody::lines)
    in.complain("add_time", R"(requires body = "raw" or "lines"; envelopes and points have a time already)", "body");
  if (options_.body == HttpBody::influx) {
    options_.points = read_point_encoder_if_built(in, context.site);
  } else if (in.has("point")) {
    in.complain("point", "requires body = \"influx\"", "body");
  }
  if (has_lines(options_.body)) options_.content_type = "text/plain";
  in.text("content_type", options_.content_type, media_type_rule);
  in.texts("keep_headers", options_.keep_headers, kept_header_rule, nullptr);
  in.choice<Compression>("compression", options_.compression,
                         {{"none", Compression::none}, {"gzip", Compression::gzip}, {"zstd", Compression::zstd}});
  in.count("batch", options_.batch, 1, kMostInBatch);
  read_records_per_second(in, options_.records_per_second);
  // A full window would end the gathering of records.
  if (!in.has("gather") && !in.has("uplinks"))
    traits_.defaults.window = std::min(traits_.defaults.window, paced_window(options_));
  in.inner("expect", [&](ConfigTable& expect) { read_response_pattern(expect, options_.expect, 299); });
  options_.has_expect = in.has("expect");
  read_rules(in, "duplicate_on", options_.rules.duplicate);
  read_rules(in, "reject_on", options_.rules.reject);
  read_http_client(in, options_.client, options_.proxy_login_file);
  in.bytes("response_bytes", options_.client.response_bytes, 1u << 10, 64u << 20);
  if (in.has("response_bytes")) options_.bulk_response_bytes = options_.client.response_bytes;
  in.text("bearer_file", options_.bearer_file, path_rule);
  in.text("basic_file", options_.basic_file, path_rule);
  read_oauth2(in, options_.oauth2, allow_plain);
  read_url_template(in, "verify_url", verify_url_, allow_plain);
  if (url_before_variables(verify_url_) != verify_url_) in.complain("verify_url", "cannot have variables; remove them");
  options_.client.https_only = !is_http_in_the_clear(server_url(options_));
  masked_ = with_variables_masked(options_, in);

  traits_.records_at_once = options_.client.window * options_.batch;
  traits_.compresses =
      options_.batch > 1 && (options_.body == HttpBody::lines || options_.compression != Compression::none);
  traits_.gets_query_credentials = options_.url.find("{query}") != std::string::npos;
  traits_.sends_envelopes = options_.body == HttpBody::envelope;
  traits_.point_keys = std::dynamic_pointer_cast<const PointKeys>(options_.points);
  traits_.judges_each_record = false;
  traits_.rejectable_codes = {"forbidden", "in_progress", "server_error", "unknown_status"};
  if (server_url(options_) != options_.url) traits_.rejectable_codes.emplace_back("no_endpoint");
}

void HttpTargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  const KeyLines& lines = target.lines;
  if (!options_.bearer_file.empty() && !options_.basic_file.empty())
    findings.error(lines, "basic_file", "conflicts with bearer_file; keep one of them", "bearer_file");
  check_http_client(lines, options_.client, options_.proxy_login_file, server_url(options_), "url", findings);
  if (options_.batch > 1 && options_.body == HttpBody::raw)
    findings.error(lines, "batch", "needs body = \"envelope\" or \"lines\"; raw bodies cannot be batched", "body");
  if (has_batches_without_keys(options_) && options_.body == HttpBody::lines)
    findings.warning(lines, "body", kRepeatedLines, "batch");
  for (const Header& header : options_.headers) {
    if (equal_ignoring_case(header.name, options_.key_header))
      findings.error(lines, "headers", "must not set the idempotency key header \"" + header.name + "\"", "key_header");
  }
  check_header_sources(lines, options_, findings);
  check_duplicate_rules(lines, options_, findings);
  if (std::min(traits_.records_at_once, paced_window(options_)) > target.window)
    findings.warning(
        lines, "window",
        "is less than in_flight times batch, which limits concurrency; raise it" + lines.beside("in_flight"), "batch");
  if (options_.body != HttpBody::envelope) warn_of_empty_payloads(target, "body", inputs, findings);
}

void HttpTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  check_tls_files(options_.client, lines, findings);
  check_secret(options_.bearer_file, "bearer_file", lines, findings);
  check_secret(options_.basic_file, "basic_file", lines, findings, SecretKind::password);
  check_secret(options_.oauth2.client_secret_file, "oauth2", lines, findings, SecretKind::password);
  for (const Header& header : options_.header_files) check_secret(header.value, "header_files", lines, findings);
  check_secret(options_.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
}

std::string HttpTargetFactory::address() const {
  return http_origin_text(server_url(options_));
}

const char* HttpTargetFactory::query_advice(const Envelope& envelope) const {
  const RequestBuilder builder(options_);
  if (builder.carries_query(envelope))
    return builder.carries_method(envelope) ? nullptr : "set relay = true, and end url with {path}{query}";
  return options_.default_path.empty() ? "end url with {reading_query}"
                                       : "have the producer put it into the line as tags";
}

TargetPreview HttpTargetFactory::preview(const Delivery& delivery) const {
  return preview_http(options_, masked_, delivery);
}

CertifiedTarget HttpTargetFactory::for_certification(const std::string& /*subject*/) const {
  CertifiedTarget target = certified_over_http<HttpTarget>(options_, parse_http_url(server_url(options_)));
  // The largest batch has 16 records, and a new target waits for up to a second.
  if (const std::uint32_t rate = options_.records_per_second) target.deadline += SendPace(rate).time_for(16 + rate);
  if (has_batches_without_keys(options_)) {
    // The endpoint never learns the keys, so verify_url could not find the records.
    target.conditions = [](const DueRecord&) { return std::vector<Condition>{{"repeats", kRepeatedLines}}; };
    return target;
  }
  if (!verify_url_.empty()) target.readback = make_http_readback(verify_url_, options_);
  target.to_see = "set verify_url";
  return target;
}

TargetType http_target_type() {
  return {"http", parse_target<HttpTargetFactory>, kCodes};
}

}  // namespace holdfast
