// Checks a request's Host header. With DNS rebinding, a web site points its own name at this device and reads the
// response through a visitor's browser. Such a request still carries the site's name, so only addresses and the
// device's own names are accepted. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace holdfast {

// Accepts, with any port: IP addresses, "localhost", the `configured` names, and the device's host name. The host name
// may be shortened to its first label, and that label may be followed by a private domain such as ".local".
bool is_own_host(std::string_view header, std::string_view device_name, std::span<const std::string> configured);

}  // namespace holdfast
