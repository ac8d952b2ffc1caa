// Decides when a message or a heartbeat is due (N1 to N3, N5, N6). Pure: the caller says how much time has passed.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/service/notify/notify_settings.h"
#include "appliance/service/notify/notify_state.h"

namespace holdfast {

inline constexpr std::size_t kMostMessagesADay = 20;
inline constexpr Nanoseconds kDefaultHeartbeatEvery = std::chrono::minutes(5);

// The content of one message.
struct Notice {
  // As `status --json` has them under `attention`, the new ones first. One about devices also has `sites`, the first
  // ten, and `site_count`. Without `ends` either, all is well again.
  Json::List alerts;
  bool is_reminder = false;                         // none of the alerts is new
  std::vector<std::string> conditions{}, losses{};  // the keys that it covers
  std::map<std::string, std::string> ends{};        // from NotifyState::untold_ends

  bool is_all_clear() const { return alerts.empty() && ends.empty(); }
};

// At the end of a `sync`, there is no later chance, so nothing waits for a retry or for a condition to be seen longer.
enum class Occasion : std::uint8_t { running, end_of_sync };

class NotifyPolicy {
 public:
  // For one run. `config` outlives it. `stop` is the time since `state` was saved.
  NotifyPolicy(const NotifyConfig& config, NotifyState state, Nanoseconds stop);

  // `elapsed` is the time since the last call, or since the constructor.
  void note(Observation seen, Nanoseconds elapsed, Occasion occasion);
  // A target has used an uplink.
  void note_traffic() { traffic_at_ = state_.now; }

  std::optional<Notice> due_message(Occasion occasion) const;
  bool is_heartbeat_due(Occasion occasion) const;
  // `failure` is empty after a success. `is_metered`: a retry costs money.
  void message_ended(const Notice& notice, const SendFailure& failure, bool is_metered);
  void heartbeat_ended(const SendFailure& failure, bool is_metered);

  const NotifyState& state() const { return state_; }
  // Whether enough has changed for a write to the flash memory.
  bool needs_saving() const;
  void note_saved();

 private:
  struct Retry {
    std::uint32_t failures = 0;
    Nanoseconds at{0};
  };
  enum class Need : std::uint8_t { nothing, news, ends, reminder, all_clear };

  void note_present(const std::string& key, const NotifyCondition& condition, Nanoseconds step, Occasion occasion);
  bool has_ended(KnownCondition& known, Nanoseconds step, Occasion occasion) const;
  void note_end(const std::string& key, const KnownCondition& known);
  bool are_ends_due() const;
  bool has_lasted(const KnownCondition& known, Occasion occasion) const;
  bool is_trouble(const KnownCondition& known) const;
  bool has_news(Occasion occasion) const;
  bool is_well() const;
  Need need(Occasion occasion) const;
  Json describe(std::size_t alert) const;
  void schedule(Retry& retry, bool has_failed, bool is_metered) const;

  const NotifyConfig& config_;
  NotifyState state_;
  const Nanoseconds began_;
  Observation seen_;
  Retry message_retry_, heartbeat_retry_;
  std::optional<Nanoseconds> traffic_at_;
  Nanoseconds saved_at_;
  bool has_changed_ = false, must_save_ = true;
};

}  // namespace holdfast
