#include "appliance/intake/sources/listener/listener_source.h"

#include <utility>

namespace holdfast {

ListenerSource::ListenerSource(std::string name, std::unique_ptr<ListenerProtocol> protocol)
    : name_(std::move(name)), context_(std::move(protocol)) {
  ListenerSource::keep_alive();
}

void ListenerSource::keep_alive() {
  std::string listen_error;
  if (!server_ && !context_->inbox.is_stopping()) {
    auto started = ListenerServer::start(*context_);
    if (started) {
      server_ = std::move(*started);
    } else {
      listen_error = started.error().text;
    }
  }
  context_->gate.refresh(std::move(listen_error));
}

Result<std::vector<Incoming>> ListenerSource::pull(std::size_t max, Nanoseconds wait) {
  std::vector<Incoming> batch = context_->inbox.pull(max, wait);
  pulled_ += batch.size();
  return batch;
}

Result<void> ListenerSource::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  context_->inbox.acknowledge(committed);
  return {};
}

bool ListenerSource::decline(std::span<const Incoming> messages, std::string_view /*why*/) {
  return context_->inbox.decline(messages);
}

void ListenerSource::interrupt() {
  if (!context_->inbox.is_stopping()) context_->gate.give_up_retries();  // the refusals of the stop itself are brief
  context_->inbox.stop();
}

SourceStatus ListenerSource::status() const {
  SourceStatus status;
  status.name = name_;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  context_->report(status);
  context_->gate.report(status);
  return status;
}

}  // namespace holdfast
