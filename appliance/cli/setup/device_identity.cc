#include "appliance/cli/setup/device_identity.h"

#include <fmt/format.h>

#include <sstream>

#include "appliance/service/config/config_sections.h"
#include "crypto/key_pair.h"
#include "crypto/key_slot.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

// Among a million devices, two get the same 64 bits with a probability below one in 30 million.
constexpr std::size_t kRandomSiteBytes = 8;
constexpr std::size_t kMaxIdentityFile = 4096;  // a site or key has under 100 bytes
constexpr std::size_t kMaxImageSubjects = 256;  // what a line of the devices file may have

Result<void> publish_file(const FilePlace& place, ByteView content, FileRole role, const SetAccess& set_access) {
  const auto fill = [&](File& file) -> Result<void> {
    HOLDFAST_TRY(set_access(place.with_suffix(kUnfinishedSuffix), role));
    return file.write_at(0, content);
  };
  return replace_file(*place.directory, place.name, fill, FileSync::content_and_name, kUnfinishedSuffix);
}

// Wipes `content`.
Result<void> create_if_missing(const FilePlace& place, Bytes& content, FileRole role, const SetAccess& set_access) {
  const auto create = [&]() -> Result<void> {
    const auto existing = place.directory->inspect(place.name);
    if (!existing && existing.error().kind == ErrorKind::not_found)
      return publish_file(place, content, role, set_access);
    if (!existing) return existing.error();
    // Whoever wrote it may not have synced it. A second name of a key must not outlive the key's rotation.
    HOLDFAST_TRY(sync_file(*place.directory, place.name));
    HOLDFAST_TRY(unless_missing(place.directory->remove(place.with_suffix(kUnfinishedSuffix).name)));
    return place.directory->sync_directory("");
  };
  const Result<void> created = create();
  wipe(content);
  if (!created) return within(place.path(), created.error());
  return {};
}

// Without the blanks around it. The caller wipes the result if it is a secret.
Result<std::string> read_identity_line(const FilePlace& place) {
  auto bytes = read_file(*place.directory, place.name, kMaxIdentityFile);
  if (!bytes) return within(place.path(), bytes.error());
  auto text = decode_secret_text(as_text(*bytes));
  wipe(*bytes);
  if (!text) return within(place.path(), text.error());
  std::string line(trim_blanks(*text));
  wipe_secret(*text);
  return line;
}

Result<std::string> read_public_half(const FilePlace& place) {
  auto line = read_identity_line(place);
  if (!line) return line;
  const auto pair = KeyPair::parse(*line);
  wipe_secret(*line);
  if (!pair) return Error{ErrorKind::invalid, place.path() + " is not a private key; restore it or remove it"};
  return pair->public_key().text();
}

}  // namespace

Result<void> ImageSettings::validate() const {
  if (prefix.empty() || prefix.starts_with('#') ||
      site_rule(prefix + std::string(1 + 2 * kRandomSiteBytes, '0')) != nullptr)
    return Error{ErrorKind::invalid,
                 "the prefix must be 1 to 47 printable ASCII characters without a space, '/' or a leading '#'"};
  if (subjects.empty() || subjects.size() > kMaxImageSubjects)
    return Error{ErrorKind::invalid, "there must be 1 to 256 subjects"};
  for (std::size_t index = 0; index < subjects.size(); ++index) {
    // In the devices file, '#' begins a comment.
    const char* wanted = subjects[index].starts_with('#') ? "must not begin with '#'" : pattern_rule(subjects[index]);
    if (wanted != nullptr) return Error{ErrorKind::invalid, fmt::format("subject {} {}", index + 1, wanted)};
  }
  return {};
}

std::string ImageSettings::text() const {
  return fmt::format("{} {}\n", prefix, fmt::join(subjects, " "));
}

Result<ImageSettings> ImageSettings::parse(std::string_view text) {
  ImageSettings settings{"", {}};
  std::istringstream words{std::string(text)};
  words >> settings.prefix;
  for (std::string word; words >> word;) settings.subjects.push_back(word);
  HOLDFAST_TRY(settings.validate());
  return settings;
}

Result<void> write_public_file(const FilePlace& place, std::string_view text, const SetAccess& set_access) {
  const Result<void> written = publish_file(place, as_bytes(text), FileRole::public_text, set_access);
  if (!written) return within(place.path(), written.error());
  return {};
}

Result<DeviceIdentity> read_identity_files(const IdentityFiles& files, const ImageSettings& settings) {
  const auto site = read_identity_line(files.site);
  if (!site) return site.error();
  if (const char* wanted = site_rule(*site))
    return Error{ErrorKind::invalid, fmt::format("the name in {} {}", files.site.path(), wanted)};
  DeviceIdentity identity{*site, {}};
  identity.enrolment_lines.reserve(files.device_keys.size());
  for (const FilePlace& key : files.device_keys) {
    const auto public_key = read_public_half(key);
    if (!public_key) return public_key.error();
    identity.enrolment_lines.push_back(fmt::format("{} {} {}", *public_key, *site, fmt::join(settings.subjects, " ")));
  }
  return identity;
}

Result<DeviceIdentity> create_identity(const IdentityFiles& files, const ImageSettings& settings,
                                       const SetAccess& set_access) {
  const std::string site =
      fmt::format("{}-{}\n", settings.prefix, to_hex(SecretKey::random().bytes().first(kRandomSiteBytes)));
  Bytes content(site.begin(), site.end());
  HOLDFAST_TRY(create_if_missing(files.site, content, FileRole::public_text, set_access));
  for (const FilePlace& key : files.device_keys) {
    content.clear();
    KeyPair::random().render(content);
    HOLDFAST_TRY(create_if_missing(key, content, FileRole::device_key, set_access));
  }

  auto identity = read_identity_files(files, settings);
  if (!identity) return identity;
  for (std::size_t index = 0; index < files.device_keys.size(); ++index) {
    const FilePlace& key = files.device_keys[index];
    const std::string& line = identity->enrolment_lines[index];
    const std::string public_key = line.substr(0, line.find(' '));
    HOLDFAST_TRY(write_public_file(key.with_suffix(kPublicKeySuffix), public_key + '\n', set_access));
    HOLDFAST_TRY(write_public_file(key.with_suffix(kEnrolmentSuffix), line + '\n', set_access));
  }

  content.clear();
  render_key_file(SecretKey::random(), content);
  HOLDFAST_TRY(create_if_missing(files.spool_key, content, FileRole::spool_key, set_access));
  return identity;
}

}  // namespace holdfast
