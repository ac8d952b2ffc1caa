#include "forwarder/targets/http/http_preview.h"

#include <algorithm>
#include <utility>

#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/producer_request.h"
#include "forwarder/settings/environment.h"
#include "forwarder/targets/http/configured_secrets.h"
#include "forwarder/targets/http/request_builder.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr const char* kPreviewMask = "***";

// For the configuration. What a producer has sent follows spool/record/credential_rule.h, as in `spool show`.
bool suggests_secret(std::string_view name) {
  const std::string lower = in_lower_case(name);
  for (const char* part : {"auth", "cookie", "credential", "key", "pass", "pwd", "secret", "session", "sig", "token"}) {
    if (lower.find(part) != std::string::npos) return true;
  }
  return lower == "p" || lower == "code";  // InfluxDB's password, and the key of an Azure function
}

// The scheme, host and port stay, as on the status page.
std::string url_without_variables(const std::string& url, std::string_view written) {
  const std::size_t origin = url.find_first_of("/?{", url.find("://") + 3);
  if (origin == std::string::npos || !mentions_variable(written)) return url;
  std::string only_origin = url.substr(0, origin) + '/' + kPreviewMask;
  std::string expanded, masked;
  while (!written.empty()) {
    const std::string_view literal = take_until(written, "${");
    expanded += literal;
    masked += literal;
    if (written.empty()) break;
    const std::string value = expand_environment("${" + std::string(take_until(written, "}")) + '}').text;
    const std::size_t shown = origin + 1 - std::min(origin + 1, expanded.size());
    masked += value.size() <= shown ? value : value.substr(0, shown) + kPreviewMask;
    expanded += value;
  }
  return expanded == url && UrlTemplate::parse(masked).ok() ? masked : only_origin;
}

std::string with_query_masked(std::string_view url, const Envelope& envelope) {
  const std::string of_producer = '&' + std::string(producer_query(envelope)) + '&';
  std::string masked(take_until(url, "?"));
  for (char joint = '?'; !url.empty(); joint = '&') {
    const std::string_view parameter = take_until(url, "&"), name = parameter.substr(0, parameter.find('='));
    masked += joint;
    const bool is_secret = name != parameter && suggests_secret(name) &&
                           of_producer.find('&' + std::string(parameter) + '&') == std::string::npos;
    masked += is_secret ? std::string(name) + '=' + kPreviewMask : std::string(parameter);
  }
  return masked;
}

}  // namespace

HttpTargetOptions with_variables_masked(HttpTargetOptions options, ConfigTable& in) {
  options.url = url_without_variables(options.url, in.written("url"));
  if (mentions_variable(in.written("default_path"))) options.default_path = std::string("/") + kPreviewMask;
  for (Header& header : options.headers) {
    if (mentions_variable(in.written("headers", header.name))) header.value = kPreviewMask;
  }
  return options;
}

TargetPreview preview_http(const HttpTargetOptions& options, HttpTargetOptions masked, const Delivery& delivery) {
  DueRecord record = *delivery.record;
  replace_query_credentials(record.envelope, kPreviewMask);
  Delivery shown = delivery;
  shown.record = &record;
  const auto build = [&](const HttpTargetOptions& with) { return RequestBuilder(with).build({&shown, 1}); };
  const auto built = build(masked);
  masked.compression = Compression::none;
  const auto plain = build(masked);
  if (!built || !plain || (options.url != masked.url && !build(options)))
    return {.failure = RequestBuilder(options).rejection(delivery)};
  PreviewRequest request{built->method, with_query_masked(built->url, record.envelope), built->headers,
                         plain->body.value_or(record.envelope.payload)};
  const std::size_t path = std::min(request.url.find('/', request.url.find("://") + 3), request.url.size());
  for (const std::string& secret : secrets_in_options(options, masked)) {
    if (const std::size_t at = request.url.find('/' + secret, path); is_path_token(secret) && at != std::string::npos)
      request.url.replace(at + 1, secret.size(), kPreviewMask);
  }
  for (Header& header : request.headers) {
    const bool is_id = header.value == delivery.wire_key || header.name.ends_with(kIdempotencyKeyHeader);
    const bool is_data = std::ranges::any_of(record.envelope.headers, [&](const Header& own) {
      return header.name.ends_with(own.name) && header.value == own.value && !holds_credential(own);
    });
    if (!is_id && !is_data && (suggests_secret(header.name) || holds_credential(header))) header.value = kPreviewMask;
  }
  if (!options.bearer_file.empty() || options.oauth2.is_set())
    request.headers.push_back({"Authorization", std::string("Bearer ") + kPreviewMask});
  if (!options.basic_file.empty()) request.headers.push_back({"Authorization", std::string("Basic ") + kPreviewMask});
  for (const Header& header : options.header_files) request.headers.push_back({header.name, kPreviewMask});
  return {.request = std::move(request), .note = options.batch > 1 ? "several records may share one request" : ""};
}

}  // namespace holdfast
