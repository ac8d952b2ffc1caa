// Reads and checks [notify]. No finding quotes a URL (N7).
#include "appliance/service/notify/notify_settings.h"

#include <algorithm>

#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/net/url_text.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

const char* mail_address_rule(std::string_view value) {
  constexpr std::size_t kLongestAddress = 254;  // RFC 5321
  const bool is_right = is_printable_word(value, kLongestAddress, "<>(),;:\\\"") &&
                        std::ranges::count(value, '@') == 1 && !value.starts_with('@') && !value.ends_with('@');
  return is_right ? nullptr : "must be one mail address without a name, like \"ops@plant.example\"";
}

// `complain` gets a key and a text.
void check_notify_url(const NotifyConfig& config, const std::string& text, const std::string& key,
                      const std::function<void(const std::string&, const std::string&)>& complain) {
  const bool is_heartbeat = key.starts_with("heartbeat");
  const auto url = parse_notify_url(text, is_heartbeat ? MailUrl::refused : MailUrl::allowed);
  if (!url) return complain(key, (key.ends_with("_file") ? "has a line that " : "") + url.error().text);
  if (is_heartbeat) return;
  for (const char* mail_key : {"from", "to"}) {
    if (url->is_mail == config.lines.keys.contains(mail_key)) continue;
    complain(mail_key, url->is_mail ? "is missing; mail needs both from and to"
                                    : "applies only to an smtp:// or smtps:// URL; remove it");
  }
  if (url->is_mail && config.format != NotifyFormat::text) complain("format", "must be \"text\" for mail");
}

void read_notify_keys(ConfigTable& in, NotifyConfig& config) {
  using namespace std::chrono_literals;
  config.lines = in.lines();
  const bool has_url = in.text("url", config.url.text, any_text_rule);
  in.text("url_file", config.url.file, path_rule);
  const bool has_heartbeat = in.text("heartbeat_url", config.heartbeat_url.text, any_text_rule);
  in.text("heartbeat_url_file", config.heartbeat_url.file, path_rule);
  in.choice<NotifyFormat>("format", config.format,
                          {{"text", NotifyFormat::text},
                           {"slack", NotifyFormat::slack},
                           {"discord", NotifyFormat::discord},
                           {"json", NotifyFormat::json}});
  in.text("from", config.from, mail_address_rule);
  in.texts("to", config.to, mail_address_rule, "is empty; add a recipient");
  in.duration("after", config.after, 1s, std::chrono::days(7));
  in.duration("outage_after", config.outage_after, 1s, std::chrono::days(365));
  if (in.has("heartbeat_every"))
    in.duration("heartbeat_every", config.heartbeat_every.emplace(), 1s, std::chrono::days(30));
  in.duration("timeout", config.timeout, 1s, 2min);
  in.texts("uplinks", config.uplinks, any_text_rule, "is empty; list an uplink");
  in.text("tls_ca", config.tls_ca, path_rule);
  read_proxy(in, config.proxy, config.proxy_login_file);

  const auto complain = [&in](const std::string& key, const std::string& text) { in.complain(key, text); };
  if (has_url) check_notify_url(config, config.url.text, "url", complain);
  if (has_heartbeat) check_notify_url(config, config.heartbeat_url.text, "heartbeat_url", complain);
  for (const std::string key : {"url", "heartbeat_url"}) {
    if (in.has(key) && in.has(key + "_file")) in.complain(key + "_file", "conflicts with " + key + "; keep one", key);
  }
  const bool sends_heartbeats = in.has("heartbeat_url") || in.has("heartbeat_url_file");
  if (!in.has("url") && !in.has("url_file") && !sends_heartbeats)
    in.complain("url", "is missing; set url, url_file, heartbeat_url or heartbeat_url_file");
  if (in.has("heartbeat_every") && !sends_heartbeats)
    in.complain("heartbeat_every", "needs heartbeat_url or heartbeat_url_file");
}

}  // namespace

Result<NotifyUrl> parse_notify_url(std::string_view text, MailUrl mail) {
  constexpr std::size_t kLongestUrl = 2048;
  const auto refuse = [](std::string why) { return Error{ErrorKind::invalid, std::move(why)}; };
  text = trim_ends(text, kWhiteSpace);
  if (!is_printable_word(text, kLongestUrl, ""))
    return refuse("must be a URL of 1 to 2,048 printable ASCII characters, without spaces");
  const std::string scheme = has_scheme(text) ? in_lower_case(take_until(text, "://")) : "";
  NotifyUrl url;
  url.is_mail = mail == MailUrl::allowed && (scheme == "smtp" || scheme == "smtps");
  if (!url.is_mail && scheme != "https" && scheme != "http")
    return refuse(mail == MailUrl::allowed ? "must begin with https://, http://, smtps:// or smtp://"
                                           : "must begin with https:// or http://");
  // A mail server's URL has no path, so its login may contain any character.
  const std::size_t at = (url.is_mail ? text : text.substr(0, text.find_first_of("/?#"))).rfind('@');
  if (at != std::string_view::npos) {
    std::string_view login = text.substr(0, at);
    url.user = decode_login(take_until(login, ":"));
    url.password = decode_login(login);
    url.has_login = true;
    text.remove_prefix(at + 1);
  }
  const auto parts = split_http_url("http://" + std::string(text));
  if (!parts) return parts.error();
  if (url.is_mail && parts->rest.size() > 1) return refuse("has a path; write it like smtps://user:password@host");
  url.address = scheme + "://" + std::string(text);
  url.host = in_lower_case(parts->host);
  url.is_loopback = parts->is_loopback();
  if (url.has_login && scheme == "http" && !url.is_loopback)
    return refuse("must use https:// with a login, which http:// would expose");
  return url;
}

void read_notify(ConfigTable& top, Config& config) {
  top.section("notify", false, [&](ConfigTable& in) {
    NotifyConfig notify;
    read_notify_keys(in, notify);
    if (top.lines().keys.contains("gateway") && !notify.uplinks.empty())
      in.complain("uplinks", "does not apply to a gateway, which has no [[uplink]]; remove it");
    if (!config.uplinks.empty() && !in.has("uplinks"))
      in.complain("uplinks", "is missing; list the uplinks that messages and heartbeats may use, like [\"" +
                                 config.uplinks.front().name + "\"]");
    config.acts_after_sync = true;
    config.feature_uplinks.push_back({notify.uplinks, notify.lines});
    config.feature_settings.emplace_back(std::move(notify));
  });
}

void check_notify_files(const Config& whole, Findings& findings) {
  if (notify_settings(whole) == nullptr) return;
  const NotifyConfig& config = *notify_settings(whole);
  const auto complain = [&](const std::string& key, const std::string& text) {
    findings.error(config.lines, key, text);
  };
  for (const auto& [key, path] :
       {std::pair("url_file", config.url.file), std::pair("heartbeat_url_file", config.heartbeat_url.file)}) {
    if (!check_file(path, key, config.lines, findings)) continue;
    const auto text = SecretFile(path).read_if_named();
    text ? check_notify_url(config, *text, key, complain) : complain(key, secret_problem(text.error()));
  }
  check_pem(config.tls_ca, "tls_ca", config.lines, findings);
  check_secret(config.proxy_login_file, "proxy_login_file", config.lines, findings, SecretKind::password);
}

}  // namespace holdfast
