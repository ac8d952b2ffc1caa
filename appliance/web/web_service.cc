#include "appliance/web/web_service.h"

#include <sys/utsname.h>

#include <utility>

#include "appliance/base/progress.h"
#include "appliance/http/http_server.h"
#include "appliance/web/health.h"
#include "appliance/web/host_check.h"
#include "appliance/web/metrics.h"
#include "appliance/web/status_page.h"
#include "appliance/web/status_sampler.h"

namespace holdfast {
namespace {

constexpr std::string_view kHtmlType = "text/html; charset=utf-8";
constexpr std::string_view kPlainType = "text/plain; charset=utf-8";
constexpr std::string_view kMetricsType = "text/plain; version=0.0.4; charset=utf-8";

// Read for each request, because DHCP may set it after the service has started.
std::string device_host_name() {
  utsname system{};
  return ::uname(&system) == 0 ? system.nodename : "";
}

ServerResponse with_security_headers(ServerResponse response) {
  response.headers.push_back({"Cache-Control", "no-store"});
  response.headers.push_back({"X-Content-Type-Options", "nosniff"});
  response.headers.push_back({"Content-Security-Policy",
                              "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; "
                              "form-action 'none'; frame-ancestors 'none'"});
  return response;
}

ServerResponse readiness_response(const HealthReport& report) {
  if (report.not_ready.empty()) return {200, kPlainType, "ready\n"};
  std::string body;
  for (const std::string& reason : report.not_ready) body += "not ready: " + reason + '\n';
  return {503, kPlainType, std::move(body)};
}

class StatusServer final : public WebService {
 public:
  StatusServer(const Config& config, const ServiceProbe& probe, Log& log)
      : config_(config),
        live_(probe.live),
        sampler_(probe.status, config.appliance.state_dir + "/backlog.history", log) {}

  Result<void> listen(const ListenAddress& address) {
    ServerOptions options;
    options.listen = address;
    ServerHandlers handlers;
    handlers.screen = [this](const ServerRequest& request) -> std::optional<ServerResponse> {
      if (auto refused = refusal(request)) return with_security_headers(*std::move(refused));
      return std::nullopt;
    };
    handlers.handle = [this](const ServerRequest& request, const Respond& respond) {
      respond(with_security_headers(answer(request)));
    };
    auto server = HttpServer::start(options, std::move(handlers));
    if (!server) return server.error();
    server_ = *std::move(server);
    return {};
  }

 private:
  std::optional<ServerResponse> refusal(const ServerRequest& request) const {
    // Browsers always send Host. Simple health checkers may not.
    const auto host = request.header("Host");
    if (host && !is_own_host(*host, device_host_name(), config_.web.hosts))
      return ServerResponse{403, kPlainType,
                            "This host name is not allowed. Use the device's IP address, or add the name to `hosts` "
                            "under [web] in holdfast's configuration.\n"};
    if (request.method != "GET" && request.method != "HEAD")
      return ServerResponse{405, kPlainType, "This server is read-only. Use GET.\n", {{"Allow", "GET, HEAD"}}};
    return std::nullopt;
  }

  ServerResponse answer(const ServerRequest& request) {
    const std::string_view path = request.path();
    if (path == "/live" || path == "/ready") {
      if (!live_()) return {503, kPlainType, "not running: holdfast is stopping or hung\n"};
      if (path == "/live") return {200, kPlainType, "live\n"};
    } else if (path != "/" && path != "/metrics") {
      return {404, kPlainType, "Not found. This server has /, /metrics, /live and /ready.\n"};
    }
    const std::shared_ptr<const StatusSample> sample = sampler_.latest();
    const HealthReport report =
        assess_health(sample->status, Progress::now() - sample->taken_at, config_.spool.limits.min_free_bytes);
    if (path == "/ready") return readiness_response(report);
    if (path == "/metrics") return {200, kMetricsType, render_metrics(sample->status, report)};
    const std::size_t mark = request.target.find('?');
    const std::string query = mark == std::string::npos ? "" : request.target.substr(mark + 1);
    return {200, kHtmlType, render_status_page(sample->status, report, sample->history, query)};
  }

  const Config& config_;
  const std::function<bool()> live_;
  StatusSampler sampler_;
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

}  // namespace

std::unique_ptr<WebService> start_web_service(const Config& config, const ServiceProbe& probe, Log& log) {
  if (!config.web.listen) return nullptr;
  const ListenAddress& address = *config.web.listen;
  auto server = std::make_unique<StatusServer>(config, probe, log);
  if (const Result<void> listening = server->listen(address); !listening) {
    log.error("cannot serve the status page", {{"error", listening.error()}});
    return nullptr;
  }
  const std::string url = "http://" + address.local_text() + '/';
  log.info("serving the status page", {{"url", ConfigName{url}}});
  return server;
}

}  // namespace holdfast
