#include "appliance/gateway/devices/devices_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <sstream>

#include "crypto/text.h"
#include "forwarder/bundle/claim.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

Error bad_enrolment(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

Result<void> check_allowed_subject(const std::string& subject, std::size_t number) {
  constexpr std::size_t kFingerprintDigits = 32;
  const char* wanted = looks_like_mqtt_filter(subject) ? kMqttFilterAdvice : pattern_rule(subject);
  // Each of these would have another meaning in the file.
  if (wanted == nullptr && (subject.starts_with('#') || subject == "formerly" || trim_blanks(subject) != subject))
    wanted = "cannot be written in the devices file";
  if (wanted == nullptr && find_invalid_utf8(subject)) wanted = "must be UTF-8";
  const bool is_fingerprint =
      subject.size() == kFingerprintDigits && subject.find_first_not_of("0123456789abcdef") == std::string::npos;
  if (is_fingerprint || subject.find(kPublicKeyStart) != std::string::npos || subject.starts_with("holdfast-private"))
    wanted = "is a key or a fingerprint; put it before the subjects";
  if (wanted != nullptr) return bad_enrolment(fmt::format("subject {} {}", number, wanted));
  return {};
}

}  // namespace

Result<void> check_new_site(std::string_view site) {
  if (!is_printable_word(site, kLongestEnrolledSite, "/,") || site.starts_with('#'))
    return bad_enrolment(
        "the site must be 1 to 64 printable ASCII characters without a space, '/', ',' or a leading '#'");
  if (site == "." || site == "..") return bad_enrolment("the site cannot be . or .., because it is used in file names");
  if (site.find_first_of("*>") != std::string_view::npos)
    return bad_enrolment("the site looks like a subject; give the key, the site, and then the subjects");
  return {};
}

Result<std::vector<std::string>> parse_allowed_subjects(std::span<const std::string> words) {
  std::string all = fmt::format("{}", fmt::join(words, " "));
  std::ranges::replace(all, ',', ' ');
  std::vector<std::string> subjects;
  std::istringstream in(all);
  for (std::string subject; in >> subject;) {
    HOLDFAST_TRY(check_allowed_subject(subject, subjects.size() + 1));
    subjects.push_back(subject);
  }
  if (subjects.empty() || subjects.size() > kMostSubjectsPerDevice)
    return bad_enrolment("give 1 to 256 subjects that the device may send, like 'telemetry.>'; '>' allows all");
  return subjects;
}

bool names_key(std::string_view name, const PublicKey& key) {
  const std::string typed = in_lower_case(std::string(trim_blanks(name)));
  if (typed.starts_with(kPublicKeyStart)) return typed == key.text();
  return typed.size() >= 2 * sizeof(KeyId) && key.fingerprint().starts_with(typed);
}

DevicesFile::DevicesFile(LockedFile file, std::string_view bytes, std::string text)
    : file_(std::move(file)),
      encoding_(detect_encoding(bytes)),
      has_bom_(bytes.starts_with(kUtf8Bom) || bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")),
      text_(std::move(text)),
      table_(DeviceTable::parse(text_)) {
  const std::string crlf = encoding_ == TextEncoding::utf8 ? "\r\n" : encode_as_utf16("\r\n", encoding_);
  has_crlf_ = bytes.find(crlf) != std::string_view::npos;
  for (const EnrolledDevice& device : table_.devices()) provisional_endings_.insert(provisional_site("", device.key));
}

Result<DevicesFile> DevicesFile::lock(const std::string& path) {
  auto file = LockedFile::open(path, FileKind::configuration);
  if (!file) return file.error();
  const auto bytes = file->read(kMaxDevicesFileBytes);
  if (!bytes) return bytes.error();
  auto text = decode_secret_text(*bytes);
  if (!text) return bad_enrolment(fmt::format("the devices file {} {}", path, text.error().text));
  return DevicesFile(*std::move(file), *bytes, *std::move(text));
}

Result<bool> DevicesFile::add(const PublicKey& key, const std::string& site, std::span<const std::string> subjects,
                              SiteUse use) {
  HOLDFAST_TRY(check_new_site(site));
  if (const EnrolledDevice* device = table_.find(key.id())) {
    if (device->site == site && std::ranges::equal(device->subjects, subjects)) return false;
    return Error{
        ErrorKind::exists,
        fmt::format(
            "the key is already enrolled as {}, on line {}; change its subjects with `holdfast gateway subjects`, or "
            "remove the key first",
            device->site, device->line)};
  }
  if (use == SiteUse::first_key) {
    if (added_sites_.contains(site) || table_.has_key_site(escape_component(site)))
      return Error{
          ErrorKind::exists,
          fmt::format("the site {} is already enrolled with another key; rename the new device, remove the old "
                      "one, or pass --another-key to rotate its key",
                      site)};
    // The gateway would refuse that device's records, because their keys have this site.
    if (const std::size_t dash = site.rfind('-');
        dash != std::string::npos && provisional_endings_.contains(site.substr(dash)))
      return Error{ErrorKind::exists,
                   fmt::format("the site {} is the generated name of an enrolled device; choose another", site)};
  }
  added_sites_.insert(site);
  if (!text_.empty() && !text_.ends_with('\n')) text_ += '\n';
  text_ += fmt::format("{} {} {}\n", key.text(), site, fmt::join(subjects, " "));
  return changed_ = true;
}

Result<std::set<PublicKey>> DevicesFile::keys_named(std::span<const std::string> names) const {
  std::set<PublicKey> keys;
  for (std::size_t index = 0; index < names.size(); ++index) {
    const std::string& name = names[index];
    // A device chooses its own site, which must not stand in for another device's fingerprint.
    const bool is_key =
        std::ranges::any_of(table_.devices(), [&](const auto& one) { return names_key(name, one.key); });
    bool found = false;
    for (const EnrolledDevice& device : table_.devices()) {
      if (is_key ? !names_key(name, device.key) : device.site != name) continue;
      keys.insert(device.key);
      found = true;
    }
    if (!found)
      return Error{ErrorKind::not_found,
                   fmt::format("{} is not an enrolled site, fingerprint or key; see `holdfast gateway list`",
                               check_new_site(name) ? name : fmt::format("name {}", index + 1))};
  }
  return keys;
}

Result<std::vector<EnrolledDevice>> DevicesFile::set_subjects(const std::string& name,
                                                              std::span<const std::string> subjects) {
  const auto keys = keys_named({&name, 1});
  if (!keys) return keys.error();
  std::string text;
  std::istringstream lines(text_);
  for (std::string line; std::getline(lines, line); text.append(line).push_back('\n')) {
    const std::vector<std::string_view> words = words_of_devices_line(line);
    const std::optional<PublicKey> key = words.size() < 3 ? std::nullopt : PublicKey::parse(words[0]);
    if (!key || !keys->contains(*key)) continue;
    const auto begin = static_cast<std::size_t>(words[2].data() - line.data());
    const auto size = static_cast<std::size_t>(words.back().data() - words[2].data()) + words.back().size();
    line.replace(begin, size, fmt::format("{}", fmt::join(subjects, " ")));
  }
  changed_ = changed_ || text != text_;
  text_ = std::move(text);
  std::vector<EnrolledDevice> devices;
  std::ranges::copy_if(table_.devices(), std::back_inserter(devices),
                       [&](const EnrolledDevice& device) { return keys->contains(device.key); });
  return devices;
}

Result<std::vector<EnrolledDevice>> DevicesFile::remove(std::span<const std::string> names) {
  const auto named = keys_named(names);
  if (!named) return named.error();
  const std::set<PublicKey>& keys = *named;
  std::vector<EnrolledDevice> removed;
  std::set<std::string_view> ended_sites;
  for (const EnrolledDevice& device : table_.devices()) {
    if (!keys.contains(device.key)) continue;
    removed.push_back(device);
    ended_sites.insert(device.site);
  }
  for (const EnrolledDevice& device : table_.devices()) {
    if (!keys.contains(device.key)) ended_sites.erase(device.site);
  }
  // By key and not by line number: a second line for a key is skipped now, but would take effect without the first.
  std::string kept;
  std::istringstream lines(text_);
  for (std::string line; std::getline(lines, line);) {
    const std::vector<std::string_view> words = words_of_devices_line(line);
    const std::optional<PublicKey> key = words.empty() ? std::nullopt : PublicKey::parse(words[0]);
    const bool goes = key ? keys.contains(*key) : is_grant_line(words) && ended_sites.contains(words[0]);
    if (!goes) kept.append(line).push_back('\n');
  }
  text_ = std::move(kept);
  changed_ = true;
  return removed;
}

std::string DevicesFile::encoded() const {
  std::string bytes(has_bom_ ? kUtf8Bom : "");
  for (const char c : text_) {
    if (c == '\n' && has_crlf_) bytes += '\r';
    bytes += c;
  }
  return encoding_ == TextEncoding::utf8 ? bytes : encode_as_utf16(bytes, encoding_);
}

Result<DeviceTable> DevicesFile::save() const {
  if (!changed_) return table_;
  const std::string bytes = encoded();
  if (bytes.size() > kMaxDevicesFileBytes)
    return Error{ErrorKind::full, "the devices file would exceed its limit of 8 MiB; remove devices or comments"};
  // What the gateway will read.
  const auto text = decode_secret_text(bytes);
  DeviceTable table = DeviceTable::parse(text ? *text : "");
  const auto is_enrolled = [&](const std::string& site) { return table.has_key_site(escape_component(site)); };
  if (!text || table.bad_lines() > table_.bad_lines() || !std::ranges::all_of(added_sites_, is_enrolled))
    return bad_enrolment("the devices file would not be valid after the change; save it as UTF-8 and try again");
  HOLDFAST_TRY(file_.replace(bytes));
  return table;
}

}  // namespace holdfast
