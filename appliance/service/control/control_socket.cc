#include "appliance/service/control/control_socket.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "spool/fs/path.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr int kWaiting = 16;  // connections that wait to be accepted

Error failure(ErrorKind kind, const std::string& tried, const std::string& path) {
  return {kind, "cannot " + tried + " control socket " + path + ": " + std::strerror(errno)};
}

// An address has at most 107 bytes. A longer path gets a short name, which is valid while `directory` stays open.
Result<sockaddr_un> address_of(std::string path, Descriptor& directory) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) {
    directory = Descriptor(::open(parent_path(path).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (directory) path = "/proc/self/fd/" + std::to_string(directory.get()) + '/' + path.substr(path.rfind('/') + 1);
  }
  if (path.size() >= sizeof address.sun_path)
    return Error{ErrorKind::invalid, "the control socket path is too long; shorten control.socket"};
  std::memcpy(address.sun_path, path.data(), path.size());
  return address;
}

const sockaddr* generic(const sockaddr_un& address) {
  return reinterpret_cast<const sockaddr*>(&address);
}

// Removes a socket that nobody listens at.
Result<void> clear_away(const std::string& path) {
  struct stat facts {};
  if (::lstat(path.c_str(), &facts) != 0) {
    if (errno == ENOENT) return {};
    return failure(ErrorKind::invalid, "access", path);
  }
  if (!S_ISSOCK(facts.st_mode))
    return Error{ErrorKind::exists, path + " exists and is not a socket; move it or change control.socket"};
  const auto connected = connect_to(path);
  if (connected.ok()) {
    ::close(*connected);
    return Error{ErrorKind::exists, path + " is already in use; stop the other process or change control.socket"};
  }
  if (connected.error().kind != ErrorKind::not_found) return connected.error();
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return failure(ErrorKind::invalid, "replace", path);
  return {};
}

}  // namespace

Result<int> listen_at(const std::string& path) {
  Descriptor directory;
  const auto address = address_of(path, directory);
  if (!address) return address.error();
  if (::mkdir(parent_path(path).c_str(), 0750) == 0) {
    if (::chmod(parent_path(path).c_str(), 0750) != 0)
      return failure(ErrorKind::invalid, "set permissions on the directory of", path);
  }
  HOLDFAST_TRY(clear_away(path));
  Descriptor fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) return failure(ErrorKind::unavailable, "create", path);
  // Nobody can connect before listen(), so the mode is set in time.
  if (::bind(fd.get(), generic(*address), sizeof *address) == 0 && ::chmod(path.c_str(), 0660) == 0 &&
      ::listen(fd.get(), kWaiting) == 0)
    return fd.release();
  return failure(ErrorKind::invalid, "bind", path);
}

Result<int> connect_to(const std::string& path) {
  Descriptor directory;
  const auto address = address_of(path, directory);
  if (!address) return address.error();
  Descriptor fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) return failure(ErrorKind::unavailable, "create", path);
  if (::connect(fd.get(), generic(*address), sizeof *address) == 0) return fd.release();
  const bool nobody = errno == ENOENT || errno == ECONNREFUSED || errno == ENOTDIR;
  const bool not_allowed = errno == EACCES;
  Error error = failure(nobody            ? ErrorKind::not_found
                        : errno == EAGAIN ? ErrorKind::unavailable
                                          : ErrorKind::invalid,
                        "connect to", path);
  if (not_allowed) error.text += "; run as root or as a member of the service's group";
  return error;
}

Result<Peer> peer_of(int socket) {
  ucred credentials{};
  socklen_t size = sizeof credentials;
  if (::getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &credentials, &size) != 0)
    return Error{ErrorKind::unavailable, std::string("cannot identify the client: ") + std::strerror(errno)};
  return Peer{credentials.uid};
}

}  // namespace holdfast
