// The [notify] section.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/service/config/config.h"
#include "spool/base/result.h"

namespace holdfast {

// The URL of a notification server, split into the address and the login. Pure.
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

enum class NotifyFormat : std::uint8_t { text, slack, discord, json };

// A secret. At most one of the two is set.
struct SecretUrl {
  std::string text, file;

  bool is_set() const { return !text.empty() || !file.empty(); }
};

struct NotifyConfig {
  SecretUrl url, heartbeat_url;
  NotifyFormat format = NotifyFormat::text;
  std::string from;  // of mail, like `to`
  std::vector<std::string> to;
  Nanoseconds after = std::chrono::minutes(5), outage_after = std::chrono::days(1);
  std::optional<Nanoseconds> heartbeat_every;
  Nanoseconds timeout = std::chrono::seconds(20);
  std::vector<std::string> uplinks;
  std::string tls_ca, proxy, proxy_login_file;
  KeyLines lines;
};

// Null if the file has no such section.
inline const NotifyConfig* notify_settings(const Config& config) {
  return find_settings<NotifyConfig>(config);
}

// For FeatureType.
void read_notify(ConfigTable& top, Config& config);
void check_notify_files(const Config& whole, Findings& findings);

}  // namespace holdfast
