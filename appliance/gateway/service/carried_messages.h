// Both ends of the control command `carry store`, which passes a stick's encrypted messages to a running gateway with a
// spool (rule C9). The gateway authenticates each one itself (C3). A part stands for its whole record, which must be in
// the parts cache.
//
// A request has `upload` (a name), `offset`, `data` (base64) and `last`. The response to the last one has `outcomes`.
#pragma once

#include <atomic>
#include <deque>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "appliance/gateway/parts/part_receiver.h"
#include "appliance/gateway/service/gateway_files.h"
#include "appliance/gateway/transport/bundle_sink.h"
#include "appliance/service/control/control_client.h"

namespace holdfast {

// Returns one outcome for each of the message's `records`.
Result<std::vector<Outcome>> send_carried_message(ControlClient& gateway, ByteView message, std::size_t records);
// The outcomes in the response to a message's last request.
Result<std::vector<Outcome>> carried_outcomes(const Json& response, std::size_t records);

// Joins the pieces of messages. An invalid request ends its upload. Threads: any.
class CarriedUploads {
 public:
  // The whole message after its last request, and otherwise an empty one.
  Result<Bytes> assemble(const Json& request);

 private:
  struct Upload {
    std::string name;
    Bytes message;
  };

  std::mutex mutex_;
  std::deque<Upload> uploads_;  // unfinished ones, the least recently used first; needs mutex_
};

// Threads: any.
class CarriedMessages {
 public:
  // The references outlive it.
  CarriedMessages(PartsConfig parts, const Authenticator& authenticator, GatewayFiles& files, BundleSink& sink)
      : parts_(std::move(parts)), authenticator_(authenticator), files_(files), sink_(sink) {}

  // The last request of a message waits for the sink, or for stop().
  Result<Json> receive(const Json& request);
  void stop() { is_stopping_ = true; }

 private:
  Result<std::shared_ptr<AuthenticBundle>> open(ByteView message) const;

  const PartReceiver parts_;
  const Authenticator& authenticator_;
  GatewayFiles& files_;
  BundleSink& sink_;
  std::atomic<bool> is_stopping_{false};
  CarriedUploads uploads_;
};

}  // namespace holdfast
