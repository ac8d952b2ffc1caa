#include "appliance/web/web_service.h"

namespace holdfast {

std::unique_ptr<WebService> start_web_service(const Config& config, const ServiceProbe& /*probe*/, Log& log) {
  if (config.web.listen) log.error("this build cannot serve [web]");
  return nullptr;
}

}  // namespace holdfast
