// The tokens that a listener accepts (docs/reference/sources/http.md).
//
// Threads: one. Errors name the file and the line, and never a token.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "forwarder/net/file_stamp.h"
#include "spool/base/result.h"

namespace holdfast {

struct BearerToken {
  std::string name;  // empty for a line without one
  std::string secret;
};

struct OfferedToken {
  std::string secret;
  std::string name{};  // the user of a login; empty if the request names none
};

// The password is the token. Clients that have only a key send it as the user.
OfferedToken token_of_login(std::string_view user, std::string_view password);

// At least one token, in the order of the file.
Result<std::vector<BearerToken>> read_tokens(const std::string& path);

class TokenFile {
 public:
  explicit TokenFile(std::string path) : path_(std::move(path)) {}

  // Reads the file if it has changed. After an error, no token is known.
  Result<void> refresh();
  // The name of the first token that is known. A login must also have the right name, if the file gives one.
  // Otherwise the name is derived from the token.
  std::optional<std::string> name_of(const std::vector<OfferedToken>& offered) const;
  // Changes whenever the file is read.
  std::uint64_t version() const { return version_; }

 private:
  const std::string path_;
  FileStamp stamp_;
  std::uint64_t version_ = 0;
  // By SHA-256, so that the time of a lookup reveals nothing about a token.
  std::map<std::array<std::uint8_t, 32>, std::string> names_;
};

}  // namespace holdfast
