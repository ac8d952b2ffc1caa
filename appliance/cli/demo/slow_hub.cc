#include "appliance/cli/demo/slow_hub.h"

#include <utility>

#include "crypto/text.h"

namespace holdfast {

Result<void> SlowHub::start() {
  ServerOptions options;
  options.listen = {"127.0.0.1", port_};
  options.max_body_bytes = 1024;
  auto server = HttpServer::start(options, {[this](ServerRequest request, Respond respond) {
                                    const std::lock_guard lock(mutex_);
                                    waiting_.push_back({std::move(request.body), std::move(respond)});
                                  }});
  if (!server) return server.error();
  server_ = *std::move(server);
  port_ = server_->port();
  return {};
}

void SlowHub::stop() {
  server_.reset();
  waiting_.clear();
}

void SlowHub::confirm(std::size_t count, std::uint64_t sent) {
  seen_.resize(static_cast<std::size_t>(sent));
  const std::lock_guard lock(mutex_);
  for (; count > 0 && !waiting_.empty(); --count, waiting_.pop_front()) {
    const auto number = parse_decimal<std::size_t>(as_text(waiting_.front().payload));
    if (number && *number < seen_.size() && !seen_[*number]) {
      seen_[*number] = true;
      ++received_;
    }
    waiting_.front().respond({201, "application/json", "{}"});
  }
}

}  // namespace holdfast
