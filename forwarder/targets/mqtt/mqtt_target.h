// Publishes records to an MQTT broker at QoS 1 (docs/reference/targets/mqtt.md).
//
// `delivered` means that the broker acknowledged the record, and no more. Each connection has a clean session, so only
// the forwarder resends. The target sends nothing between calls: the broker closes an idle connection after the
// keep-alive, and the next call opens another.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "forwarder/clients/mqtt/mqtt_connection.h"
#include "forwarder/clients/send_pace.h"
#include "forwarder/retention.h"
#include "forwarder/target.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/mqtt/mqtt_options.h"

namespace holdfast {

// Remembers which records may have made the broker close the connection. A broker that refuses a record in this way
// does not say which one, so each suspect is sent alone until the broker has responded to it. Pure.
class SuspectRecords {
 public:
  // The cause is usually the first record without a response, but the last responses can be lost with the connection.
  // Suspecting all would cost a round trip for each after every outage. The others are suspects after a second loss.
  static constexpr std::size_t kFirstSuspects = 16;
  // Beyond this many records or lanes, all are forgotten, which costs one more lost connection.
  static constexpr std::size_t kMaxRemembered = 4096;

  // Behind a gateway, a subject can be refused for one device only.
  static std::string lane_of(const Delivery& delivery);

  bool contains(const Delivery& delivery) const;
  // `unanswered` is in the order of sending.
  void connection_lost(std::span<const Delivery* const> unanswered);
  // The record alone has ended a connection, so the rest of its lane is suspect too. Returns whether another record of
  // that lane did the same, with no response in between.
  bool blame(const Delivery& delivery);
  void answered(const Delivery& delivery);

 private:
  std::unordered_set<std::string> keys_;
  std::unordered_set<std::string> lost_once_;           // the other keys of the last loss
  std::unordered_map<std::string, std::string> lanes_;  // with the key that was blamed last
};

// Counts retained messages that were replaced at the broker while their topic had no subscriber. Pure; times are
// monotonic.
class UnreadRetained {
 public:
  static constexpr std::size_t kMaxTopics = 65'536;                     // about 3 MiB
  static constexpr Nanoseconds kWarningLasts = std::chrono::hours(24);  // so that a daily check sees it

  // The broker has accepted a retained message. `topic` is a hash.
  void note(std::size_t topic, bool has_subscriber, Nanoseconds now) {
    if (has_subscriber) {
      topics_.erase(topic);
    } else if (topics_.size() == kMaxTopics || !topics_.insert(topic).second) {
      replaced_ = now < warn_until_ ? replaced_ + 1 : 1;
      warn_until_ = now + kWarningLasts;
    }
  }

  std::vector<RetentionFinding> findings(Nanoseconds now) const {
    if (now < warn_until_)
      return {
          {Risk::weak, "retained_replaced",
           "retained messages were replaced while their topic had no subscriber (" + std::to_string(replaced_) +
               " so far). If every value matters, give the subscriber a persistent session, or remove keep_retain"}};
    if (topics_.empty()) return {};
    return {{Risk::note, "retained_unread", "a retained topic has no subscriber, so only its last value is kept"}};
  }

 private:
  std::unordered_set<std::size_t> topics_;  // whose last retained message had no subscriber
  std::uint64_t replaced_ = 0;
  Nanoseconds warn_until_ = Nanoseconds::min();
};

// Remembers the newest retained record that each site has published to each topic, so that a retry of an older one does
// not replace it at the broker. In memory only. Pure.
class RetainedOrder {
 public:
  static constexpr std::size_t kMaxTopics = 65'536;  // about 4 MiB; further topics are not tracked

  // Notes a record that is being published. False if a newer one has certainly been published before it.
  bool advance(const std::string& topic, const std::string& site, const DueRecord& record) {
    const std::size_t key = std::hash<std::string>()(site + '\0' + topic);
    const Acceptance accepted = record.first_accepted();
    const auto found = newest_.find(key);
    if (found == newest_.end()) {
      if (newest_.size() < kMaxTopics) newest_.emplace(key, accepted);
      return true;
    }
    Acceptance& newest = found->second;
    // Another device's sequences restart with a new spool, and only a trusted clock tells that from a retry.
    const bool is_comparable = !record.from_other_device() || (accepted.clock_trusted && newest.clock_trusted);
    if (is_comparable && accepted.sequence < newest.sequence && accepted.wall_ns <= newest.wall_ns) return false;
    newest = accepted;
    return true;
  }

 private:
  std::unordered_map<std::size_t, Acceptance> newest_;
};

struct MqttPacketLimit {
  std::size_t bytes = 0;
  const char* origin = "";  // who set it, for the error
};

// Assumes that the broker announces no size limit.
TargetPreview preview_mqtt(const MqttTargetOptions& options, const Delivery& delivery);

class MqttTarget final : public Target {
 public:
  explicit MqttTarget(MqttTargetOptions options);
  ~MqttTarget() override;
  MqttTarget(const MqttTarget&) = delete;
  MqttTarget& operator=(const MqttTarget&) = delete;

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override;
  // When no call is in progress, the next one fails.
  void interrupt() override;
  void disconnect() override;
  std::size_t wire_bytes(const DueRecord& record) const override;
  void set_device(const DeviceContext& device) override { downlink_ = device.downlink; }

 private:
  class Round;  // one call of deliver()

  Result<void> connect();
  Result<void> take_interruption();
  void note_discard(Nanoseconds now);
  void note_retain_unavailable();
  void report_unread_retained();

  const MqttTargetOptions options_;
  std::shared_ptr<const Downlink> downlink_;  // for the hub's clock; may be null
  MqttConnection connection_;
  std::atomic<bool> interrupted_ = false;
  // Of the current connection.
  std::size_t max_in_flight_ = 0;
  MqttPacketLimit packet_limit_;
  bool retain_available_ = true;
  std::uint64_t published_ = 0;

  SendPace pace_;
  SuspectRecords suspects_;
  RetainedOrder retained_order_;
  UnreadRetained unread_retained_;
  std::optional<Nanoseconds> discarded_at_;  // when a record last had no subscriber and counted as delivered
};

}  // namespace holdfast
