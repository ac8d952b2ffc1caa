#include "appliance/intake/listener/token_file.h"

#include <fmt/format.h>

#include <iterator>
#include <set>
#include <sstream>

#include "crypto/digest.h"
#include "crypto/secret_tag.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/rules.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxTokenFileBytes = std::size_t{1} << 20;  // about ten thousand devices
constexpr std::size_t kMaxTokenName = 64, kMaxToken = 4096;

}  // namespace

OfferedToken token_of_login(std::string_view user, std::string_view password) {
  return password.empty() ? OfferedToken{std::string(user)} : OfferedToken{std::string(password), std::string(user)};
}

Result<std::vector<BearerToken>> read_tokens(const std::string& path) {
  const auto text = read_secret_text(path, kMaxTokenFileBytes);
  if (!text) return text.error();
  std::vector<BearerToken> tokens;
  std::set<std::string> secrets;
  std::istringstream lines(*text);
  std::string line;
  for (int number = 1; std::getline(lines, line); ++number) {
    std::istringstream fields(line);
    const std::vector<std::string> words(std::istream_iterator<std::string>(fields), {});
    if (words.empty() || words.front().starts_with('#')) continue;
    const std::string& secret = words.back();
    const std::string name = words.size() == 1 ? "" : words.front();
    const auto invalid = [&](const char* why) {
      return Error{ErrorKind::invalid, fmt::format("{}, line {}: {}", path, number, why)};
    };
    if (words.size() > 2 || secret.starts_with('#') || (!name.empty() && !is_printable_word(name, kMaxTokenName, "")) ||
        !is_printable_word(secret, kMaxToken, ""))
      return invalid("expected TOKEN or NAME TOKEN in printable ASCII, with a name of at most 64 characters");
    if (!secrets.insert(secret).second) return invalid("an earlier line has the same token; give each device its own");
    tokens.push_back({name, secret});
  }
  if (tokens.empty()) return Error{ErrorKind::invalid, path + " contains no token; add a line with NAME TOKEN"};
  return tokens;
}

Result<void> TokenFile::refresh() {
  const FileStamp stamp = file_stamp(path_);
  if (!names_.empty() && stamp == stamp_) return {};
  names_.clear();
  stamp_ = stamp;
  ++version_;
  const auto tokens = read_tokens(path_);
  if (!tokens) return tokens.error();
  for (const BearerToken& token : *tokens) names_.emplace(sha256(as_bytes(token.secret)), token.name);
  return {};
}

std::optional<std::string> TokenFile::name_of(const std::vector<OfferedToken>& offered) const {
  for (const OfferedToken& token : offered) {
    const auto found = names_.find(sha256(as_bytes(token.secret)));
    if (found == names_.end()) continue;
    const std::string& name = found->second;
    if (name.empty()) return "token-" + secret_tag(token.secret);  // only now, because it is slow
    if (token.name.empty() || token.name == name) return name;
  }
  return std::nullopt;
}

}  // namespace holdfast
