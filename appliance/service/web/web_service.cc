#include "appliance/service/web/web_service.h"

#include <utility>

#include "appliance/base/progress.h"
#include "appliance/service/web/health.h"
#include "appliance/service/web/metrics.h"
#include "appliance/service/web/read_only_server.h"
#include "appliance/service/web/status_page.h"
#include "appliance/service/web/status_sampler.h"

namespace holdfast {
namespace {

class StatusServer final : public WebService {
 public:
  StatusServer(const Config& config, const ServiceProbe& probe, Log& log)
      : sampler_(probe.status, config.appliance.state_dir + "/backlog.history", log, probe.activity) {
    WebContent content;
    content.live = probe.live;
    const WebExtension* more = probe.extension;
    content.not_ready = [this, more] {
      const std::vector<std::string> reasons = report_of(*sampler_.latest()).not_ready;
      return reasons.empty() && more != nullptr ? more->not_ready() : reasons;
    };
    content.metrics = [this, more] {
      const auto sample = sampler_.latest();
      return render_metrics(sample->status, report_of(*sample)) +
             (more != nullptr ? more->metrics(sample->status) : "");
    };
    content.page = [this, more, features = probe.feature_sections](std::string_view query) {
      const auto sample = sampler_.latest();
      return render_status_page(sample->status, report_of(*sample), sample->history, query,
                                more != nullptr ? more->page_sections(sample->status) : Html(), features);
    };
    server_ = start_read_only_server(config.web, std::move(content), log);
  }

  bool listens() const { return server_ != nullptr; }
  void offer(ApplianceStatus status, Nanoseconds taken_at) override { sampler_.offer(std::move(status), taken_at); }

 private:
  static HealthReport report_of(const StatusSample& sample) {
    return health_report(sample.status, Progress::now() - sample.taken_at);
  }

  StatusSampler sampler_;
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

}  // namespace

std::unique_ptr<WebService> start_web_service(const Config& config, const ServiceProbe& probe, Log& log) {
  if (!config.web.listen) return nullptr;
  auto server = std::make_unique<StatusServer>(config, probe, log);
  if (!server->listens()) return nullptr;
  return server;
}

}  // namespace holdfast
