// What an MQTT source remembers of its latest messages, to recognise one that is sent again (../RULES.md). For a
// subscriber, the broker is the only client.
//
// Threads: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "appliance/intake/spool_gate.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"
#include "spool/record/types.h"

namespace holdfast {

class RecentMessages {
 public:
  static constexpr std::uint8_t kRisingIds = 16;  // Q2
  static constexpr std::size_t kMostClients = 4096, kMostIdsOfClient = 4096, kMostIds = 131'072, kMostTopics = 16'384;
  static constexpr std::size_t kRecordsRead = 16'384;  // at a start

  // Names a message from remember() until settle().
  using Serial = std::uint32_t;
  static Serial serial_of(const Origin& origin);
  static std::uint64_t client_of(std::string_view token_name, std::string_view client_id);

  // What is needed of a PUBLISH.
  struct Message {
    std::uint64_t client = 0, connection = 0;
    std::uint64_t digest = 0;
    std::uint16_t packet_id = 0;  // 0 at QoS 0
    bool dup = false;
    bool awaits_release = false;    // its id stays in use until release()
    std::uint64_t topic = 0;        // not 0 if it may become its topic's retained message
    std::uint8_t most_replays = 0;  // of a topic on this connection; 0 if this message cannot be one
  };
  static Message describe(const MqttPublish& publish, std::uint64_t client, std::uint64_t connection, bool is_retained);

  struct Match {
    bool is_replay = false;           // of a retained message; otherwise it is a resend
    std::optional<Serial> unsettled;  // the first copy, if it has no outcome yet
  };

  struct Settings {
    std::string source, id, state_dir;
    bool retains_all = false;  // as under MQTT 3.1.1, whose live messages do not show that they are retained
  };
  // Reads the state file and the journal (Q4). After any failure it knows nothing, which costs only second records.
  RecentMessages(Settings settings, SpoolGate& gate);
  // Call it last.
  void save_at_stop() const { save(0); }

  // `connection` is not 0, and is higher than all before it.
  void begin_connection(std::uint64_t client, std::uint64_t connection, bool may_resend = true);
  void end_connection(std::uint64_t client, std::uint64_t connection);

  std::optional<Match> find(const Message& message);
  // For a message without a match. It puts the packet id into `origin`.
  void remember(const Message& message, Origin& origin);
  void remember_replay(const Message& message);
  void settle(Serial serial, bool is_stored);
  void release(std::uint64_t client, std::uint16_t packet_id);
  void forget_topics() { topics_.clear(); }

 private:
  struct Content {
    std::uint64_t digest = 0;
    std::optional<Serial> unsettled{};
    bool is_keyed = false;  // it comes from the state file
    bool had_dup = false;
  };
  // A client's run of rising packet ids. A position is an id that continues counting where the id wraps.
  struct Run {
    std::map<std::int64_t, Content> messages{};
    std::int64_t newest = 0;
    std::uint8_t length = 0;  // stops one beyond kRisingIds
    std::uint64_t connection = 0;
    bool was_continued = true;  // on that connection

    bool is_trusted() const { return length > kRisingIds; }
    std::int64_t position_of(std::uint16_t packet_id) const;
    void advance(std::uint16_t packet_id);
    void restart();
  };
  struct Topic {
    Content content;
    // The replays that this connection has brought. A topic's first connection can bring none.
    std::uint64_t connection = 0;
    std::uint8_t replays = UINT8_MAX;
  };
  struct Unsettled {
    std::uint64_t client, topic;
    std::int64_t position;
  };

  std::uint64_t keyed(std::uint64_t digest) const;
  bool is_same(const Content& content, std::uint64_t digest) const;
  Run& run_of(std::uint64_t client);
  void trim(Run& run) const;
  // Both add to what an earlier run has left.
  void restore(std::uint64_t client, std::uint16_t packet_id, const Content& content, bool is_trusted);
  void restore(const Envelope& record);
  void note_topic(std::uint64_t key, const Content& content, std::uint64_t connection);
  bool load(Spool& spool);
  // `next` is the spool's next sequence, or 0 at a stop.
  void save(Sequence next) const;

  const Settings settings_;
  const SourceStateFile file_;
  std::string secret_;  // empty without a spool
  bool file_has_messages_ = true;
  std::unordered_map<std::uint64_t, Run> runs_;
  std::unordered_map<std::uint64_t, Topic> topics_;
  std::unordered_map<Serial, Unsettled> unsettled_;
};

}  // namespace holdfast
