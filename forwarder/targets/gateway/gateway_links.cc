#include "forwarder/targets/gateway/gateway_links.h"

#include "forwarder/targets/gateway/http_gateway_link.h"
#include "forwarder/targets/gateway/nats_gateway_link.h"

namespace holdfast {

std::unique_ptr<GatewayLink> make_gateway_link(const GatewayTargetOptions& options, GatewayPatience& patience) {
  if (options.http) return std::make_unique<HttpGatewayLink>(*options.http, options.bundles.key_file, patience);
  return std::make_unique<NatsGatewayLink>(options.nats, options.subject, options.silence_limit, patience);
}

}  // namespace holdfast
