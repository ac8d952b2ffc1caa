#include "forwarder/credentials/target_credentials.h"

#include <algorithm>
#include <set>

#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/percent_decoding.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kShortestSecret = 4;
// A shorter secret could be a part of an ordinary word.
constexpr std::size_t kShortestDistinctSecret = 8;
// A server, or the limit on its text, may cut a long token.
constexpr std::size_t kSecretBeginning = 12;

void mask_spelling(std::string& text, std::string_view secret) {
  if (secret.size() < kShortestSecret) return;
  const std::string_view beginning = secret.substr(0, kSecretBeginning);
  const auto is_in_word = [&](std::size_t at) { return at < text.size() && is_alphanumeric_or(text[at], ""); };
  for (auto at = text.find(beginning); at != std::string::npos; at = text.find(beginning, at + 1)) {
    const auto size =
        static_cast<std::size_t>(std::ranges::mismatch(secret, std::string_view(text).substr(at)).in1 - secret.begin());
    if (size >= kShortestDistinctSecret || (!is_in_word(at - 1) && !is_in_word(at + size)))
      text.replace(at, size, "***");
  }
}

void mask_spellings(std::string& text, std::string_view secret) {
  const auto in_json = [](std::string_view plain) {
    std::string escaped;
    for (const char c : plain) escaped.append(c == '/' || c == '"' || c == '\\' ? "\\" : "").push_back(c);
    return escaped;
  };
  const std::string decoded = percent_decoded(secret).value_or("");
  const std::set<std::string> spellings{std::string(secret),       in_json(secret),
                                        escaped_component(secret), decoded,
                                        in_json(decoded),          to_base64(as_bytes(secret))};
  // The spelling that agrees with the text for longest must come first, or it would find its beginning masked.
  for (const std::string& spelling : spellings) {
    if (text.find(spelling) != std::string::npos) mask_spelling(text, spelling);
  }
  for (const std::string& spelling : spellings) mask_spelling(text, spelling);
}

void mask_with_parts(std::string& text, std::string_view secret) {
  mask_spellings(text, secret);
  if (const std::size_t colon = secret.find(':'); colon != std::string_view::npos)
    mask_spellings(text, secret.substr(colon + 1));
  while (!secret.empty()) {
    const std::size_t end = std::min(secret.find_first_of(" \t\n,;=:\""), secret.size());
    const std::string_view part = secret.substr(0, end), rest = secret.substr(end);
    // The name of a user, a scheme or a cookie.
    const bool is_label = part.size() < kSecretBeginning && rest.size() > 2 && rest.find_first_of(":= ") == 0;
    if (!is_label) mask_spellings(text, part);
    secret.remove_prefix(std::min(end + 1, secret.size()));
  }
}

}  // namespace

void mask_secret(std::string& text, std::string_view secret) {
  if (text.empty()) return;
  secret = trim_ends(secret, kWhiteSpace);
  mask_with_parts(text, secret);
  constexpr std::string_view kBasic = "Basic ";
  if (!equal_ignoring_case(secret.substr(0, kBasic.size()), kBasic)) return;
  if (const auto login = from_base64(secret.substr(kBasic.size()))) mask_with_parts(text, as_text(*login));
}

void mask_record_credentials(std::string& text, const Envelope& envelope) {
  for (const Header& header : envelope.headers) {
    if (holds_credential(header)) mask_secret(text, header.value);
  }
  for (const std::string_view value : query_credentials(envelope)) mask_secret(text, value);
}

std::vector<std::string> secrets_of_target(const TargetConfig& target) {
  constexpr std::size_t kLongestLoginFile = std::size_t{64} << 10;
  std::vector<std::string> secrets;
  if (target.factory != nullptr) secrets = target.factory->configured_secrets();
  for (const std::string& path : target.login_files) {
    if (auto text = read_secret_text(path, kLongestLoginFile)) secrets.push_back(*std::move(text));
  }
  return secrets;
}

void mask_response(std::string& text, const TargetConfig& target, const Envelope& envelope) {
  if (text.empty()) return;
  mask_record_credentials(text, envelope);
  for (std::string& secret : secrets_of_target(target)) {
    mask_secret(text, secret);
    wipe_secret(secret);
  }
}

}  // namespace holdfast
