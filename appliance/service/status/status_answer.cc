#include "appliance/service/status/status_answer.h"

#include <algorithm>
#include <cmath>
#include <optional>

#include "appliance/service/status/assessment.h"
#include "appliance/service/status/record_age.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/spool_use.h"
#include "appliance/service/status/target_alerts.h"
#include "appliance/service/status/uplink_answer.h"
#include "crypto/text.h"
#include "forwarder/delivery/fault_report.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

double seconds(Nanoseconds duration) {
  return std::round(std::chrono::duration<double>(duration).count() * 1000) / 1000;
}

double rate(double per_second) {
  return std::round(per_second * 10) / 10;
}

void add_oldest(Json& json, std::optional<std::int64_t> accepted_ns, std::optional<Nanoseconds> age) {
  if (!accepted_ns) return;
  json.set("oldest_accepted", wall_text(*accepted_ns));
  if (age) json.set("oldest_age_s", seconds(*age));
}

Json wait_fields(const Alert& wait) {
  return Json::Fields{{"about", wait.about}, {"text", wait.text()}, {"severity", health_name(wait.severity)}};
}

// One object for each source or target, with its condition.
template <typename View, typename MakeFields>
Json with_conditions(const std::vector<View>& views, const std::vector<EndpointHealth>& conditions, MakeFields fields) {
  Json::List list;
  list.reserve(views.size());
  for (std::size_t index = 0; index < views.size(); ++index) {
    Json& json = list.emplace_back(fields(views[index]));
    json.set("health", health_name(conditions[index].health));
    json.set("condition", conditions[index].word);
  }
  return list;
}

Json verdict_fields(const VerdictCounts& verdicts) {
  Json json;
  json.set("accepted", verdicts.accepted);
  json.set("refused", verdicts.refused);
  json.set("conflicts", verdicts.conflicts);
  json.set("duplicates_in_batch", verdicts.duplicate_in_batch);
  json.set("duplicates_in_custody", verdicts.duplicate_in_custody);
  json.set("duplicates_in_ledger", verdicts.duplicate_in_ledger);
  return json;
}

// And the last of each kind that somebody may want to look at.
Json tally_fields(const VerdictTally& tally) {
  Json json = verdict_fields(tally.counts);
  if (tally.counts.duplicates() > 0) json.set("last_duplicate", tally.last_duplicate.short_hex());
  if (tally.counts.conflicts > 0) json.set("last_conflict", tally.last_conflict.short_hex());
  if (tally.last_refused != RecordId()) json.set("last_refused", tally.last_refused.short_hex());
  if (tally.counts.refused > 0) json.set("last_reason", reason_text(tally.last_reason));
  return json;
}

Json dead_letter_fields(const DeadLetterCounts& counts) {
  Json json;
  json.set("published", counts.published);
  json.set("failed", counts.failed);
  if (!counts.last_reason.empty()) json.set("last_reason", counts.last_reason);
  return json;
}

Json refused_request_fields(const RefusedRequests& refused, Nanoseconds now) {
  const auto ago = [now](Nanoseconds at) { return std::max(0.0, seconds(now - at)); };
  const auto producer_fields = [&](const RefusedProducer& one) {
    return Json::Fields{{"name", one.name}, {"address", one.address}, {"count", one.count}, {"last_s", ago(one.last)}};
  };
  Json json;
  json.set("code", refused.code);
  json.set("status", refused.status);
  json.set("count", refused.count);
  json.set("last_s", ago(refused.last));
  json.set("problem", refused.cause_text());
  json.set("action", refused.action);
  json.set("from", producers_text(refused.producers));
  json.set("producers", json_list(refused.producers, producer_fields));
  return json;
}

const char* source_state(const SourceView& source, bool paused) {
  switch (source.status.state) {
    case SourceState::connecting:
      return "connecting";
    case SourceState::no_stream:
      return "no_stream";
    case SourceState::flowing:
      if (paused) return "paused";
      return source.held_by_quarantine ? "held" : "flowing";
    case SourceState::held:
      return "held";
  }
  return "unknown";
}

Json source_fields(const SourceView& source, bool paused, Nanoseconds now) {
  const SourceStatus& status = source.status;
  Json json;
  json.set("name", status.name);
  json.set("type", source.type);
  json.set("address", source.address);
  json.set("state", source_state(source, paused));
  json.set("why", status.why);
  json.set("hung", source.hung);
  json.set("per_second", rate(source.per_second));
  json.set("in_hand", std::uint64_t{source.in_hand});
  json.set("shut_out", std::uint64_t{source.shut_out});
  json.set("pending", status.pending);
  if (source.last_received) json.set("last_received_s", std::max(0.0, seconds(now - *source.last_received)));
  json.set("pulled", status.pulled);
  json.set("acknowledged", status.acknowledged);
  for (const auto& [key, count] : status.counters) json.set(std::string(key), count);
  for (const auto& [key, text] : status.labels) json.set(std::string(key), text);
  json.set("refused_requests",
           json_list(status.refused_requests, [now](const auto& one) { return refused_request_fields(one, now); }));
  json.set("last_find", status.last_find);
  json.set("own_output", status.own_output);
  json.set("ignored", status.ignored);
  json.set("dead_letters", dead_letter_fields(source.dead_letters));
  Json verdicts{Json::Fields()};
  for (std::size_t strategy = 0; strategy < kStrategies; ++strategy) {
    const VerdictTally& tally = source.verdicts[strategy];
    if (tally.counts == VerdictCounts()) continue;
    verdicts.set(std::string(strategy_text(static_cast<Strategy>(strategy))), tally_fields(tally));
  }
  json.set("verdicts", std::move(verdicts));
  return json;
}

Json retention_fields(const RetentionFinding& finding) {
  return Json::Fields{{"risk", risk_text(finding.risk)}, {"code", finding.code}, {"text", finding.text}};
}

Json failing_record_fields(const FailingRecord& record, Nanoseconds now) {
  Json json;
  json.set("id", record.id.short_hex());
  json.set("code", record.code);
  json.set("bytes", record.bytes);
  json.set("attempts", std::uint64_t{record.attempts});
  json.set("wasted_bytes", record.wasted_bytes);
  if (record.next_attempt) json.set("next_attempt_s", std::max(0.0, seconds(*record.next_attempt - now)));
  return json;
}

Json cause_fields(const WaitCause& cause, Nanoseconds now) {
  Json json = Json::Fields{{"code", cause.code}, {"detail", cause.detail}, {"for_s", seconds(now - cause.since)}};
  if (!cause.hub_target.empty()) json.set("hub_target", cause.hub_target);
  if (cause.is_last_known) json.set("last_known", true);
  if (!cause.holds_all && !cause.is_last_known) json.set("records", cause.records);
  return json;
}

void add_forwarder(Json& json, const TargetView& view, Nanoseconds now) {
  const ForwarderStatus& status = view.status;
  json.set("type", view.type);
  json.set("address", view.address);
  if (!view.login_files.empty()) json.set("login_files", json_list(view.login_files));
  json.set("state", forwarder_state_text(status.state));
  json.set("code", status.window.code);
  json.set("detail", status.detail);
  json.set("causes", json_list(status.window.causes, [now](const WaitCause& one) { return cause_fields(one, now); }));
  json.set("reached", status.reached);
  json.set("retention", json_list(status.retention, retention_fields));
  json.set("state_for_s", seconds(now - status.since));
  json.set("hung", view.hung);
  json.set("per_second", rate(view.per_second));
  if (status.next_attempt) json.set("next_attempt_s", std::max(0.0, seconds(*status.next_attempt - now)));
  if (status.last_delivered) json.set("last_delivery_s", seconds(now - *status.last_delivered));
  json.set("maybe_repeated", status.window.fates.maybe_repeated);
  json.set("failed_tries", std::uint64_t{status.window.failed_flights});
  json.set("in_window", std::uint64_t{status.window.records});
  json.set("lanes_on_hold", std::uint64_t{status.window.lanes_held});
  json.set("lane_records", status.window.lane_records);
  json.set("set_apart", std::uint64_t{status.window.apart});
  json.set("subjects_blocked", std::uint64_t{status.window.subjects_blocked});
  json.set("failing_records", std::uint64_t{status.window.stuck});
  if (status.window.costliest) json.set("costliest_record", failing_record_fields(*status.window.costliest, now));
  json.set("last_error", status.last_error);
  if (*status.last_error_code != '\0') json.set("last_error_code", status.last_error_code);
  if (!status.last_error.empty()) json.set("last_error_s", seconds(now - status.last_error_at));
  // The link's status dates from before the step, which may be sending the gathered records.
  if (status.link.wait == LinkWait::gathering && status.step_entered) json.set("may_be_sending", true);
  if (!status.link.uplinks.empty() || status.link.wait != LinkWait::none) json.set("link", link_answer(status.link));
}

Json target_fields(const TargetStatus& target, const ApplianceStatus& status) {
  Json json;
  json.set("name", target.name);
  json.set("configured", target.active);
  json.set("waiting_records", target.waiting_records);
  json.set("waiting_bytes", target.waiting_bytes);
  add_oldest(json, target.oldest_accepted_wall_ns, oldest_age(status, target));
  json.set("delivered", target.delivered);
  json.set("duplicates", target.duplicates);
  json.set("duplicates_unexpected", target.duplicates_unexpected);
  json.set("rejected", target.rejected);
  json.set("required", target.active && !target.optional);
  json.set("lagging_records", target.lagging_records);
  json.set("may_lag_records", target.may_lag);
  json.set("left_without", target.left_without);
  for (const TransfersView& parts : status.transfers) {
    if (parts.target != target.name) continue;
    json.set("in_parts",
             Json::Fields{{"records", parts.records}, {"bytes", parts.bytes}, {"arrived_bytes", parts.arrived_bytes}});
  }
  for (const RejectionView& one : status.rejections) {
    if (one.target != target.number || target.waiting_records == 0) continue;
    json.set("rejected_record",
             Json::Fields{{"id", one.id}, {"error", one.error}, {"text", rejection_text(one.id, one.error)}});
  }
  const auto view = std::find_if(status.targets.begin(), status.targets.end(),
                                 [&](const TargetView& one) { return one.status.target == target.name; });
  if (view != status.targets.end()) {
    add_forwarder(json, *view, status.monotonic);
  } else {
    json.set("state", target.active ? "stopped" : "gone");
    json.set("code", "");
    json.set("last_error", "");
  }
  return json;
}

// Bytes: of the target that most waits for.
Json backlog_fields(const ApplianceStatus& status) {
  std::optional<std::int64_t> oldest;
  std::uint64_t bytes = 0;
  for (const TargetStatus& target : status.spool.targets) {
    if (!target.oldest_accepted_wall_ns) continue;
    oldest = std::min(oldest.value_or(*target.oldest_accepted_wall_ns), *target.oldest_accepted_wall_ns);
    bytes = std::max(bytes, target.waiting_bytes);
  }
  Json json;
  json.set("records", status.spool.in_custody);
  json.set("max_records", status.max_records);
  json.set("in_journal", status.spool.in_journal);
  json.set("in_files", status.spool.in_files);
  json.set("bytes", bytes);
  if (status.source_bytes > 0) json.set("source_bytes", status.source_bytes);
  if (status.large_file_bytes > 0) json.set("large_file_bytes", status.large_file_bytes);
  if (status.bytes_per_second) json.set("bytes_per_second", static_cast<std::uint64_t>(*status.bytes_per_second));
  add_oldest(json, oldest, oldest_age(status));
  if (status.drained_in) json.set("drained_in_s", seconds(*status.drained_in));
  if (status.full_in) json.set("full_in_s", seconds(*status.full_in));
  return json;
}

Json quarantine_fields(const SpoolStatus& spool) {
  Json reasons{Json::Fields()};
  for (const auto& [reason, records] : spool.quarantined_by_reason)
    reasons.set(std::string(reason_text(reason)), records);
  return Json::Fields{
      {"records", spool.quarantined}, {"bytes", spool.quarantine_bytes}, {"by_reason", std::move(reasons)}};
}

Json disk_fields(const ApplianceStatus& status) {
  const SpoolStatus& spool = status.spool;
  Json json;
  json.set("used_bytes", spool.disk_bytes);
  json.set("max_bytes", status.max_bytes);
  json.set("capacity_bytes", capacity_bytes(status));
  json.set("free_bytes", spool.free_bytes);
  json.set("free_inodes", spool.free_inodes);
  json.set("keep_free_bytes", spool.keep_free_bytes);
  json.set("keep_free_inodes", spool.keep_free_inodes);
  json.set("pressure", spool.pressure.paused() ? pressure_text(spool.pressure.kind) : "");
  if (spool.ledger_shortened_to) json.set("ledger_shortened_to_s", seconds(*spool.ledger_shortened_to));
  json.set("slowest_sync_s", seconds(spool.slowest_sync));
  json.set("slow", spool.slow_disk);
  json.set("ignored_names", spool.ignored_names);
  json.set("bad_done_frames", spool.bad_done_frames);
  json.set("repaired_packs", spool.repaired_packs);
  json.set("relinked_names", spool.relinked_names);
  return json;
}

void add_copy_totals(Json& json, const CopyTotals& copies) {
  if (copies.taken == 0) return;
  json.set("copies", Json::Fields{{"taken", copies.taken},
                                  {"delivered", copies.delivered},
                                  {"discarded", copies.discarded},
                                  {"held", copies.held()}});
}

void add_refill_fields(Json& json, const ApplianceStatus& status) {
  const KeptStatus& kept = status.spool.kept;
  if (kept.enabled) {
    // Rounded up, so that a refill from the shown time is complete.
    const Nanoseconds since = std::chrono::ceil<std::chrono::seconds>(kept.since.value_or(Nanoseconds(0)));
    json.set("kept_since", kept.since ? Json(format_time(since.count())) : Json());
    json.set("kept", Json::Fields{{"records", kept.records}, {"bytes", kept.bytes}, {"text", kept_reach_text(kept)}});
  }
  if (kept.enabled || !status.refills.empty()) json.set("refills", json_list(status.refills, refill_json));
}

Json accounting_fields(const SpoolStatus& spool) {
  const Totals totals = without_copies(spool.totals);
  Json json;
  json.set("era", spool.era);
  json.set("taken", totals.taken);
  json.set("delivered", totals.delivered);
  json.set("in_custody", spool.in_custody);
  json.set("quarantined", spool.quarantined);
  json.set("expired", totals.expired);
  json.set("discarded", totals.discarded);
  json.set("evicted", totals.evicted);
  json.set("lost", totals.lost);
  add_copy_totals(json, totals.copies);
  return json;
}

Json clock_fields(const WallTime& wall, const ClockStatus& clock) {
  Json json = Json::Fields{{"now", wall_text(wall.since_1970.count())}, {"trusted", wall.trusted}};
  if (clock.true_time) json.set("true_time", wall_text(clock.true_time->count()));
  return json;
}

// JSON strings cannot hold invalid UTF-8, so such text also gets a field with its exact bytes.
void add_exact_text(Json& json, const std::string& name, const std::string& text) {
  json.set(name, text);
  if (!is_utf8(text)) json.set(name + "_base64", to_base64(as_bytes(text)));
}

Json header_fields(const Header& header) {
  Json json;
  add_exact_text(json, "name", header.name);
  add_exact_text(json, "value", header.value);
  return json;
}

bool is_binary_control(std::uint8_t byte) {
  return byte < 0x20 && byte != '\t' && byte != '\n' && byte != '\r';
}

void add_payload(Json& json, const Envelope& envelope, PayloadForm form) {
  json.set("payload_bytes", std::uint64_t{envelope.payload.size()});
  if (envelope.payload_omitted) json.set("payload_omitted_bytes", envelope.original_size);
  const std::string_view text = as_text(envelope.payload);
  if (is_utf8(text) && (form == PayloadForm::text || std::ranges::none_of(envelope.payload, is_binary_control))) {
    json.set("payload_text", text);
  } else {
    json.set("payload_base64", to_base64(envelope.payload));
  }
}

}  // namespace

Json status_answer(const ApplianceStatus& status) {
  const Assessment assessment = assess(status);
  const std::vector<Alert>& looks = assessment.alerts;
  Json json;
  json.set("running", status.running);
  if (status.is_gateway) {
    json.set("gateway", true);
    json.set("custody", true);
  }
  json.set("health", health_name(status.running ? assessment.health : Health::attention));
  json.set("good",
           status.running && std::ranges::all_of(looks, [](const Alert& one) { return one.severity == Health::ok; }));
  json.set("on_hold", std::ranges::any_of(looks, &Alert::fails_status));
  json.set("attention", alerts_answer(looks, status.monotonic));
  json.set("waits", json_list(assessment.waits, wait_fields));
  json.set("version", status.version);
  json.set("site", status.site);
  json.set("configured_site", status.configured_site);
  json.set("life", std::uint64_t{status.spool.boot});
  json.set("uptime_s", seconds(status.uptime));
  json.set("clock", clock_fields(status.wall, status.clock));
  json.set("backlog", backlog_fields(status));
  const bool paused = status.spool.pressure.paused();
  json.set("sources", with_conditions(status.sources, assessment.sources,
                                      [&](const auto& one) { return source_fields(one, paused, status.monotonic); }));
  json.set("targets", with_conditions(status.spool.targets, assessment.targets,
                                      [&](const auto& one) { return target_fields(one, status); }));
  json.set("uplinks", json_list(status.uplinks, [&](const auto& one) { return uplink_answer(one, status.wall); }));
  json.set("quarantine", quarantine_fields(status.spool));
  json.set("disk", disk_fields(status));
  json.set("spool_directory", status.spool_directory);
  json.set("verdicts", verdict_fields(status.spool.verdicts));
  json.set("accounting", accounting_fields(status.spool));
  add_refill_fields(json, status);
  json.set("reconciling", status.spool.reconciling);
  json.set("notices", json_list(status.spool.notices));
  return json;
}

Json alerts_answer(const std::vector<Alert>& alerts, Nanoseconds now) {
  return json_list(alerts, [now](const Alert& one) -> Json {
    return Json::Fields{{"code", std::string(one.code)}, {"about", one.about},     {"text", one.text()},
                        {"on_hold", one.fails_status()}, {"problem", one.problem}, {"action", one.action},
                        {"severity", health_name(one.severity)}, {"safety", one.safety},
                        {"age_s", seconds(one.age(now))}, {"cause", std::string(one.cause)}};
  });
}

Json audit_answer(const AuditReport& report) {
  const AuditReport accepted = without_copies(report);
  Json json;
  json.set("balanced", report.balanced());
  json.set("era", report.era);
  json.set("taken", accepted.taken);
  json.set("delivered", accepted.delivered);
  json.set("in_custody", report.in_custody);
  json.set("quarantined", report.quarantined);
  json.set("expired", report.expired);
  json.set("discarded", accepted.discarded);
  json.set("evicted", accepted.evicted);
  json.set("lost", report.lost);
  add_copy_totals(json, report.copies);
  json.set("left_without", Json::Fields(report.left_without.begin(), report.left_without.end()));
  json.set("files_without_row", report.files_without_row);
  json.set("rows_without_file", report.rows_without_file);
  return json;
}

Json summary_answer(const RecordSummary& record, const TargetNames& names) {
  Json json;
  json.set("sequence", record.sequence);
  json.set("id", record.id.short_hex());
  json.set("priority", priority_text(record.priority));
  json.set("bytes", record.size);
  json.set("accepted", wall_text(record.accepted_wall_ns));
  json.set("in", record.in_file ? "file" : "journal");
  json.set("waits_for", json_list(record.waiting, names));
  return json;
}

Json quarantined_answer(const QuarantinedRecord& record, const TargetNames& names) {
  Json json;
  json.set("sequence", record.sequence);
  json.set("id", record.id.short_hex());
  json.set("reason", reason_text(record.reason));
  json.set("target", record.target == TargetNumber{} ? "" : names(record.target));
  json.set("priority", priority_text(record.priority));
  json.set("bytes", record.size);
  json.set("accepted", wall_text(record.accepted_wall_ns));
  return json;
}

Json opened_answer(const OpenedRecord& record, const TargetNames& names, PayloadForm form) {
  Json json = summary_answer(record.summary, names);
  json.set("id", record.summary.id.hex());
  if (record.reason != Reason::none) json.set("reason", reason_text(record.reason));
  if (!record.words.empty()) json.set("target_said", record.words);
  if (!record.readable) json.set("unreadable", true);
  add_exact_text(json, "key", record.body.key);
  const Envelope& envelope = record.body.envelope;
  json.set("site", record.site);
  if (envelope.provenance) {
    const Acceptance& first = envelope.provenance->accepted;
    json.set("provenance", Json::Fields{{"sequence", first.sequence},
                                        {"accepted", wall_text(first.wall_ns)},
                                        {"accepted_ns", first.wall_ns},
                                        {"clock", first.clock_trusted ? "trusted" : "untrusted"}});
  }
  json.set("accepted_ns", record.summary.accepted_wall_ns);
  json.set("source", envelope.source);
  json.set("stream", envelope.origin.stream);
  // Without a stream, the sequence is only a random number that keeps keys unique.
  json.set("stream_sequence", envelope.origin.stream.empty() ? std::uint64_t{0} : envelope.origin.sequence);
  json.set("stream_time", wall_text(envelope.origin.timestamp_ns));
  json.set("stream_time_ns", envelope.origin.timestamp_ns);
  const ReadingFacts& facts = envelope.reading;
  if (facts.has_own_time) json.set("own_time_ns", timestamp_of(envelope));
  if (facts.is_marked)
    json.set("reading", Json::List{fact_numbers(facts).front(), facts.step, facts.shift_ms, facts.first_sequence});
  json.set("clock", record.clock_trusted ? "trusted" : "untrusted");
  add_exact_text(json, "subject", envelope.subject);
  json.set("headers", json_list(without_credentials(envelope.headers), header_fields));
  add_payload(json, envelope, form);
  return json;
}

}  // namespace holdfast
