// Where a gateway's control socket is. The default follows from the path of the configuration file alone, so gateways
// with different files never share one, and a command finds it even if the file has errors.
#pragma once

#include <string>

#include "spool/fs/posix_file.h"

namespace holdfast {

// FILE.sock, or a name in /run/holdfast-gateway for a file below /etc or /usr.
std::string default_gateway_socket(const std::string& config_file);

// A socket's address has at most 107 bytes. This gives a longer path a short name, for as long as the object exists.
class SocketAddress {
 public:
  explicit SocketAddress(std::string path);

  const std::string& text() const { return text_; }

 private:
  std::string text_;
  Descriptor directory_;
};

}  // namespace holdfast
