#include "appliance/service/notify/notify_url.h"

#include "forwarder/clients/http/http_url.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/net/url_text.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"

namespace holdfast {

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

}  // namespace holdfast
