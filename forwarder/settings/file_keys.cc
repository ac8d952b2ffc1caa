#include "forwarder/settings/file_keys.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "forwarder/net/secret_file.h"

namespace holdfast {

bool check_file(const std::string& path, const char* key, const KeyLines& lines, Findings& findings) {
  if (path.empty()) return false;
  if (::access(path.c_str(), R_OK) == 0) return true;
  findings.warning(lines, key, path + " cannot be read: " + std::strerror(errno));
  return false;
}

void check_secret(const std::string& path, const char* key, const KeyLines& lines, Findings& findings) {
  if (check_file(path, key, lines, findings) && !SecretFile(path).read().ok())
    findings.error(lines, key, path + " must contain one line of printable characters");
}

}  // namespace holdfast
