// Sends one message or heartbeat with libcurl, over HTTP or SMTP. Each call reads the secret files anew, uses a new
// connection, and returns within `timeout`. Redirects are not followed.
//
// Threads: any.
#pragma once

#include <functional>
#include <string>

#include "appliance/service/notify/notify_message.h"

namespace holdfast {

struct SendResult {
  SendFailure failure;     // never has the URL or the server's words (N7)
  std::string response{};  // its status, and the start of its body
};

// `go_on` is called about ten times a second, on another thread. If it returns false, the request is abandoned.
using GoOn = std::function<bool()>;
SendResult send_notification(const NotifyConfig& config, const NotifyMessage& message, const GoOn& go_on);
SendResult send_heartbeat(const NotifyConfig& config, const GoOn& go_on);

}  // namespace holdfast
