#include "forwarder/targets/s3/s3_credentials.h"

#include <algorithm>

#include "forwarder/net/secret_file.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMost = 256u << 10;  // of a file: many profiles, and tokens of some KiB

// A key contains no blanks, so a '#' or ';' after one begins a comment.
std::string_view without_comment(std::string_view line) {
  for (const std::string_view mark : {" #", "\t#", " ;", "\t;"}) line = line.substr(0, line.find(mark));
  return trim_blanks(line);
}

std::string* field_of(S3Credentials& credentials, std::string_view name) {
  if (equal_ignoring_case(name, "aws_access_key_id")) return &credentials.access_key;
  if (equal_ignoring_case(name, "aws_secret_access_key")) return &credentials.secret;
  if (equal_ignoring_case(name, "aws_session_token")) return &credentials.token;
  return nullptr;
}

}  // namespace

std::optional<S3Credentials> parse_s3_credentials(std::string_view text, std::string_view profile) {
  S3Credentials found;
  bool inside = false;
  while (!text.empty()) {
    const std::string_view line = trim_blanks(take_until(text, "\n"));
    if (line.empty() || line.front() == '#' || line.front() == ';') continue;
    if (line.front() == '[') {
      const std::string_view heading = without_comment(line);
      inside = heading.back() == ']' && trim_blanks(heading.substr(1, heading.size() - 2)) == profile;
      continue;
    }
    const std::size_t equals = line.find('=');
    if (!inside || equals == std::string_view::npos) continue;
    std::string* field = field_of(found, trim_blanks(line.substr(0, equals)));
    if (field != nullptr) *field = without_comment(trim_blanks(line.substr(equals + 1)));
  }
  // A key must not contain its own separators in the Authorization header.
  const bool usable = is_printable_word(found.access_key, SIZE_MAX, "/,") &&
                      is_printable_word(found.secret, SIZE_MAX, "") &&
                      (found.token.empty() || is_printable_word(found.token, SIZE_MAX, ""));
  return usable ? std::optional(std::move(found)) : std::nullopt;
}

void S3CredentialsFile::forget() {
  wipe_secret(credentials_.access_key);
  wipe_secret(credentials_.secret);
  wipe_secret(credentials_.token);
  stamp_ = {};
}

Result<void> S3CredentialsFile::refresh() {
  const FileStamp stamp = file_stamp(path_);
  if (stamp != FileStamp() && stamp == stamp_) return {};
  forget();
  auto text = read_secret_text(path_, kMost);
  if (!text.ok()) return text.error();
  auto parsed = parse_s3_credentials(*text, profile_);
  wipe_secret(*text);
  if (!parsed)
    return unusable_secret(path_, "must contain aws_access_key_id and aws_secret_access_key under [" + profile_ + "]");
  credentials_ = *std::move(parsed);
  stamp_ = stamp;
  return {};
}

}  // namespace holdfast
