#include "appliance/gateway/devices/device_table.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "forwarder/bundle/claim.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostFormerSites = 16;  // a bundle's sites are compared with them
constexpr std::string_view kFormerly = "formerly";

bool is_wildcard_pattern(std::string_view word) {
  if (word.ends_with(',')) word.remove_suffix(1);
  return word.find_first_of("*>") != std::string_view::npos && valid_pattern(word);
}

bool is_valid_grant(std::span<const std::string_view> words) {
  const auto is_site = [](std::string_view word) { return is_printable_word(word, kLongestEnrolledSite, "/"); };
  return words.size() > 2 && words.size() - 2 <= kMostFormerSites && std::ranges::all_of(words, is_site);
}

Result<EnrolledDevice> parse_device(std::span<const std::string_view> words) {
  const auto bad = [](std::string why) { return Error{ErrorKind::invalid, std::move(why)}; };
  if (words[0].starts_with("holdfast-private"))
    return bad("holds a private key, which must stay on its device; use the content of its .pub file");
  const auto key = PublicKey::parse(words[0]);
  if (!key) return bad("does not begin with a public key; copy the content of the device's .pub file");
  if (words.size() < 3) return bad("needs a site and at least one subject after the key; use > for all subjects");
  if (is_wildcard_pattern(words[1]))
    return bad("has a subject in place of the site; put the device's site between the key and the subjects");
  if (!is_printable_word(words[1], kLongestEnrolledSite, "/"))
    return bad("the site must be 1 to 64 printable ASCII characters without '/'");
  if (words.size() - 2 > kMostSubjectsPerDevice) return bad("has more than 256 subjects; use wildcards");
  EnrolledDevice device{*key, std::string(words[1]), {}};
  for (std::string_view word : words.subspan(2)) {
    if (word.ends_with(',')) word.remove_suffix(1);
    if (pattern_rule(word) != nullptr && word.find(kPublicKeyStart) != std::string_view::npos)
      return bad("it has a second key, so two lines were joined; begin a new line before that key");
    if (pattern_rule(word) != nullptr)
      return bad(fmt::format("subject {} is not a pattern like telemetry.>; separate subjects with spaces",
                             device.subjects.size() + 1));
    device.subjects.emplace_back(word);
  }
  return device;
}

// Appending to a file without a final line end joins two lines. A comment may quote a key, but not directly after text.
bool has_joined_line(std::string_view line) {
  line = trim_blanks(line);
  const bool is_comment = line.starts_with('#');
  line.remove_prefix(std::min(line.find_first_not_of('#'), line.size()));
  for (std::size_t at = 0; (at = line.find(kPublicKeyStart, at + 1)) != std::string_view::npos;) {
    if (!is_comment || std::string_view(" \t(\"'`").find(line[at - 1]) == std::string_view::npos) return true;
  }
  return false;
}

}  // namespace

std::vector<std::string_view> words_of_devices_line(std::string_view line) {
  std::vector<std::string_view> words;
  for (line = trim_blanks(line); !line.empty() && !line.starts_with('#');) {
    const std::string_view word = line.substr(0, line.find_first_of(" \t"));
    words.push_back(trim_blanks(word));
    line = trim_blanks(line.substr(word.size()));
  }
  return words;
}

// A grant has a line of its own.
bool is_grant_line(std::span<const std::string_view> words) {
  if (words.empty()) return false;
  const bool has_key = words[0].starts_with("holdfast-public") || words[0].starts_with("holdfast-private");
  return !has_key && words.size() > 1 && words[1] == kFormerly;
}

bool looks_like_mqtt_filter(std::string_view pattern) {
  for (std::size_t at = 0; at < pattern.size(); ++at) {
    const char before = at == 0 ? '.' : pattern[at - 1], after = at + 1 == pattern.size() ? '.' : pattern[at + 1];
    if ((before != '.' && before != '/') || (after != '.' && after != '/')) continue;
    if (pattern[at] == '#' || pattern[at] == '+') return true;
    if ((pattern[at] == '*' || pattern[at] == '>') && (before == '/' || after == '/')) return true;
  }
  return false;
}

Outcome EnrolledDevice::forbidden_subject() const {
  constexpr std::size_t kLongestList = 200;  // it is in every receipt with such a hold
  std::string list;
  for (const std::string& pattern : subjects) {
    if (list.size() + pattern.size() > kLongestList) {
      list += " ...";
      break;
    }
    list.append(" ").append(pattern);
  }
  return with_detail(
      hold_lane(kSubjectForbidden),
      fmt::format("the gateway allows {} only the subjects{}; allow it with `holdfast gateway subjects`", site, list));
}

bool EnrolledDevice::answers_to(std::string_view configured_site) const {
  return configured_site == site || is_provisional_site(configured_site, key);
}

bool EnrolledDevice::may_send(std::string_view subject) const {
  // Through a NATS target, these would be commands, bucket writes or replies with the gateway's rights.
  const bool is_reserved = subject.starts_with('$') || subject.starts_with("_INBOX") || subject.starts_with("_R_.");
  return std::ranges::any_of(subjects, [&](const std::string& pattern) {
    const bool begins_with_wildcard = pattern == ">" || pattern == "*" || pattern.starts_with("*.");
    return !(is_reserved && begins_with_wildcard) && subject_matches(pattern, subject);
  });
}

bool EnrolledDevice::was_named(std::string_view former_site) const {
  return std::ranges::find(former_sites, former_site) != former_sites.end();
}

struct DeviceTable::Grant {
  int line = 0;
  std::string_view site;
  std::vector<std::string_view> names;
};

void DeviceTable::warn(int line, std::string text) {
  if (warnings_.size() < kMaxProblems) warnings_.push_back({line, "", std::move(text)});
}

void DeviceTable::apply(const std::vector<Grant>& grants) {
  std::map<std::string_view, std::set<std::string_view>> names;  // by site
  for (const Grant& grant : grants) {
    names[grant.site].insert(grant.names.begin(), grant.names.end());
    if (!has_key_site(escape_component(grant.site)))
      warn(grant.line, "grants a former name to a site that is not enrolled; begin the line with the current site");
  }
  for (EnrolledDevice& device : devices_) {
    const auto found = names.find(device.site);
    if (found != names.end()) device.former_sites = {found->second.begin(), found->second.end()};
  }
}

DeviceTable DeviceTable::parse(std::string_view text) {
  DeviceTable table;
  std::vector<Grant> grants;
  const auto skip = [&table](int line, const std::string& why) {
    if (++table.bad_lines_ <= kMaxProblems) table.problems_.push_back({line, "", "line skipped: " + why});
  };
  for (int line = 1; !text.empty(); ++line) {
    const std::string_view content = take_until(text, "\n");
    const std::vector<std::string_view> words = words_of_devices_line(content);
    if (has_joined_line(content))
      table.warn(line, "has a second key, or a key after other text, which enrols nobody; begin a new line before it");
    if (words.empty()) continue;
    const auto has_comma = [](std::string_view word) { return word.find(',') != std::string_view::npos; };
    if (is_grant_line(words)) {
      if (!is_valid_grant(words)) {
        skip(line, "needs the device's site, the word formerly, and 1 to 16 former sites");
        continue;
      }
      if (std::ranges::any_of(words, has_comma)) table.warn(line, "has a comma; separate the sites with spaces only");
      grants.push_back({line, words[0], {words.begin() + 2, words.end()}});
      continue;
    }
    auto device = parse_device(words);
    if (!device) {
      skip(line, device.error().text);
      continue;
    }
    const auto [entry, is_new] = table.by_id_.emplace(device->key.id(), table.devices_.size());
    if (!is_new) {
      skip(line,
           fmt::format("the key is already on line {}; give each key one line", table.devices_[entry->second].line));
      continue;
    }
    if (std::ranges::any_of(words, has_comma))
      table.warn(line, "has a comma; separate the site and the subjects with spaces only");
    if (std::ranges::count(device->subjects, kFormerly) > 0)
      table.warn(line, "has the subject formerly; to grant a former name, write SITE formerly NAME on another line");
    if (const auto filter = std::ranges::find_if(device->subjects, looks_like_mqtt_filter);
        filter != device->subjects.end())
      table.warn(line, fmt::format("subject {} {}", filter - device->subjects.begin() + 1, kMqttFilterAdvice));
    device->line = line;
    table.key_sites_.insert(escape_component(device->site));
    table.devices_.push_back(*std::move(device));
  }
  table.apply(grants);
  return table;
}

Result<DeviceTable> DeviceTable::read(const std::string& path) {
  const auto text = read_secret_text(path, kMaxDevicesFileBytes);
  if (!text) return Error{ErrorKind::invalid, "the devices file " + secret_problem(text.error())};
  return parse(*text);
}

const EnrolledDevice* DeviceTable::find(const KeyId& id) const {
  const auto entry = by_id_.find(id);
  return entry == by_id_.end() ? nullptr : &devices_[entry->second];
}

bool DeviceTable::is_key_site_of_another(std::string_view escaped_site, const EnrolledDevice& device) const {
  if (has_key_site(escaped_site)) return escaped_site != escape_component(device.site);
  const std::size_t dash = escaped_site.rfind('-');
  if (dash == std::string_view::npos) return false;
  // A generated site ends in the start of its key's id, so the keys that it fits are neighbours in by_id_.
  const std::string_view digits = escaped_site.substr(dash + 1);
  KeyId first{};
  for (std::size_t at = 0; at < std::min(first.size(), digits.size() / 2); ++at)
    std::from_chars(digits.data() + 2 * at, digits.data() + 2 * at + 2, first[at], 16);
  bool has_owner = false;
  for (auto entry = by_id_.lower_bound(first); entry != by_id_.end(); ++entry) {
    const EnrolledDevice& owner = devices_[entry->second];
    if (!is_provisional_site(escaped_site, owner.key)) break;
    if (owner.site == device.site) return false;
    has_owner = true;
  }
  return has_owner;
}

bool site_matches(std::string_view pattern, std::string_view site) {
  const std::size_t star = pattern.find('*');
  if (star == std::string_view::npos) return pattern == site;
  if (!site.starts_with(pattern.substr(0, star))) return false;
  site.remove_prefix(star);
  pattern.remove_prefix(star + 1);
  for (std::size_t next = 0; (next = pattern.find('*')) != std::string_view::npos; pattern.remove_prefix(next + 1)) {
    const std::size_t found = site.find(pattern.substr(0, next));
    if (found == std::string_view::npos) return false;
    site.remove_prefix(found + next);
  }
  return site.ends_with(pattern);
}

}  // namespace holdfast
