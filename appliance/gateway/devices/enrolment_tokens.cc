#include "appliance/gateway/devices/enrolment_tokens.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <sstream>

#include "appliance/base/locked_file.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/rules.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxTokensFileBytes = std::size_t{4} << 20;  // 100,000 removed keys
constexpr std::size_t kLongestTokenName = 40;

// Lines are `token NAME TOKEN` and `removed FINGERPRINT`.
Result<EnrolmentTokens> parse_tokens_file(Result<std::string> text, const std::string& path) {
  if (!text) return text.error();
  std::istringstream lines(*text);
  wipe_secret(*text);
  EnrolmentTokens parsed;
  int number = 1;
  for (std::string line; std::getline(lines, line); ++number) {
    std::string kind, name, secret;
    std::istringstream(line) >> kind >> name >> secret;
    auto token = EnrolmentToken::parse(secret);
    wipe_secret(secret);
    if (kind == "removed") {
      parsed.removed.insert(name);
    } else if (kind == "token" && token && is_printable_word(name, kLongestTokenName, "") &&
               parsed.tokens.size() < EnrolmentTokens::kMost) {
      parsed.tokens.push_back({name, *std::move(token)});
    } else if (!kind.empty()) {
      return Error{ErrorKind::corrupt, fmt::format("line {} of {} is damaged; delete that line", number, path)};
    }
  }
  return parsed;
}

Result<void> change_tokens_file(const std::string& state_dir,
                                const std::function<Result<void>(EnrolmentTokens&)>& change) {
  const std::string path = EnrolmentTokens::path(state_dir);
  const auto file = LockedFile::open(path, FileKind::state);
  if (!file) return file.error();
  auto content = parse_tokens_file(file->read(kMaxTokensFileBytes), path);
  if (!content) return content.error();
  HOLDFAST_TRY(change(*content));
  std::string text;
  for (const NamedToken& entry : content->tokens) text += fmt::format("token {} {}\n", entry.name, entry.token.text());
  for (const std::string& fingerprint : content->removed) text += fmt::format("removed {}\n", fingerprint);
  Result<void> replaced = text.size() <= kMaxTokensFileBytes
                              ? file->replace(text)
                              : Error{ErrorKind::full, path + " is full; delete its lines that begin with `removed`"};
  wipe_secret(text);
  return replaced;
}

}  // namespace

Result<EnrolmentTokens> EnrolmentTokens::read(const std::string& state_dir) {
  return parse_tokens_file(read_state_file(path(state_dir), kMaxTokensFileBytes), path(state_dir));
}

std::string EnrolmentTokens::id_for(const Claim& claim) const {
  for (const NamedToken& entry : tokens) {
    if (entry.token.authenticates(claim)) return entry.token.id();
  }
  return "";
}

Result<std::string> create_enrolment_token(const std::string& state_dir, const std::string& name) {
  if (!is_printable_word(name, kLongestTokenName, "") || name == "-")
    return Error{ErrorKind::invalid, "a token's name must be 1 to 40 printable ASCII characters without a space"};
  std::string text;
  HOLDFAST_TRY(change_tokens_file(state_dir, [&](EnrolmentTokens& content) -> Result<void> {
    if (std::ranges::count(content.tokens, name, &NamedToken::name) > 0)
      return Error{ErrorKind::exists, fmt::format("the token {} exists already; choose another name", name)};
    if (content.tokens.size() == EnrolmentTokens::kMost)
      return Error{ErrorKind::exists,
                   fmt::format("there are {} tokens already; revoke one first", EnrolmentTokens::kMost)};
    content.tokens.push_back({name, EnrolmentToken(SecretKey::random())});
    text = content.tokens.back().token.text();
    return {};
  }));
  return text;
}

Result<void> revoke_enrolment_token(const std::string& state_dir, const std::string& name) {
  return change_tokens_file(state_dir, [&](EnrolmentTokens& content) -> Result<void> {
    if (std::erase_if(content.tokens, [&](const NamedToken& entry) { return entry.name == name; }) > 0) return {};
    return Error{ErrorKind::not_found, "there is no token of that name; see `holdfast gateway token list`"};
  });
}

Result<void> remember_removed_keys(const std::string& state_dir, std::span<const PublicKey> keys) {
  return change_tokens_file(state_dir, [&](EnrolmentTokens& content) -> Result<void> {
    for (const PublicKey& key : keys) content.removed.insert(key.fingerprint());
    return {};
  });
}

}  // namespace holdfast
