#include "forwarder/targets/http/protocol_proof.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/clients/http/web_page.h"
#include "forwarder/producer_request.h"
#include "forwarder/targets/http/item_refusals.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// The preset keeps these headers, and a relay passes them on.
bool is_remote_write(const HttpTargetOptions& options, const HttpRequest& request) {
  const auto is_of_protocol = [](std::string_view name) {
    constexpr std::string_view kPrefix = "X-Prometheus-";
    return equal_ignoring_case(name.substr(0, kPrefix.size()), kPrefix);
  };
  return std::ranges::any_of(options.keep_headers, is_of_protocol) ||
         std::ranges::any_of(request.headers, is_of_protocol, &Header::name);
}

}  // namespace

RequiredProof required_proof(const HttpTargetOptions& options, const HttpRequest& request) {
  const HttpExpect& expect = options.expect;
  if (!expect.header.empty() || expect.body.find_first_not_of('*') != std::string::npos) return RequiredProof::none;
  const std::string_view url = request.url;
  if (options.body == HttpBody::influx) {
    // A producer may also choose one of the server's other paths.
    const bool is_write =
        options.url.find("{path}") == std::string::npos || is_influx_write_path(url.substr(0, url.find('?')));
    return is_write && !options.has_expect ? RequiredProof::status_204 : RequiredProof::no_web_page;
  }
  const bool is_known =
      item_api_of(url) != ItemApi::none || is_influx_write_url(url) || is_remote_write(options, request);
  if (is_known) return RequiredProof::no_web_page;
  return options.relay ? RequiredProof::none : RequiredProof::no_html_document;
}

std::optional<Outcome> hold_without_proof(RequiredProof proof, const HttpResponse& response) {
  if (proof == RequiredProof::none || response.status == 204) return std::nullopt;
  const bool is_page =
      proof == RequiredProof::no_html_document
          ? is_html_document(response.body)
          : response.header("Refresh") || is_web_page(response.header("Content-Type").value_or(""), response.body);
  if (!is_page && proof != RequiredProof::status_204) return std::nullopt;
  return with_detail(
      hold_lane("unexpected_answer"),
      is_page ? "the response is a web page, which confirms nothing; check url, and look for a sign-in page or a "
                "captive portal. If the endpoint does confirm with that page, name some of its text, as in "
                "expect = { body = \"*Saved*\" }"
              : fmt::format("InfluxDB confirms a write with status 204; check url. If this server confirms with {0}, "
                            "set expect = {{ statuses = [{0}] }}. If it takes no line protocol, set body = \"raw\"",
                            response.status));
}

}  // namespace holdfast
