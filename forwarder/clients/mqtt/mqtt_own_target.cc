#include "forwarder/clients/mqtt/mqtt_own_target.h"

#include <mutex>
#include <utility>
#include <vector>

namespace holdfast {
namespace {

struct ConnectingTargetList {
  std::mutex mutex;
  std::vector<ConnectingMqttTarget*> targets;  // at most one for each configured target
};

ConnectingTargetList& connecting_target_list() {
  static ConnectingTargetList list;
  return list;
}

}  // namespace

ConnectingMqttTarget::ConnectingMqttTarget(std::string client_id) : client_id_(std::move(client_id)) {
  ConnectingTargetList& list = connecting_target_list();
  const std::lock_guard lock(list.mutex);
  list.targets.push_back(this);
}

ConnectingMqttTarget::~ConnectingMqttTarget() {
  ConnectingTargetList& list = connecting_target_list();
  const std::lock_guard lock(list.mutex);
  std::erase(list.targets, this);
}

bool ConnectingMqttTarget::recognise(std::string_view client_id) {
  ConnectingTargetList& list = connecting_target_list();
  const std::lock_guard lock(list.mutex);
  bool found = false;
  for (ConnectingMqttTarget* target : list.targets) {
    if (target->client_id_ != client_id) continue;
    target->recognised_ = true;
    found = true;
  }
  return found;
}

bool ConnectingMqttTarget::was_recognised() const {
  const std::lock_guard lock(connecting_target_list().mutex);
  return recognised_;
}

}  // namespace holdfast
