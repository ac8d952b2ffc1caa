// Any bytes as the notifier's state, as a URL, and as the text that an alert quotes.
#include "appliance/service/notify/notify_message.h"
#include "appliance/service/notify/notify_settings.h"
#include "crypto/text.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string text(as_text(ByteView(data, size)));
  if (const auto url = parse_notify_url(text, MailUrl::allowed))
    CHECK(!url->host.empty() && url->address.find_first_of(" \r\n") == std::string::npos);

  Notice notice;
  notice.alerts.emplace_back(Json::Fields{{"problem", text}, {"safety", text}, {"action", text}});
  const std::string message = compose_message("site", notice).text;
  CHECK(is_utf8(message) && message.size() <= 1990 && message.find("://") == std::string::npos);

  NotifyConfig config;
  config.url.text = config.heartbeat_url.text = "https://ntfy.example";
  const SavedNotifyState saved = decode_notify_state(parse_json(text).value_or(Json()));
  (void)ElapsedTime({}).resume(saved.at, config.after);
  NotifyPolicy policy(config, saved.state, std::chrono::days(366));
  policy.note({}, std::chrono::seconds(1), Occasion::end_of_sync);
  if (const auto due = policy.due_message(Occasion::end_of_sync)) {
    CHECK(compose_message("site", *due).text.size() <= 1990);
    policy.message_ended(*due, {}, false);
  }
  CHECK(decode_notify_state(encode_notify_state({policy.state(), saved.at})).state.conditions.size() ==
        policy.state().conditions.size());
  return 0;
}
