// The devices file: a line per device, `PUBLIC_KEY SITE SUBJECT...`, and grants of former names,
// `SITE formerly NAME...` (docs/guides/fleet/enrolment.md). A table is immutable.
#pragma once

#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/key_pair.h"
#include "forwarder/outcome.h"
#include "forwarder/settings/config_finding.h"
#include "spool/base/result.h"

namespace holdfast {

// About 60,000 devices with two subjects each.
inline constexpr std::size_t kMaxDevicesFileBytes = std::size_t{8} << 20;
inline constexpr std::size_t kLongestEnrolledSite = 64;
inline constexpr std::size_t kMostSubjectsPerDevice = 256;  // each record is compared with them
inline constexpr std::string_view kPublicKeyStart = "holdfast-public-";

// The words of a line, up to the first that begins with '#'.
std::vector<std::string_view> words_of_devices_line(std::string_view line);
bool is_grant_line(std::span<const std::string_view> words);

// Such as pump/# or pump.+.level: valid as a subject, but it would match only itself.
bool looks_like_mqtt_filter(std::string_view pattern);
inline constexpr const char* kMqttFilterAdvice =
    "looks like an MQTT filter; write . for /, * for + and > for #, as in pump.*.level or pump.>";

struct EnrolledDevice {
  PublicKey key;
  std::string site;                   // several keys may have the same
  std::vector<std::string> subjects;  // patterns; at least one
  int line = 0;
  std::vector<std::string> former_sites{};  // under which it may deliver too

  // Whether a device with this configured site is the enrolled one: it has that site, or was left to be named here.
  bool answers_to(std::string_view configured_site) const;
  bool may_send(std::string_view subject) const;
  // The hold for a subject that it may not send. It names what is allowed, because a record's subject is never logged.
  Outcome forbidden_subject() const;
  bool was_named(std::string_view former_site) const;
};

class DeviceTable {
 public:
  static constexpr std::size_t kMaxProblems = 20;

  // `text` has LF line ends. A bad line is skipped.
  static DeviceTable parse(std::string_view text);
  // Accepts any line ends, a byte order mark and UTF-16.
  static Result<DeviceTable> read(const std::string& path);

  // In the order of the file.
  std::span<const EnrolledDevice> devices() const { return devices_; }
  const EnrolledDevice* find(const KeyId& id) const;
  // `escaped_site` is spelled as in an idempotency key.
  bool has_key_site(std::string_view escaped_site) const { return key_sites_.contains(escaped_site); }
  // Whether the keys of a device at another site than `device` may have it, as its enrolled or its generated site.
  bool is_key_site_of_another(std::string_view escaped_site, const EnrolledDevice& device) const;

  std::size_t bad_lines() const { return bad_lines_; }
  // Of the first kMaxProblems bad lines. They do not quote the file.
  const std::vector<Finding>& problems() const { return problems_; }
  // About lines that are in use, but probably not as intended. At most kMaxProblems.
  const std::vector<Finding>& warnings() const { return warnings_; }

 private:
  struct Grant;

  void apply(const std::vector<Grant>& grants);
  void warn(int line, std::string text);

  std::vector<EnrolledDevice> devices_;
  std::map<KeyId, std::size_t> by_id_;
  std::set<std::string, std::less<>> key_sites_;
  std::size_t bad_lines_ = 0;
  std::vector<Finding> problems_, warnings_;
};

// Only '*' is special, because a site may contain any other character.
bool site_matches(std::string_view pattern, std::string_view site);

}  // namespace holdfast
