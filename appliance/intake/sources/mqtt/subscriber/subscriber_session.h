// What a subscriber knows of its session on the broker, across restarts. MQTT cannot list a session's filters, and a
// broker does not say that it has forgotten one.
//
// The saved entries are the broker's URL, the client id, "default" or "configured" for that id, and then each filter
// behind its Mark. Save before subscribing: the list then names every filter that the session has. An entry "!N" counts
// the messages that the last stop discarded. Entries "*FILTER" name the filters that have Retain As Published.
//
// Threads: one at a time.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/state/source_state.h"

namespace holdfast {

inline constexpr const char* kSubscriberStateKind = "mqtt subscriber";

class SubscriberSession {
 public:
  struct Settings {
    std::string broker, client_id;
    bool is_default_id = false;
    std::vector<std::string> filters;
    bool asks_for_retain_flag = false;  // with Retain As Published, under MQTT 5
  };
  enum class Loss : std::uint8_t {
    none,
    forgotten,  // by the broker
    abandoned,  // `url` or `client_id` has changed
  };

  // Reads the file. If that fails, it starts as if there were none, and load_error() says why.
  SubscriberSession(SourceStateFile file, Settings settings);

  static SourceInput input_of(Settings settings);
  // That of the source which wrote the file. Nothing without a file.
  std::optional<SourceInput> saved_input() const;

  // A default id stays as it was first used, so that renaming the site leaves no messages behind.
  const std::string& client_id() const { return settings_.client_id; }
  const std::string& load_error() const { return load_error_; }
  std::uint64_t discarded_by_last_stop() const { return discarded_by_last_stop_; }
  // Whether the broker has granted some filter to this client id.
  bool has_subscribed() const;

  bool has_other_url() const { return known_broker_ != settings_.broker; }  // than at the last connection

  // Call after each CONNACK.
  Loss begin_connection(bool session_present);
  // Whether the session had every configured filter when this connection began.
  bool was_complete() const { return was_complete_; }
  // Whether it had a filter for this topic then, whose retained messages had begun to arrive.
  bool was_subscribed_to(std::string_view topic) const;
  // The session may have these, but the configuration does not.
  std::vector<std::string> removed_filters() const;
  // How many filters were first subscribed without Retain As Published. Mosquitto 2.0 ignores it in a later SUBSCRIBE,
  // and unsubscribing first would lose the messages in between.
  std::size_t filters_without_retain() const;

  // With `behind_backlog`, a new filter's retained messages may not arrive on this connection.
  void note_granted(const std::string& filter, bool behind_backlog);
  // Returns whether that is news.
  bool note_retained(std::string_view topic);
  void note_discarded(std::uint64_t messages) { discarded_ = messages; }
  void note_unsubscribed(const std::string& filter) {
    filters_.erase(filter);
    with_retain_flag_.erase(filter);
  }
  // Writes only if something has changed.
  Result<void> save();

 private:
  enum class Mark : char { requested = '?', awaits_retained = '~', granted = '+' };

  bool has_granted_filter() const;

  const SourceStateFile file_;
  Settings settings_;
  std::string load_error_;
  std::vector<std::string> saved_;
  std::string known_broker_, known_client_id_;  // that filters_ belongs to
  std::map<std::string, Mark> filters_;
  std::set<std::string> with_retain_flag_;
  std::vector<std::string> resumed_;
  bool was_complete_ = false;
  std::uint64_t discarded_by_last_stop_ = 0, discarded_ = 0;
};

}  // namespace holdfast
