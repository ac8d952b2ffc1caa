// The text of a message, and its body in each format (N7). Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/service/notify/notify_policy.h"

namespace holdfast {

struct NotifyMessage {
  std::string site;
  std::string state;  // "attention", "ok" or "test"
  std::string subject;
  std::string text;  // valid UTF-8 that fits every format
  Json::List alerts{};
};

NotifyMessage compose_message(const std::string& site, const Notice& notice);
NotifyMessage compose_test_message(const std::string& site);

// For a POST.
std::string http_body_of(const NotifyMessage& message, NotifyFormat format);
// With its headers, and CRLF. `id` is unique. Without a plausible time, the server adds the date.
std::string mail_of(const NotifyMessage& message, const NotifyConfig& config, const std::string& id,
                    Nanoseconds since_1970);

}  // namespace holdfast
