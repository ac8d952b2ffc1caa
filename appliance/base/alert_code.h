// The registry of alert codes. An alert with a code that is not listed here does not compile.
//
// docs/reference/alerts.md describes each code.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <string_view>

namespace holdfast {

enum class AlertGroup : std::uint8_t { spool, source, target, uplink, gateway };

// What an alert means for the data. A loss is stored, see appliance/service/status/loss_store.h.
enum class DataEffect : std::uint8_t { none, risk, loss };

struct AlertType {
  AlertGroup group;
  std::string_view code;
  std::string_view phrase;  // about a device, in the fleet view; empty for the gateway's own alerts
  DataEffect effect = DataEffect::none;
  // How long a loss alert stays; zero means until it is cleared. For another alert, how long it stays after a reload,
  // because the reload discards the measurements behind it.
  std::chrono::minutes lasts{0};
};

inline constexpr auto kAlertTypes = std::to_array<AlertType>({
    {AlertGroup::spool, "clock_unset", "it delivers records with a date before 2020", DataEffect::none,
     std::chrono::minutes(10)},
    {AlertGroup::spool, "config_changed", "its configuration has changed but was not reloaded"},
    {AlertGroup::spool, "intake_paused", "it is full and accepts no messages"},
    {AlertGroup::spool, "lost", "records were lost", DataEffect::loss},
    {AlertGroup::spool, "notify_failed", "it cannot send notifications"},
    {AlertGroup::spool, "quarantine", "records are in quarantine"},
    {AlertGroup::spool, "quarantine_full", "its quarantine is full"},
    {AlertGroup::spool, "records_evicted", "records were dropped to make space", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::spool, "records_expired", "records expired before delivery", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::spool, "site_changed", "it has records from a former site name"},
    {AlertGroup::spool, "slow_disk", "its disk is slow", DataEffect::none, std::chrono::minutes(1)},
    {AlertGroup::spool, "spool_nearly_full", "its spool is nearly full", DataEffect::none, std::chrono::minutes(1)},
    {AlertGroup::spool, "spool_repaired", "its disk may be failing", DataEffect::risk},
    {AlertGroup::spool, "status_stale", "its spool does not respond"},
    {AlertGroup::spool, "unsafe_file_system", "its file system can lose records", DataEffect::risk},
    {AlertGroup::source, "certificate_expires", "a listener's certificate expires soon, or has expired"},
    {AlertGroup::source, "downlink_waits_for_budget", "a message for it waits for its budget"},
    {AlertGroup::source, "mqtt_client_id_conflict", "another MQTT client uses its client id"},
    {AlertGroup::source, "mqtt_messages_dropped", "QoS 0 messages were dropped", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::source, "mqtt_session_lost", "its MQTT broker lost the session and any queued messages",
     DataEffect::loss},
    {AlertGroup::source, "source_consumer_expires", "a source's consumer will expire", DataEffect::risk},
    {AlertGroup::source, "source_consumer_shared", "another site may use its consumer", DataEffect::risk},
    {AlertGroup::source, "source_differs", "a source's stream has changed"},
    {AlertGroup::source, "source_file_blocked", "a dropped file cannot be taken"},
    {AlertGroup::source, "source_file_changing", "a dropped file keeps changing"},
    {AlertGroup::source, "source_file_lost", "another program removed a dropped file before it was stored",
     DataEffect::loss},
    {AlertGroup::source, "source_file_replaced", "a followed file was replaced, and lines may be missing",
     DataEffect::loss},
    {AlertGroup::source, "source_file_too_large", "a dropped file is too large"},
    {AlertGroup::source, "source_hung", "a source hangs"},
    {AlertGroup::source, "source_input_refused", "it refused input that was not sent again", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::source, "source_line_endings", "it receives unusual line endings"},
    {AlertGroup::source, "source_line_unfinished", "the last line of a followed file is not sent", DataEffect::risk},
    {AlertGroup::source, "source_loop", "its own output returns to a source", DataEffect::none,
     std::chrono::minutes(10)},
    {AlertGroup::source, "source_messages_removed", "messages were lost before a source could read them",
     DataEffect::loss},
    {AlertGroup::source, "source_not_connected", "a source is not connected"},
    {AlertGroup::source, "source_not_permitted", "a source lacks a permission"},
    {AlertGroup::source, "source_on_hold", "a source is blocked"},
    {AlertGroup::source, "source_position_damaged", "a followed file is read again"},
    {AlertGroup::source, "source_requests_refused", "it refuses a producer's requests"},
    {AlertGroup::source, "source_silent", "a source receives no messages"},
    {AlertGroup::source, "source_stalled", "a source makes no progress"},
    {AlertGroup::source, "source_state_unsaved", "a source cannot save its state"},
    {AlertGroup::source, "source_was_silent", "a source received no messages for a time", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::source, "subjects_silent", "expected subjects are silent"},
    {AlertGroup::target, "budget_wasted", "failed attempts have used up its budget"},
    {AlertGroup::target, "column_never_filled", "a SQL column never gets a value", DataEffect::risk},
    {AlertGroup::target, "duplicate_unexpected", "a target discarded new records as duplicates", DataEffect::loss,
     std::chrono::hours(24)},
    {AlertGroup::target, "lane_on_hold", "a target holds some of its subjects"},
    {AlertGroup::target, "record_exceeds_budget", "a record is larger than its budget"},
    {AlertGroup::target, "record_not_carried", "a stick cannot deliver a large record"},
    {AlertGroup::target, "records_unreadable", "it cannot read some queued records", DataEffect::risk},
    {AlertGroup::target, "refill_incomplete", "a refill could not send every record again", DataEffect::loss},
    {AlertGroup::target, "target_at_risk", "a target may lose records", DataEffect::risk},
    {AlertGroup::target, "target_gone", "records wait for a target that was removed"},
    {AlertGroup::target, "target_held", "an operator has paused a target"},
    {AlertGroup::target, "target_hung", "a target hangs"},
    {AlertGroup::target, "target_left_behind", "an optional target has missed records", DataEffect::loss,
     std::chrono::hours(24)},
    {AlertGroup::target, "target_not_reached", "a target has not been reached"},
    {AlertGroup::target, "target_not_ready", "a target lacks a usable table or stream"},
    {AlertGroup::target, "target_on_hold", "delivery to a target fails"},
    {AlertGroup::target, "urgent_waits_for_budget", "an urgent record waits for its budget"},
    {AlertGroup::uplink, "uplink_clock_untrusted", "its clock is not synchronised"},
    {AlertGroup::uplink, "uplink_state", "it cannot record an uplink's spending"},
    {AlertGroup::gateway, "claims_not_stored", ""},
    {AlertGroup::gateway, "devices_held", ""},
    {AlertGroup::gateway, "devices_late", ""},
    {AlertGroup::gateway, "devices_lost_data", "", DataEffect::loss},
    {AlertGroup::gateway, "devices_need_attention", ""},
    {AlertGroup::gateway, "devices_refused", ""},
    {AlertGroup::gateway, "file_unusable", ""},
    {AlertGroup::gateway, "fleet_bucket", ""},
    {AlertGroup::gateway, "fleet_file", ""},
    {AlertGroup::gateway, "gateway_clock_untrusted", ""},
    {AlertGroup::gateway, "no_devices", ""},
    {AlertGroup::gateway, "not_listening", ""},
    {AlertGroup::gateway, "not_subscribed", ""},
    {AlertGroup::gateway, "outbox_damaged", "", DataEffect::loss},
    {AlertGroup::gateway, "outbox_undelivered", "", DataEffect::loss},
    {AlertGroup::gateway, "records_dropped", "", DataEffect::loss, std::chrono::minutes(10)},
    {AlertGroup::gateway, "records_gone", "", DataEffect::loss},
    {AlertGroup::gateway, "records_unaccounted", "", DataEffect::loss},
    {AlertGroup::gateway, "shared_key_site", ""},
    {AlertGroup::gateway, "site_over_share", ""},
    {AlertGroup::gateway, "spool_advised", ""},
    {AlertGroup::gateway, "times_untrusted", "", DataEffect::loss},
});

// Codes that devices before 0.8.0 report, each with the code that has taken its place.
inline constexpr auto kFormerAlertCodes = std::to_array<std::array<std::string_view, 2>>({
    {"mqtt_state_unsaved", "source_state_unsaved"},
    {"mqtt_subscription_refused", "source_not_permitted"},
    {"source_no_stream", "source_on_hold"},
    {"target_rejects_all", "target_on_hold"},
});

// The code of an alert. It is empty for a wait that raises none.
class AlertCode : public std::string_view {
 public:
  constexpr AlertCode() = default;
  consteval AlertCode(const char* code) : std::string_view(code) {
    const auto matches = [code](const AlertType& type) { return type.code == code; };
    if (!empty() && std::none_of(kAlertTypes.begin(), kAlertTypes.end(), matches)) code_is_not_registered();
  }

  // A gateway reports a target's status code or retention finding under that code, which must be a string literal.
  static constexpr AlertCode of_target(std::string_view code) { return {code, Unchecked()}; }

  // Empty unless `code` is registered, or is a former one.
  static constexpr AlertCode find(std::string_view code) {
    for (const auto& [former, present] : kFormerAlertCodes) {
      if (code == former) code = present;
    }
    return of_target(of_target(code).type().code);
  }

  // Its row in the registry, or an empty row.
  constexpr AlertType type() const {
    const auto found = std::ranges::find(kAlertTypes, std::string_view(*this), &AlertType::code);
    return found == kAlertTypes.end() ? AlertType{} : *found;
  }

 private:
  struct Unchecked {};
  constexpr AlertCode(std::string_view code, Unchecked) : std::string_view(code) {}
  static void code_is_not_registered();  // not constexpr, so the compiler's error names it
};

}  // namespace holdfast
