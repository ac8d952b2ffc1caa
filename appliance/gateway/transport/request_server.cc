#include "appliance/gateway/transport/request_server.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/transport/http_request_server.h"
#include "appliance/gateway/transport/nats_request_server.h"

namespace holdfast {
namespace {

// Behind a load balancer, the device returns after this time, and loses about a second if the fault is still there.
constexpr Nanoseconds kDeviceFailureCountsFor = std::chrono::seconds(30);

}  // namespace

void GatewayReadiness::test_targets_with(std::function<bool()> targets_work) {
  const std::lock_guard lock(mutex_);
  targets_work_ = std::move(targets_work);
}

void GatewayReadiness::note_failure(const KeyId& device) {
  if (authenticator_.devices()->find(device) == nullptr) return;
  const Nanoseconds now = Progress::now();
  const std::lock_guard lock(mutex_);
  failing_until_[device] = now + kDeviceFailureCountsFor;
  if (now < sweep_at_) return;
  sweep_at_ = now + kDeviceFailureCountsFor;
  std::erase_if(failing_until_, [now](const auto& entry) { return entry.second <= now; });
}

bool GatewayReadiness::has_targets() const {
  const std::lock_guard lock(mutex_);
  return targets_work_ && targets_work_();
}

Readiness GatewayReadiness::for_device(const KeyId& device, const std::optional<KeyId>& gateway_key) const {
  if (authenticator_.devices()->find(device) == nullptr || (gateway_key && !authenticator_.has_key(*gateway_key)))
    return Readiness::keys_unknown;
  if (!has_targets()) return Readiness::failing;
  const std::lock_guard lock(mutex_);
  const auto found = failing_until_.find(device);
  return found != failing_until_.end() && Progress::now() < found->second ? Readiness::failing : Readiness::ready;
}

RequestServers::RequestServers(const GatewayConfig& config, const SenderCheck& senders,
                               const GatewayReadiness& readiness, const std::shared_ptr<BodyMemory>& uploads,
                               const RequestServer::Handler& handler, Log& log) {
  if (config.nats) owned_.push_back(std::make_unique<NatsRequestServer>(*config.nats, config.subject, readiness, log));
  if (config.listener)
    owned_.push_back(std::make_unique<HttpRequestServer>(*config.listener, senders, readiness, uploads, log));
  servers_.reserve(owned_.size());
  for (const auto& server : owned_) servers_.push_back(server.get());
  for (std::size_t index = 0; index < servers_.size(); ++index) {
    servers_[index]->start([handler, index, count = servers_.size()](std::uint64_t request, ByteView payload) {
      handler(request * count + index, payload);
    });
  }
}

void RequestServers::reply(std::uint64_t request, Bytes payload) {
  servers_.at(static_cast<std::size_t>(request % servers_.size()))
      ->reply(request / servers_.size(), std::move(payload));
}

void RequestServers::set_early_reply(std::uint64_t request, const RequestServer::EarlyReply& make) {
  servers_.at(static_cast<std::size_t>(request % servers_.size()))->set_early_reply(request / servers_.size(), make);
}

bool RequestServers::finish_requests(Nanoseconds limit) {
  const Nanoseconds deadline = Progress::now() + limit;
  return std::ranges::all_of(
      servers_, [deadline](RequestServer* server) { return server->finish_requests(deadline - Progress::now()); });
}

std::vector<RequestServer::State> RequestServers::states() const {
  std::vector<RequestServer::State> states;
  states.reserve(servers_.size());
  for (const RequestServer* server : servers_) states.push_back(server->state());
  return states;
}

RequestServer::State combined_state(const std::vector<RequestServer::State>& states) {
  RequestServer::State sum;
  sum.attempted = true;
  for (const RequestServer::State& state : states) {
    sum.attempted = sum.attempted && state.attempted;
    sum.receiving = sum.receiving || state.receiving;
    if (!state.error.empty()) sum.error.append(sum.error.empty() ? "" : "; ").append(state.error);
    sum.in_progress += state.in_progress;
    sum.ignored += state.ignored;
  }
  return sum;
}

}  // namespace holdfast
