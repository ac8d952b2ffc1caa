#include "appliance/service/config/web_config.h"

#include <algorithm>

#include "forwarder/encoding/hex_escape.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxWebHostName = 253;  // RFC 1035

const char* web_host_rule(std::string_view name) {
  if (!name.empty() && name.size() <= kMaxWebHostName && is_alphanumeric_or(name, "-_.")) return nullptr;
  return "must be a host name like \"pump-7.plant.example\", without a scheme, port or wildcard";
}

}  // namespace

void read_web(ConfigTable& in, WebConfig& web) {
  web.lines = in.lines();
  std::string listen;
  in.required_text("listen", listen, listen_rule);
  web.listen = parse_listen_address(listen);
  in.texts("hosts", web.hosts, web_host_rule, "must name at least one host; otherwise remove the key");
}

}  // namespace holdfast
