#include "appliance/gateway/service/gateway_socket.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/un.h>

#include <filesystem>
#include <utility>

#include "crypto/key_pair.h"
#include "crypto/text.h"

namespace holdfast {

std::string default_gateway_socket(const std::string& config_file) {
  // The file itself may be a link that is replaced while the gateway runs.
  std::error_code ignored;
  const std::filesystem::path absolute = std::filesystem::absolute(config_file, ignored);
  const std::string file = std::filesystem::weakly_canonical(absolute.parent_path(), ignored) / absolute.filename();
  if (!file.starts_with("/etc/") && !file.starts_with("/usr/")) return file + ".sock";
  if (file == "/etc/holdfast/gateway.toml") return "/run/holdfast-gateway/control.sock";
  return fmt::format("/run/holdfast-gateway/control-{:.16}.sock", to_hex(short_digest(as_bytes(file))));
}

SocketAddress::SocketAddress(std::string path) : text_(std::move(path)) {
  if (text_.size() < sizeof(sockaddr_un::sun_path)) return;
  const std::filesystem::path whole = text_;
  directory_ = Descriptor(::open(whole.parent_path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (directory_) text_ = fmt::format("/proc/self/fd/{}/{}", directory_.get(), whole.filename().string());
}

}  // namespace holdfast
