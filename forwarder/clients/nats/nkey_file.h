// Files that a client shows who it is with: an nkey seed, or credentials (a JWT and a seed). Errors are those of
// secret_file.h.
#pragma once

#include <string>

#include "spool/base/result.h"

namespace holdfast {

struct NkeyLogin {
  std::string jwt;  // empty for a seed file
  std::string seed;
  std::string public_key;

  ~NkeyLogin();  // wipes the seed
};

Result<void> read_nkey_file(const std::string& path, NkeyLogin& into);
Result<void> read_creds_file(const std::string& path, NkeyLogin& into);

}  // namespace holdfast
