#include "appliance/gateway/service/gateway_control.h"

#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {
namespace {

std::optional<std::uint64_t> socket_inode(const std::string& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 ? std::optional<std::uint64_t>(facts.st_ino) : std::nullopt;
}

}  // namespace

GatewayControl::GatewayControl(std::string socket, CallHandler handler, Log& log)
    : socket_(std::move(socket)), handler_(std::move(handler)), log_(log) {
  listen();
  loop_.every(std::chrono::seconds(1), [this] { listen(); });
  thread_ = std::thread([this] { loop_.run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "control");
}

GatewayControl::~GatewayControl() {
  (void)stop(kSyncBound);
}

bool GatewayControl::owns_socket() const {
  return inode_ && socket_inode(socket_) == inode_;
}

void GatewayControl::listen() {
  if (owns_socket()) return;
  const auto listening = listen_at(socket_);
  if (!listening) {
    if (!std::exchange(has_warned_, true))
      log_.warning("no control socket; `status` and `reload` cannot reach this gateway, but SIGHUP does",
                   {{"error", listening.error()}, {"setting", OwnWords{"control.socket"}}});
    return;
  }
  inode_ = socket_inode(socket_);
  has_warned_ = false;
  if (server_) return server_->move_to(*listening);
  server_ = std::make_unique<ControlServer>(loop_, *listening, handler_);
}

bool GatewayControl::stop(Nanoseconds limit) {
  if (!thread_.joinable()) return true;
  loop_.stop();
  thread_.join();
  if (owns_socket()) (void)::unlink(socket_.c_str());
  return !server_ || server_->stop(Progress::now() + limit);
}

}  // namespace holdfast
