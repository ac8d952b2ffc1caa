#include "forwarder/encoding/dropped_file.h"

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/percent_decoding.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/fs/path.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::size_t kLongestFileName = 255;
constexpr std::size_t kLongestDirectoryPath = 3800;  // with a name, it stays below PATH_MAX
constexpr std::size_t kLongestExtension = 16;
constexpr std::size_t kKeyTagBytes = 8;

std::string name_with(std::string_view name, NameBytes allowed) {
  if (allowed == NameBytes::any) return std::string(name);
  std::size_t valid_until = 0;
  return hex_escaped(name, '%', [&](char c, std::size_t at) {
    if (at >= valid_until) valid_until = at + utf8_length(name.substr(at));
    if (at >= valid_until || static_cast<unsigned char>(c) < 0x20 || c == 0x7f) return false;
    if (allowed == NameBytes::utf8) return true;
    const bool dropped_at_end = at + 1 == name.size() && (c == '.' || c == ' ');
    return !dropped_at_end && std::string_view(R"("*:<>?\|)").find(c) == std::string_view::npos;
  });
}

// A site may be called "..", and names with a leading dot are the target's temporary files.
std::string site_directory(std::string_view site, NameBytes allowed) {
  if (site.empty()) return "%";
  const auto is_plain = [](char c, std::size_t at) { return c != '/' && c != '\0' && (at > 0 || c != '.'); };
  return name_with(hex_escaped(site, '%', is_plain), allowed);
}

// The tag goes before the extension, so that programs still open the file. A long name is cut between two characters.
std::string name_with_key_tag(std::string_view name, std::string_view wire_key, std::string_view suffix) {
  const std::size_t dot = name.rfind('.');
  const bool has_extension = dot != std::string_view::npos && dot > 0 && name.size() - dot <= kLongestExtension;
  const std::string_view stem = has_extension ? name.substr(0, dot) : name;
  const auto digest = sha256(as_bytes(wire_key));
  std::string end = '~' + to_hex(ByteView(digest).first(kKeyTagBytes));
  end.append(name.substr(stem.size())).append(suffix);
  std::size_t kept = std::min(stem.size(), kLongestFileName - end.size());
  while (kept > 0 && kept < stem.size() && (static_cast<unsigned char>(stem[kept]) & 0xc0U) == 0x80U) --kept;
  return std::string(stem.substr(0, kept)) + end;
}

}  // namespace

std::vector<Header> dropped_file_headers(std::string_view path, std::int64_t modified_ns) {
  const auto is_plain = [](char c, std::size_t) { return is_alphanumeric_or(c, "-._~/"); };
  return {{std::string(kPathHeader), '/' + hex_escaped(path, '%', is_plain)},
          {std::string(kModifiedHeader), format_time(modified_ns)}};
}

std::string second_directory_name(std::string_view name) {
  return name_with_key_tag(name, name, "");
}

std::optional<DroppedFile> dropped_file_of(const Envelope& envelope, std::string_view site, std::string_view wire_key,
                                           std::string_view suffix, NameBytes allowed) {
  std::string_view header = find_header(envelope, kPathHeader).value_or("");
  header = header.substr(0, header.find('?'));
  if (header.starts_with('/')) header.remove_prefix(1);
  const auto path = percent_decoded(header);
  if (!path) return std::nullopt;

  DroppedFile file;
  file.directory = site_directory(site, allowed);
  std::string_view rest = *path;
  for (std::size_t slash = rest.find('/'); slash != std::string_view::npos; slash = rest.find('/')) {
    const std::string name = name_with(rest.substr(0, slash), allowed);
    if (!is_inner_path(rest.substr(0, slash)) || name.size() > kLongestFileName) return std::nullopt;
    file.directory.append("/").append(name);
    if (file.directory.size() > kLongestDirectoryPath) return std::nullopt;
    rest.remove_prefix(slash + 1);
  }
  if (rest.empty()) return file;
  if (!is_inner_path(rest)) return std::nullopt;

  const std::string name = name_with(rest, allowed);
  file.second_name = name_with_key_tag(name, wire_key, suffix);
  // Equal lines of one file have the same path and time, so only their keys tell them apart.
  const bool needs_tag = find_header(envelope, kLineHeader) || name.size() + suffix.size() > kLongestFileName;
  file.name = needs_tag ? file.second_name : name + std::string(suffix);
  file.modified_ns = parse_time(find_header(envelope, kModifiedHeader).value_or("")).value_or(timestamp_of(envelope));
  return file;
}

}  // namespace holdfast
