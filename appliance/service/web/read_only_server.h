// The HTTP server of a [web] section, for a device and for a gateway: its four paths, and the frame of its page.
//
// It accepts only GET and HEAD under this host's own names (is_own_host), and gives every response the headers that
// keep a browser from caching, framing or running it.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "appliance/base/log.h"
#include "appliance/service/config/web_config.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// Checks a request's Host header. With DNS rebinding, a web site points its own name at this device and reads the
// response through a visitor's browser. Such a request still carries the site's name, so only addresses and the
// device's own names are accepted. Pure.
//
// Accepts, with any port: IP addresses, "localhost", the `configured` names, and the device's host name. The host name
// may be shortened to its first label, and that label may be followed by a private domain such as ".local".
bool is_own_host(std::string_view header, std::string_view device_name, std::span<const std::string> configured);

struct PageParts {
  std::string title;
  std::string name;  // of the device or the gateway
  std::string version;
  std::chrono::seconds refresh{0};  // 0: never
  Html sections;
  Html footer{};
};

// A complete HTML document. Pure.
std::string page_document(const PageParts& parts);

// Each function runs on the server's thread.
struct WebContent {
  std::function<std::string(std::string_view query)> page;  // `query` is without the "?"
  std::function<std::string()> metrics;
  std::function<bool()> live;
  std::function<std::vector<std::string>()> not_ready;  // the reasons; empty if it is ready
};

// Null without a [web] section, or if it cannot listen, which is logged.
std::unique_ptr<HttpServer> start_read_only_server(const WebConfig& web, WebContent content, Log& log);

}  // namespace holdfast
