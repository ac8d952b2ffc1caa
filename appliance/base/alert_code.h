// The registry of alert codes. An alert with a code that is not listed here does not compile.
//
// holdfast(1) lists these codes with their descriptions; see tests/appliance/man_page_codes_test.cc.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <string_view>

namespace holdfast {

enum class AlertGroup : std::uint8_t { spool, source, target, uplink, gateway };

// What an alert means for the data. A loss is stored, see appliance/status/loss_store.h.
enum class DataEffect : std::uint8_t { none, risk, loss };

struct AlertType {
  AlertGroup group;
  std::string_view code;
  std::string_view phrase;       // about a device, in the fleet view; empty for the gateway's own alerts
  std::string_view description;  // for the man page, where text in backticks is bold
  DataEffect effect = DataEffect::none;
  // How long a loss alert stays; zero means until it is cleared. For another alert, how long it stays after a reload,
  // because the reload discards the measurements behind it.
  std::chrono::minutes lasts{0};
};

inline constexpr auto kAlertTypes = std::to_array<AlertType>({
    {AlertGroup::spool, "clock_unset", "it delivers records with a date before 2020",
     "Warning: records were delivered with a time of receipt before 2020, because their boot had not learned the time. "
     "Provide NTP or a gateway, or raise `clock_wait`. Once the clock is set, it ends 10 minutes after the last one.",
     DataEffect::none, std::chrono::minutes(10)},
    {AlertGroup::spool, "config_changed", "its configuration has changed but was not reloaded",
     "Warning: the configuration file differs from the running configuration. Run `holdfast reload`, after fixing "
     "the errors of a reload that was refused."},
    {AlertGroup::spool, "intake_paused", "it is full and accepts no messages",
     "holdfast has stopped accepting messages, for example because the spool is full. The alert gives the cause."},
    {AlertGroup::spool, "lost", "records were lost",
     "Acknowledged records are missing or unreadable. This loss alert stays until it is cleared.", DataEffect::loss},
    {AlertGroup::spool, "quarantine", "records are in quarantine", "Warning: there are records in quarantine."},
    {AlertGroup::spool, "quarantine_full", "its quarantine is full",
     "Messages are blocked by a full quarantine. Requeue or drop records, or raise `quarantine_max_bytes`. For an "
     "HTTP source this is a warning, which lasts for 10 minutes after the last refused request."},
    {AlertGroup::spool, "records_evicted", "records were dropped to make space",
     "Warning: the spool was full, and records of the priorities in `spool.evict` were dropped. Restore delivery, free "
     "disk space or raise the spool's limits. This loss alert lasts for 10 minutes.",
     DataEffect::loss, std::chrono::minutes(10)},
    {AlertGroup::spool, "records_expired", "records expired before delivery",
     "Warning: records were dropped after their route's `expire_after`, or messages from the hub after their deadline. "
     "Restore delivery, or raise that value. This loss alert lasts for 10 minutes.",
     DataEffect::loss, std::chrono::minutes(10)},
    {AlertGroup::spool, "site_changed", "it has records from a former site name",
     "Warning: `site` has changed, and records that were accepted under a former name are still queued. They are "
     "sent under that name, and the warning then ends."},
    {AlertGroup::spool, "slow_disk", "its disk is slow",
     "Warning: in the last minute, syncing data to disk took a second or more.", DataEffect::none,
     std::chrono::minutes(1)},
    {AlertGroup::spool, "spool_nearly_full", "its spool is nearly full",
     "Warning: the spool is 80% full, and will be full within a day.", DataEffect::none, std::chrono::minutes(1)},
    {AlertGroup::spool, "spool_repaired", "its disk may be failing",
     "Warning: holdfast has repaired a damaged pack, rebuilt a damaged index, or restored missing names of record "
     "files. Unless somebody changed these files, the disk is failing: replace it. "
     "The warning lasts until the next start or reload. It also appears while a missing index is being rebuilt.",
     DataEffect::risk},
    {AlertGroup::spool, "status_stale", "its spool does not respond",
     "Only on the status page and in the metrics: the spool has not responded for 10 seconds. They show the last "
     "figures, and `/ready` fails. Wait for a running command to finish, or else check the disk."},
    {AlertGroup::spool, "unsafe_file_system", "its file system can lose records",
     "Warning: the spool's file system does not guarantee that synced data is durable.", DataEffect::risk},
    {AlertGroup::source, "certificate_expires", "a listener's certificate expires soon, or has expired",
     "A certificate in `tls_cert` of an HTTP source, an MQTT listener or a gateway expires within 14 days, or has "
     "expired. Until then, this is a warning. Renew it and replace the files; no reload is needed."},
    {AlertGroup::source, "downlink_unsupported", "its gateway is too old to send messages",
     "Warning: the device has a gateway source, but its gateway is of release 0.4.0 or earlier. Uploads continue. "
     "Upgrade the gateway."},
    {AlertGroup::source, "downlink_waits_for_budget", "a message for it waits for its budget",
     "Warning: the next message from the hub does not fit into what is left of the uplink's budget, and later messages "
     "wait behind it. Raise the budget, use `uplink open --bytes`, or cancel the message."},
    {AlertGroup::source, "mqtt_client_id_conflict", "another MQTT client uses its client id",
     "The broker keeps closing the connection, probably because another client has the same id. Give each its own "
     "`client_id`."},
    {AlertGroup::source, "mqtt_messages_dropped", "QoS 0 messages were dropped",
     "QoS 0 messages were dropped: they were too large, holdfast could not accept them, their connection ended, or "
     "holdfast stopped or reloaded. Publish at QoS 1, and resolve the cause that the alert names. A subscriber cannot "
     "accept them while 16 MiB wait in memory. This loss alert lasts for 10 minutes.",
     DataEffect::loss, std::chrono::minutes(10)},
    {AlertGroup::source, "mqtt_session_lost", "its MQTT broker lost the session and any queued messages",
     "The source found that the broker had forgotten its session, or that `url` or `client_id` had changed. Messages "
     "that were queued for that session were not received. This loss alert stays until it is cleared. Until then, "
     "`sessions_lost` counts these sessions.",
     DataEffect::loss},
    {AlertGroup::source, "mqtt_state_unsaved", "it cannot save its MQTT subscriptions or sessions",
     "Warning: the source cannot write its file in the state directory. A subscriber lists its session's filters "
     "there, in `source-NAME.state`. A listener keeps its lasting sessions there, and still accepts clients."},
    {AlertGroup::source, "mqtt_subscription_refused", "its MQTT broker refused a subscription",
     "The broker refused a topic filter. Allow it on the broker, or change `topics`. The filter is tried again every "
     "minute."},
    {AlertGroup::source, "source_consumer_expires", "a source's consumer will expire",
     "Warning: the server will delete the consumer when it is idle. Raise its inactive_threshold.", DataEffect::risk},
    {AlertGroup::source, "source_consumer_shared", "another site may use its consumer",
     "Another site uses the same stream and consumer names, so both sites can lose messages. Change the consumer "
     "name. This is a warning if the conflict is possible but has not been detected.",
     DataEffect::risk},
    {AlertGroup::source, "source_differs", "a source's stream has changed",
     "Warning: the consumer works but differs from the configuration."},
    {AlertGroup::source, "source_file_blocked", "a dropped file cannot be taken",
     "A directory source cannot read, move, split or delete a file, or enter a subdirectory. The file stays. Other "
     "files pass. Correct the permissions, or give a mount below the directory a source of its own."},
    {AlertGroup::source, "source_file_changing", "a dropped file keeps changing",
     "Warning: a file has kept changing for eight times `quiet`, so it is not taken. If its producer replaces it, "
     "shorten `quiet` or change `ready`. For a growing log, set `follow`."},
    {AlertGroup::source, "source_file_lost", "another program removed a dropped file before it was stored",
     "A file that a directory source had claimed and not yet stored has disappeared, perhaps while holdfast was "
     "stopped. If its disk is absent, mount it; otherwise drop the file again, and keep other programs out of "
     "`.holdfast`. This loss alert stays until it is cleared. It names the latest ten files, and misses a file if a "
     "crash interrupted the claiming itself. With `follow`, a file was deleted or overwritten before all the lines "
     "that holdfast had seen in it were stored.",
     DataEffect::loss},
    {AlertGroup::source, "source_file_replaced", "a followed file was replaced, and lines may be missing",
     "A followed file was replaced or removed while holdfast was stopped, or truncated just after it grew. No file in "
     "the directory continues it, so any lines that were added meanwhile were not read. Keep rotated files below "
     "`directory`. This loss alert stays until it is cleared.",
     DataEffect::loss},
    {AlertGroup::source, "source_file_too_large", "a dropped file is too large",
     "A file in a source's directory exceeds `max_record_bytes`, and stays there. Other files pass. The limit "
     "applies to the whole file, also with `split`, but to each line with `follow`. Raise it, or remove the file."},
    {AlertGroup::source, "source_hung", "a source hangs",
     "A call of the source has not returned, usually because a network share hangs. Other sources keep working, and "
     "this one continues when the call returns. If the cause is gone and the alert stays, restart holdfast."},
    {AlertGroup::source, "source_line_endings", "it receives unusual line endings",
     "Warning: in the last 10 minutes, a source that splits lines received CR without LF, which does not end a line."},
    {AlertGroup::source, "source_line_unfinished", "the last line of a followed file is not sent",
     "Warning: a followed file has not changed for 24 hours, and its last line has no ending, so that line is not "
     "sent. If it is complete, append a line ending. Otherwise remove the line or the file.",
     DataEffect::risk},
    {AlertGroup::source, "source_loop", "its own output returns to a source",
     "Warning: holdfast's own output returned to a source in the last 10 minutes. Give the target a `subject` or "
     "`topic` that the source does not receive.",
     DataEffect::none, std::chrono::minutes(10)},
    {AlertGroup::source, "source_messages_removed", "a stream removed messages before they were read",
     "A NATS stream's limits or a purge removed messages that the source had not read, perhaps while holdfast was "
     "stopped. The alert gives their number, which can include subjects that the source does not read. Raise the "
     "stream's limits. This loss alert stays until it is cleared.",
     DataEffect::loss},
    {AlertGroup::source, "source_no_stream", "a source's stream is missing", "The stream does not exist."},
    {AlertGroup::source, "source_not_connected", "a source is not connected",
     "The server is unreachable or denies a request."},
    {AlertGroup::source, "source_not_permitted", "a source lacks a permission",
     "The server denies pulls or acknowledgements. Grant the subject that the alert names."},
    {AlertGroup::source, "source_on_hold", "a source is blocked",
     "The NATS consumer cannot be created or used, or an HTTP source cannot listen or read its tokens. For a "
     "directory source, the directory is missing, read-only or failing, or another process has claims there. The "
     "alert gives the cause, and holdfast retries by itself."},
    {AlertGroup::source, "source_position_damaged", "a followed file is read again",
     "Warning: in the last 24 hours, the position of a followed file was found damaged. The file is read again, and "
     "its lines get new keys. Check the disk, and remove repeated lines at the destination."},
    {AlertGroup::source, "source_requests_refused", "it refuses a producer's requests",
     "Warning: an HTTP source or MQTT listener has refused a producer's requests in the last 10 minutes. The alert "
     "names the producer, the cause and the remedy."},
    {AlertGroup::source, "source_silent", "a source receives no messages",
     "The source has run for its `expect_every` without a message. Check the instrument or program that sends to it. "
     "The next message that no route ignores ends the alert."},
    {AlertGroup::source, "source_stalled", "a source makes no progress",
     "Messages are waiting, but the consumer makes no progress."},
    {AlertGroup::source, "source_state_unsaved", "a source cannot save its state",
     "Warning: a directory source cannot write its list of claimed files in the state directory. Files still pass. "
     "With `follow`, it cannot write a position, and new lines wait. A gateway source cannot save its receipt. "
     "Free space there, or make it writable."},
    {AlertGroup::target, "budget_wasted", "failed attempts have used up its budget",
     "Warning: records wait for an uplink's budget, and over a fifth of what was spent went on failed attempts. Fix "
     "what failed, then use `uplink open --bytes`."},
    {AlertGroup::target, "column_never_filled", "a SQL column never gets a value",
     "Warning: a SQL table has had 100 rows, and a mapped column was NULL in all of them. Correct `columns`, or list "
     "the column in `rarely_filled`. The warning outlasts restarts, and ends with the column's first value.",
     DataEffect::risk},
    {AlertGroup::target, "duplicate_unexpected", "a target discarded new records as duplicates",
     "Warning: the target discarded a record that holdfast had not sent before as a duplicate, so data may be lost. "
     "This loss alert lasts for 24 hours.",
     DataEffect::loss, std::chrono::hours(24)},
    {AlertGroup::target, "lane_on_hold", "a target holds some of its subjects",
     "The target refuses some subjects, or a gateway refuses the records of a former site or lacks one of several "
     "targets. Records with those subjects wait. This includes subjects that `keep_order` holds behind a failed "
     "record, and large records that the link keeps cutting."},
    {AlertGroup::target, "query_dropped", "records are delivered without their query",
     "Warning: a target has delivered a record without the query of the HTTP request that produced it. The alert "
     "names the setting that keeps the query, and lasts until a restart, or a reload that changes the target.",
     DataEffect::risk},
    {AlertGroup::target, "record_exceeds_budget", "a record is larger than its budget",
     "A record is too large for the budget of the target's uplink, even after a renewal. Raise the budget, or use "
     "`uplink open --bytes`."},
    {AlertGroup::target, "record_not_carried", "a stick cannot deliver a large record",
     "The hub cannot take a large record's parts from a stick. It is a warning if the hub has only not answered them "
     "within `resend_after`. Upgrade the hub, raise its limits for parts, or bring back an unloaded stick."},
    {AlertGroup::target, "records_unreadable", "it cannot read some queued records",
     "The spool cannot read records that are queued for a target. They stay queued, and other records are delivered. "
     "The notices of `holdfast status` give the cause. Repair the disk or the file system, and restart holdfast.",
     DataEffect::risk},
    {AlertGroup::target, "target_at_risk", "a target may lose records",
     "Warning: an upstream setting could cause confirmed records to be lost, or a SQL table ignores new records "
     "because the spool's sequence went back (`sequence_went_back` at a gateway).",
     DataEffect::risk},
    {AlertGroup::target, "target_gone", "records wait for a target that was removed",
     "Records are pending for a target that is no longer configured. See `spool retarget`."},
    {AlertGroup::target, "target_held", "an operator has paused a target",
     "An operator paused the target with `target hold`."},
    {AlertGroup::target, "target_hung", "a target hangs", "A call into the target's client library has not returned."},
    {AlertGroup::target, "target_left_behind", "an optional target has missed records",
     "Warning: an optional target exceeded its backlog limit and has missed records. This loss alert lasts for 24 "
     "hours.",
     DataEffect::loss, std::chrono::hours(24)},
    {AlertGroup::target, "target_not_reached", "a target has not been reached",
     "The target has not been reached since startup. This is a warning if the target is optional or no attempt has "
     "failed yet. A target with uplinks raises it only after a failed attempt, and only while it may send."},
    {AlertGroup::target, "target_not_ready", "a target lacks a usable table or stream",
     "Warning: the first contact found a missing or unsuitable table, column, privilege or stream. Records that do "
     "not need it are delivered."},
    {AlertGroup::target, "target_on_hold", "delivery to a target fails",
     "The target accepts no records, has been failing for 30 seconds, or keeps failing on a record. The alert then "
     "names the record, its cost so far and its next attempt. See `TARGET CODES`."},
    {AlertGroup::target, "target_rejects_all", "a target rejects all records",
     "The target rejected records and has accepted none since. See `rejected_unproven`."},
    {AlertGroup::target, "urgent_waits_for_budget", "an urgent record waits for its budget",
     "Warning: an urgent record does not fit into what is left of an uplink's budget, including the reserve. Use "
     "`uplink open --bytes` to send it now. For a larger reserve, raise `keep_for_urgent`."},
    {AlertGroup::uplink, "uplink_clock_untrusted", "its clock is not synchronised",
     "The uplink has `hours`, but the clock is not synchronised, so it sends only 64 KiB every 6 hours. Synchronise "
     "the clock, or set `trust_clock`."},
    {AlertGroup::uplink, "uplink_state", "it cannot record an uplink's spending",
     "The uplink's spending cannot be saved, or was lost. The alert gives the cause."},
    {AlertGroup::gateway, "claims_not_stored", "",
     "`gateway pending` lacks some devices, because a write failed or there are already 10,000 claims with a token."},
    {AlertGroup::gateway, "devices_file_bad_lines", "",
     "Lines of the devices file were skipped. `holdfast check` lists them, and likely mistakes."},
    {AlertGroup::gateway, "devices_held", "",
     "A target did not accept some devices' records. They stay held until the device tries again, or the stick is "
     "unloaded again."},
    {AlertGroup::gateway, "devices_late", "",
     "Devices have been silent for too long. Check their power and uplink, or unload a stick."},
    {AlertGroup::gateway, "devices_lost_data", "",
     "Warning: devices have lost data of an unknown amount, or their spool was replaced. This loss alert names the "
     "sites and the causes, and stays until it is cleared at the gateway.",
     DataEffect::loss},
    {AlertGroup::gateway, "devices_need_attention", "",
     "Devices report faults. Run `holdfast status` there, which gives the remedy."},
    {AlertGroup::gateway, "devices_refused", "",
     "The gateway refuses some devices' records. The alert gives the cause."},
    {AlertGroup::gateway, "file_unusable", "",
     "A key file or the devices file has become unusable. Its previous content stays in use."},
    {AlertGroup::gateway, "fleet_bucket", "",
     "The fleet view's bucket cannot be read or written. Check that JetStream is enabled, and the permissions of the "
     "gateway's user."},
    {AlertGroup::gateway, "fleet_file", "",
     "The fleet view's file cannot be written. Correct `fleet_file`, or free disk space."},
    {AlertGroup::gateway, "gateway_clock_untrusted", "",
     "Warning: a device has asked for the time, but the gateway's clock is not known to be synchronised. Synchronise "
     "it, or set `trust_clock` if it is right."},
    {AlertGroup::gateway, "no_devices", "", "The devices file lists no device, so all bundles are refused."},
    {AlertGroup::gateway, "not_listening", "", "The HTTP transport has failed. The gateway retries it until it works."},
    {AlertGroup::gateway, "not_subscribed", "",
     "The NATS transport has failed. The gateway retries it until it works."},
    {AlertGroup::gateway, "outbox_damaged", "",
     "Warning: files of the outbox are damaged, so some messages cannot be sent or listed. Other messages are sent. "
     "This loss alert stays until it is cleared. It is also raised while the outbox cannot be read or written.",
     DataEffect::loss},
    {AlertGroup::gateway, "outbox_undelivered", "",
     "Warning: messages for devices are `refused`, `expired` or `unconfirmed`. See `outbox list`. This loss alert "
     "stays until it is cleared, or those messages are no longer listed.",
     DataEffect::loss},
    {AlertGroup::gateway, "records_dropped", "",
     "Warning: an optional target will never get some records. This loss alert lasts for 10 minutes.", DataEffect::loss,
     std::chrono::minutes(10)},
    {AlertGroup::gateway, "records_gone", "",
     "Warning: records of some sites have expired, or were evicted, discarded or lost, on the device or at the hub, or "
     "stayed on a former spool. This loss alert gives the numbers, and stays until it is cleared at the gateway.",
     DataEffect::loss},
    {AlertGroup::gateway, "records_unaccounted", "",
     "A hub has confirmed records of which this one has no account, as after a restore from a backup. They may be "
     "missing. This loss alert gives the sites and the numbers, and stays until it is cleared at the gateway.",
     DataEffect::loss},
    {AlertGroup::gateway, "restart_needed", "",
     "Warning: a reload found changed settings that only a restart applies."},
    {AlertGroup::gateway, "shared_key_site", "",
     "Several devices send keys of one foreign site, as after flashing one image. The alert lasts for 25 hours."},
    {AlertGroup::gateway, "site_over_share", "",
     "The gateway's spool is over half full, and a site has since added more than is left free. Its records wait on "
     "the device. Restore delivery, or give the spool more space."},
    {AlertGroup::gateway, "spool_advised", "",
     "Warning: a required target is slow, or has failed for a minute, so devices wait or upload records again. "
     "With `[spool]`, the gateway stores and retries them."},
    {AlertGroup::gateway, "times_untrusted", "",
     "Warning: records were delivered with a time that their device does not trust. This loss alert gives the sites "
     "and the numbers, and stays until it is cleared at the gateway.",
     DataEffect::loss},
});

// The code of an alert. It is empty for a wait that raises none.
class AlertCode : public std::string_view {
 public:
  constexpr AlertCode() = default;
#if defined(__clang__) && __clang_major__ < 15 && !defined(__clang_analyzer__)
  // Debian 12's Clang, which builds the fuzzers, crashes on calls of the checking constructor.
  constexpr AlertCode(const char* code) : std::string_view(code) {}
#else
  consteval AlertCode(const char* code) : std::string_view(code) {
    const auto matches = [code](const AlertType& type) { return type.code == code; };
    if (!empty() && std::none_of(kAlertTypes.begin(), kAlertTypes.end(), matches)) code_is_not_registered();
  }
#endif

  // A gateway reports a target's status code or retention finding under that code, which must be a string literal.
  static constexpr AlertCode of_target(std::string_view code) { return {code, Unchecked()}; }

  // Empty unless `code` is registered.
  static constexpr AlertCode find(std::string_view code) { return of_target(of_target(code).type().code); }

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
