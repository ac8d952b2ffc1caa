// What an MQTT listener remembers about its clients: which are connected, which have a session that outlives the
// connection, and the QoS 2 messages that they have not released.
//
// Only the existence of a lasting session is saved. An MQTT 5 client discards its unacknowledged messages if it is told
// that its session is gone, so call save() before any CONNACK is sent.
//
// Times are monotonic. Threads: one at a time, except for report().
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "appliance/intake/state/source_state.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

class ListenerSessions {
 public:
  // Beyond these, the session that has been disconnected for longest is forgotten, and the oldest session's message.
  static constexpr std::size_t kMaxLasting = 10'000, kMaxUnreleased = 65'536;

  struct Opened {
    std::uint64_t session = 0;  // changes when a session starts afresh
    bool present = false;
    std::uint64_t replaced = 0;  // the connection that had the session; 0: none
    Nanoseconds replaced_age{0};
  };
  struct Unreleased {
    std::size_t digest = 0;  // of its content
    bool stored = false;
  };
  using MessageId = std::pair<std::uint64_t, std::uint16_t>;  // session and packet id

  // Loads the saved sessions. Their expiry counts from `now`.
  ListenerSessions(SourceStateFile file, Nanoseconds now);

  // Each token has its own client ids. The result is short whatever the id.
  static std::string key_of(std::string_view token_name, std::string_view client_id);

  std::size_t connected() const { return connected_; }
  bool is_connected(const std::string& key) const;
  // How long the session would outlive this connection. Nothing if another connection has taken it over.
  std::optional<std::uint32_t> expiry_seconds(const std::string& key, std::uint64_t connection) const;
  Opened open(const std::string& key, const MqttConnect& request, std::uint64_t connection, Nanoseconds now);
  // These two do nothing if another connection has taken the session over.
  void set_expiry(const std::string& key, std::uint64_t connection, std::uint32_t seconds);
  void close(const std::string& key, std::uint64_t connection, Nanoseconds now);

  // Null if it is not known. Valid until the next change.
  Unreleased* find_unreleased(const MessageId& id);
  void add_unreleased(const MessageId& id, std::size_t digest);
  void release(const MessageId& id) { unreleased_.erase(id); }

  // QoS 0 messages. Those of this stop are saved for the next start.
  std::uint64_t dropped_by_last_stop() const { return dropped_by_last_stop_; }
  void note_dropped_by_stop(std::uint64_t messages) { dropped_by_stop_ += messages; }
  // Call it last. It makes one attempt, whenever the previous one was.
  void save_at_stop(Nanoseconds now);

  // Syncs the file if the lasting sessions have changed. A failure raises an alert; call it again at next_save().
  void save(Nanoseconds now);
  Nanoseconds next_save() const { return unsaved_ ? retry_at_ : Nanoseconds::max(); }

  void report(SourceStatus& status) const;

 private:
  struct Session {
    std::uint64_t number = 0;
    std::uint64_t connection = 0;  // 0: none
    Nanoseconds since{0};          // when it was last connected or disconnected
    std::uint32_t expiry_seconds = 0;

    bool has_expired(Nanoseconds now) const;
  };
  using Sessions = std::unordered_map<std::string, Session>;

  void change_expiry(Session& session, std::uint32_t seconds);
  void forget_messages(std::uint64_t session);
  Sessions::iterator erase(Sessions::iterator session);
  void forget_oldest();

  const SourceStateFile file_;
  Sessions sessions_;
  std::map<MessageId, Unreleased> unreleased_;
  std::uint64_t last_number_ = 0;
  std::atomic<std::size_t> connected_ = 0, lasting_ = 0, forgotten_ = 0;
  bool unsaved_ = false;
  Nanoseconds retry_at_{0};
  std::uint64_t dropped_by_stop_ = 0;
  // Set by the constructor.
  std::string load_error_;
  std::uint64_t dropped_by_last_stop_ = 0;

  mutable std::mutex mutex_;
  std::string save_error_;  // guarded by mutex_
};

}  // namespace holdfast
