#include "forwarder/clients/nats/nkey_file.h"

#include <algorithm>

#include "crypto/nkey.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostLoginBytes = 64u << 10;

// Returns whether `text` has a valid seed.
bool take_seed(std::string_view text, NkeyLogin& into) {
  into.seed = find_nkey_seed(text);
  into.public_key = nkey_public(into.seed).value_or("");
  return !into.public_key.empty();
}

// The lines after the BEGIN line, up to the next line of dashes. An editor or a mail program may have wrapped the JWT.
std::string find_jwt(std::string_view text) {
  std::string jwt;
  for (std::size_t end = text.find('\n', text.find("BEGIN NATS USER JWT")); end != std::string_view::npos;) {
    const std::size_t begin = end + 1;
    end = text.find('\n', begin);
    const std::string_view line = trim_blanks(text.substr(begin, end - begin));
    if (line.starts_with("---") || (line.empty() && !jwt.empty())) break;
    jwt += line;
  }
  return jwt;
}

}  // namespace

NkeyLogin::~NkeyLogin() {
  wipe_secret(seed);
}

Result<void> read_nkey_file(const std::string& path, NkeyLogin& into) {
  auto text = read_secret_text(path, kMostLoginBytes);
  if (!text.ok()) return text.error();
  const bool found = take_seed(*text, into);
  wipe_secret(*text);
  if (!found) return unusable_secret(path, "contains no valid user seed, which starts with SU");
  return {};
}

Result<void> read_creds_file(const std::string& path, NkeyLogin& into) {
  auto text = read_secret_text(path, kMostLoginBytes);
  if (!text.ok()) return text.error();
  into.jwt = find_jwt(*text);
  const bool found = take_seed(*text, into);
  wipe_secret(*text);
  if (into.jwt.empty() || !found)
    return unusable_secret(path, "lacks a user JWT or a valid seed; replace it with the user's .creds file");
  return {};
}

}  // namespace holdfast
