#include "forwarder/bundle/claim_files.h"

#include <unistd.h>

#include <cerrno>

#include "forwarder/bundle/key_files.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/text_encoding.h"

namespace holdfast {

std::string enrolment_token_path(const std::string& gateway_key) {
  return gateway_key.substr(0, gateway_key.rfind('/') + 1) + kEnrolmentTokenFile;
}

Result<std::optional<EnrolmentToken>> read_enrolment_token(const std::string& path) {
  constexpr std::size_t kLongestTokenFile = 4096;
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) return std::optional<EnrolmentToken>();
  auto text = read_secret_text(path, kLongestTokenFile);
  if (!text) return text.error();
  auto token = EnrolmentToken::parse(trim_blanks(first_filled_line(*text)));
  wipe_secret(*text);
  if (!token) return unusable_secret(path, "is not a token from `holdfast gateway token create`");
  return token;
}

Result<Bytes> claim_of_device(const std::string& key_file, const std::string& gateway_key, const std::string& site) {
  const auto own = read_key_pair_file(key_file);
  if (!own) return own.error();
  const auto gateway = read_public_key_file(gateway_key);
  if (!gateway) return gateway.error();
  auto read = read_enrolment_token(enrolment_token_path(gateway_key));
  const std::optional<EnrolmentToken> token = read ? *std::move(read) : std::nullopt;
  return seal_claim(*own, *gateway, site, token ? &*token : nullptr);
}

}  // namespace holdfast
