#include "appliance/service/notify/notify_trial.h"

#include <fmt/format.h>

#include <csignal>

#include "appliance/base/exit_code.h"
#include "appliance/service/notify/notify_sender.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {

int try_notifications(const Config& config, const std::function<void(const std::string&)>& print) {
  (void)std::signal(SIGPIPE, SIG_IGN);
  const NotifyConfig& notify = *notify_settings(config);
  int code = kExitGood;
  const auto report = [&](const char* what, const SendResult& result) {
    const SendFailure& failure = result.failure;
    print(failure.text.empty() ? fmt::format("The {} was sent.\n", what)
                               : fmt::format("The {} was not sent: {}.\n", what, escape_line(failure.text)));
    if (!result.response.empty()) print(fmt::format("  Response: {}\n", escape_line(result.response)));
    if (!failure.text.empty() && code != kExitFailed) code = failure.is_outage ? kExitTemporary : kExitFailed;
  };
  const GoOn always = [] { return true; };
  if (notify.url.is_set())
    report("message", send_notification(notify, compose_test_message(config.appliance.site), always));
  if (notify.heartbeat_url.is_set()) report("heartbeat", send_heartbeat(notify, always));
  return code;
}

}  // namespace holdfast
