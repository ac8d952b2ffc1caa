// Answers the offers and parts that reach a running gateway, and submits each record that is complete.
//
// An offer of a complete record starts its delivery, or joins the one in progress. It is answered within a few seconds,
// with or without the outcome, and the device asks again. An acceptance is remembered until the device confirms it. So
// a cut during or after a delivery repeats nothing.
//
// Threads: any. It has two of its own, so that the disk never delays a bundle.
#pragma once

#include <condition_variable>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/gateway/parts/part_receiver.h"
#include "appliance/gateway/transport/bundle_queue.h"
#include "appliance/gateway/transport/bundle_sink.h"

namespace holdfast {

class PartService {
 public:
  // Called from either thread. The one record of a `sender` has only its key and its subject.
  struct Hooks {
    std::function<void(std::uint64_t request, Bytes reply)> reply;
    std::function<void(std::uint64_t request, RefusedBundle refused)> refuse;
    std::function<void(const AuthenticBundle& sender, std::size_t message_bytes)> opened;
    std::function<std::optional<Refusal>(AuthenticBundle& sender)> admit;
    std::function<void()> joined;
    std::function<void(const AuthenticBundle& sender, Outcome& outcome)> concluded;  // may add a mark
  };

  // It takes the messages from `queue`. The references outlive it.
  PartService(const GatewayConfig& config, const Authenticator& authenticator, BundleQueue& queue, BundleSink& sink,
              Hooks hooks);
  // Closes the queue, and answers every request.
  ~PartService();
  PartService(const PartService&) = delete;
  PartService& operator=(const PartService&) = delete;

  // If the cache has lately been full or unusable.
  std::optional<Alert> alert() const;
  // Soon removes the device's accepted and rejected records from the cache. Does not wait for the disk.
  void note_empty_backlog(const KeyId& device);

 private:
  struct Shared;
  struct Whole;
  struct Waiter;

  void receive(ReceivedBundle received);
  bool wait_for_whole(const AuthenticPart& offer, ReceivedBundle& received, const PartAnswer* complete);
  void run_deliveries();
  void start(const std::shared_ptr<Whole>& whole);
  void answer_waiters(std::unique_lock<std::mutex>& lock);
  bool answer_if_accepted(const AuthenticPart& part, std::uint64_t request);
  void note_outcome(const AuthenticPart& part, std::optional<Outcome>& outcome);

  const Authenticator& authenticator_;
  BundleQueue& queue_;
  BundleSink& sink_;
  const Hooks hooks_;
  const PartReceiver receiver_;
  const Nanoseconds longest_wait_;
  const std::shared_ptr<Shared> shared_;  // with the sink, which may call back after this object has gone
  std::thread receiving_, delivering_;
};

}  // namespace holdfast
