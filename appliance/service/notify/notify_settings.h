// The [notify] section.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "appliance/service/config/config.h"

namespace holdfast {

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
