#include "appliance/config/web_config.h"

namespace holdfast {

void read_web(ConfigTable& in, WebConfig& web) {
  web.lines = in.lines();
  std::string listen;
  in.required_text("listen", listen, listen_rule);
  web.listen = parse_listen_address(listen);
}

}  // namespace holdfast
