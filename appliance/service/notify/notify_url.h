// The URL of a notification server, split into the address and the login. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

// All of it is a secret (N7).
struct NotifyUrl {
  std::string address;  // without the login
  std::string host;     // in lower case
  std::string user, password;
  bool has_login = false, is_mail = false, is_loopback = false;
};

enum class MailUrl : std::uint8_t { refused, allowed };

// The error is the rest of a sentence, and quotes nothing.
Result<NotifyUrl> parse_notify_url(std::string_view text, MailUrl mail);

}  // namespace holdfast
