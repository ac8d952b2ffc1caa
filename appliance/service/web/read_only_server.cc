#include "appliance/service/web/read_only_server.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "appliance/service/config/writer_name.h"
#include "appliance/service/web/page_style.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kHtmlContent = "text/html; charset=utf-8";
constexpr std::string_view kPlainContent = "text/plain; charset=utf-8";
constexpr std::string_view kMetricsContent = "text/plain; version=0.0.4; charset=utf-8";

// Used by mDNS and by routers. Nobody can register a name under these.
constexpr std::array<std::string_view, 6> kPrivateDomains{"local",     "lan",      "home",
                                                          "home.arpa", "internal", "localdomain"};

bool is_ip_literal(int family, std::string_view text) {
  in6_addr address{};
  return ::inet_pton(family, std::string(text).c_str(), &address) == 1;
}

bool same_dns_name(std::string_view a, std::string_view b) {
  if (a.ends_with('.')) a.remove_suffix(1);
  if (b.ends_with('.')) b.remove_suffix(1);
  return !a.empty() && equal_ignoring_case(a, b);
}

bool names_device(std::string_view host, std::string_view device_name) {
  const std::string label(device_name.substr(0, device_name.find('.')));
  const auto in_domain = [&](std::string_view domain) {
    return same_dns_name(host, label + '.' + std::string(domain));
  };
  return same_dns_name(host, device_name) || same_dns_name(host, label) ||
         std::ranges::any_of(kPrivateDomains, in_domain);
}

ServerResponse secured(ServerResponse response) {
  response.headers.push_back({"Cache-Control", "no-store"});
  response.headers.push_back({"X-Content-Type-Options", "nosniff"});
  response.headers.push_back({"Content-Security-Policy",
                              "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; "
                              "form-action 'none'; frame-ancestors 'none'"});
  return response;
}

std::optional<ServerResponse> screen_request(const ServerRequest& request, const std::vector<std::string>& hosts) {
  // Browsers always send Host. Simple health checkers may not.
  const auto host = request.header("Host");
  // The name is read for each request, because DHCP may set it after the service has started.
  if (host && !is_own_host(*host, current_host_name(), hosts))
    return secured({403, kPlainContent,
                    "This host name is not allowed. Use the IP address, or add the name to `hosts` under [web] in "
                    "holdfast's configuration.\n"});
  if (request.method != "GET" && request.method != "HEAD")
    return secured({405, kPlainContent, "This server is read-only. Use GET.\n", {{"Allow", "GET, HEAD"}}});
  return std::nullopt;
}

ServerResponse route_request(const ServerRequest& request, const WebContent& content) {
  const std::string_view path = request.path();
  if (path == "/") {
    const std::size_t mark = request.target.find('?');
    return {200, kHtmlContent, content.page(mark == std::string::npos ? "" : request.target.substr(mark + 1))};
  }
  if (path == "/metrics") return {200, kMetricsContent, content.metrics()};
  if (path != "/live" && path != "/ready")
    return {404, kPlainContent, "Not found. This server has /, /metrics, /live and /ready.\n"};
  if (!content.live()) return {503, kPlainContent, "not running: holdfast is stopping or hung\n"};
  if (path == "/live") return {200, kPlainContent, "live\n"};
  std::string reasons;
  for (const std::string& reason : content.not_ready()) reasons.append("not ready: ").append(reason).append("\n");
  if (reasons.empty()) return {200, kPlainContent, "ready\n"};
  return {503, kPlainContent, std::move(reasons)};
}

}  // namespace

bool is_own_host(std::string_view header, std::string_view device_name, std::span<const std::string> configured) {
  std::string_view host = header;
  if (const std::size_t colon = host.rfind(':'); colon != std::string_view::npos && !host.ends_with(']')) {
    if (!parse_decimal<std::uint16_t>(host.substr(colon + 1))) return false;
    host = host.substr(0, colon);
  }
  if (host.starts_with('[') && host.ends_with(']')) {
    const std::string_view address = host.substr(1, host.size() - 2);
    return is_ip_literal(AF_INET6, address.substr(0, address.find('%')));  // without a zone
  }
  return is_ip_literal(AF_INET, host) || same_dns_name(host, "localhost") || names_device(host, device_name) ||
         std::ranges::any_of(configured, [&](const std::string& name) { return same_dns_name(host, name); });
}

std::string page_document(const PageParts& parts) {
  const Html refresh =
      Html::markup("<meta http-equiv=\"refresh\" content=\"{}\">", {std::to_string(parts.refresh.count())});
  return Html::markup(
             "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">"
             "<meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">{}"
             "<link rel=\"icon\" href=\"data:,\"><title>{}</title><style>{}</style></head>\n"
             "<body><header><b>{}</b><span>holdfast {}</span></header><main>{}</main>{}</body></html>\n",
             {parts.refresh.count() > 0 ? refresh : Html(), parts.title, Html::markup(kPageStyle), parts.name,
              parts.version, parts.sections, parts.footer})
      .source();
}

std::unique_ptr<HttpServer> start_read_only_server(const WebConfig& web, WebContent content, Log& log) {
  if (!web.listen) return nullptr;
  ServerOptions options;
  options.listen = *web.listen;
  ServerHandlers handlers;
  handlers.screen = [hosts = web.hosts](const ServerRequest& request, ServerClient&) {
    return screen_request(request, hosts);
  };
  handlers.handle = [content = std::move(content)](const ServerRequest& request, const Respond& respond) {
    respond(secured(route_request(request, content)));
  };
  auto server = HttpServer::start(options, std::move(handlers));
  if (!server) {
    log.error("cannot serve the status page", {{"error", server.error()}});
    return nullptr;
  }
  const std::string url = "http://" + options.listen.local_text() + '/';
  log.info("serving the status page", {{"url", ConfigName{url}}});
  return *std::move(server);
}

}  // namespace holdfast
