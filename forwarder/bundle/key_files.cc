#include "forwarder/bundle/key_files.h"

#include <unistd.h>

#include "forwarder/net/secret_file.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kLongestKeyFile = 4096;

}  // namespace

Result<KeyPair> read_key_pair_file(const std::string& path) {
  auto text = read_secret_text(path, kLongestKeyFile);
  if (!text) return text.error();
  const std::string_view line = trim_blanks(first_filled_line(*text));
  auto pair = KeyPair::parse(line);
  const bool is_public = PublicKey::parse(line).has_value();
  wipe_secret(*text);
  if (pair) return *std::move(pair);
  return unusable_secret(path, is_public ? "holds a public key; name the private one, without .pub"
                                         : "is not a private key from `holdfast keygen --pair`");
}

Result<PublicKey> read_public_key_file(const std::string& path) {
  auto text = read_secret_text(path, kLongestKeyFile);
  if (!text) return text.error();
  const std::string_view line = trim_blanks(first_filled_line(*text));
  const auto key = PublicKey::parse(line);
  const bool is_private = KeyPair::parse(line).has_value();
  wipe_secret(*text);
  if (key) return *key;
  return unusable_secret(path, is_private ? "holds a private key, which must stay on its own host; use its .pub file"
                                          : "is not a public key from `holdfast keygen --pair`");
}

Result<PublicKey> public_key_argument(const std::string& argument, const std::string& what) {
  const std::string_view text = trim_blanks(argument);
  if (const auto key = PublicKey::parse(text)) return *key;
  if (::access(argument.c_str(), F_OK) == 0) {
    auto key = read_public_key_file(argument);
    if (!key) return Error{ErrorKind::invalid, what + ": " + secret_problem(key.error())};
    return key;
  }
  return Error{ErrorKind::invalid,
               what + (text.starts_with("holdfast-private")
                           ? " is a private key, which must stay on its own host; use the content of its .pub file"
                           : " must be holdfast-public-1: and 64 hexadecimal digits, or a file that holds them")};
}

}  // namespace holdfast
