// What forwarders know of the messages that a device fetches from its hub (appliance/gateway/outbox/RULES.md). The
// forwarder of one gateway target decides when to ask for them. All others need the hub's clock for their deadlines.
//
// Threads: any. No call waits for the disk. Times are monotonic, unless they are the hub's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "spool/base/clock.h"

namespace holdfast {

// No other record's key begins like this.
inline constexpr std::string_view kHubKeyPrefix = "hub:";
// The deadline of such a record, by the hub's clock.
inline constexpr std::string_view kExpiresHeader = "Holdfast-Expires";

struct DownlinkState {
  bool is_running = false;                 // its source
  bool takes_more = false;                 // earlier messages are committed, and the spool has space
  bool needs_answer = false;               // there is a receipt to send, or a message waits for the hub's time
  bool is_awaited = false;                 // by a `sync` that has not given up
  std::size_t next_bytes = 0;              // of the next message at the hub; zero if there is none
  std::uint64_t messages = 0;              // that have been downloaded
  std::optional<Nanoseconds> answered_at;  // when the latest request left that the gateway has answered
  std::optional<Nanoseconds> sync_at;      // the latest `sync` needs the answer to a request from this time on
  Nanoseconds poll{0};                     // zero: the default for the link
};

// Why a request that is due cannot be made, or has no answer.
enum class DownlinkWait : std::uint8_t { none, paused, uplink, budget, failure };

class Downlink {
 public:
  virtual ~Downlink() = default;
  virtual DownlinkState state() const = 0;
  // `cause` explains a failure.
  virtual void note_wait(DownlinkWait wait, const std::string& cause) = 0;
  // The monotonic time plus this is never earlier than the hub's time (M4). Empty until this boot has had a reply.
  virtual std::optional<Nanoseconds> hub_clock_offset() const = 0;
  // A stored message cannot be delivered without that offset.
  virtual void want_hub_clock() = 0;
  // `wake` is called, with a lock held, when a request may have become due. It may be empty.
  virtual void on_wake(std::function<void()> wake) = 0;
};

}  // namespace holdfast
