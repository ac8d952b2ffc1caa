#include "appliance/cli/setup/init_notify.h"

#include <fmt/format.h>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/service/notify/notify_settings.h"

namespace holdfast {
namespace {

// Discord also takes Slack's format, at a path that says so.
const char* notify_format_for(const NotifyUrl& url) {
  if (url.is_mail) return "text";
  if (url.host == "hooks.slack.com") return "slack";
  for (const char* domain : {".discord.com", ".discordapp.com"}) {
    if (('.' + url.host).ends_with(domain)) return url.address.ends_with("/slack") ? "slack" : "discord";
  }
  return "text";
}

}  // namespace

Result<void> plan_notifications(const InitOptions& options, InitPlan& plan) {
  PlannedNotify& planned = plan.notify;
  bool is_mail = false;
  if (options.notify) {
    const auto url = parse_notify_url(*options.notify, MailUrl::allowed);
    if (!url) return Error{ErrorKind::invalid, "--notify " + url.error().text};
    is_mail = url->is_mail;
    planned.url = *options.notify;
    planned.format = notify_format_for(*url);
  }
  if (options.heartbeat) {
    const auto url = parse_notify_url(*options.heartbeat, MailUrl::refused);
    if (!url) return Error{ErrorKind::invalid, "--heartbeat " + url.error().text};
    planned.heartbeat_url = *options.heartbeat;
  }
  if (is_mail && (options.mail_from.empty() || options.mail_to.empty()))
    return Error{ErrorKind::invalid, "--notify names a mail server, so it needs --mail-from and --mail-to"};
  if (!is_mail && (!options.mail_from.empty() || !options.mail_to.empty()))
    return Error{ErrorKind::invalid, "--mail-from and --mail-to need an smtp:// or smtps:// URL in --notify"};
  planned.from = options.mail_from;
  planned.to = options.mail_to;
  // A device and a gateway can share a directory.
  const std::string prefix = plan.is_gateway ? "gateway-" : "";
  if (options.notify) planned.url_file = prefix + "notify.url";
  if (options.heartbeat) planned.heartbeat_file = prefix + "heartbeat.url";
  return {};
}

NotifyKeys notify_keys(const PlannedNotify& planned) {
  NotifyKeys keys;
  if (!planned.url.empty())
    keys = {{"url_file", config_string(planned.url_file)}, {"format", config_string(planned.format)}};
  if (!planned.from.empty())
    keys.insert(keys.end(), {{"from", config_string(planned.from)}, {"to", string_list(planned.to)}});
  if (!planned.heartbeat_url.empty()) keys.emplace_back("heartbeat_url_file", config_string(planned.heartbeat_file));
  return keys;
}

std::string notify_text(const NotifyKeys& keys) {
  std::string text = keys.empty() ? "" : "\n# Who is told when something needs attention.\n[notify]\n";
  for (const auto& [key, value] : keys) text += fmt::format("{} = {}\n", key, value);
  return text;
}

std::string created_for_notify_text(const InitOptions& options, const InitPlan& plan) {
  std::string text;
  for (const std::string& name : {plan.notify.url_file, plan.notify.heartbeat_file}) {
    if (name.empty()) continue;
    text += fmt::format("Created {} with that secret URL; `holdfast notify test` tries it.\n",
                        shell_word((std::filesystem::path(options.directory) / name).string()));
  }
  return text;
}

}  // namespace holdfast
