#include "appliance/service/control/commands.h"

#include <algorithm>
#include <array>
#include <map>
#include <numeric>

#include "appliance/intake/closing_wait.h"
#include "appliance/intake/public_identity.h"
#include "appliance/intake/state/source_ids.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/control/alert_commands.h"
#include "appliance/service/control/command_progress.h"
#include "appliance/service/control/control_wire.h"
#include "appliance/service/control/record_queries.h"
#include "appliance/service/control/refill_service.h"
#include "appliance/service/control/rejections.h"
#include "appliance/service/control/uplink_commands.h"
#include "appliance/service/status/loss_store.h"
#include "appliance/service/status/report_memo.h"
#include "appliance/service/status/status_answer.h"
#include "forwarder/delivery/state/sent_records.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxReason = 200;

Error invalid(std::string text) {
  return {ErrorKind::invalid, std::move(text)};
}

// Goes to the log.
Result<void> check_reason(const Json& arguments) {
  const std::string& reason = arguments["reason"].text();
  if (!reason.empty() && reason.size() <= kMaxReason) return {};
  return invalid("the reason must be 1 to 200 bytes long");
}

Json with_sticks(const Premises& premises, Json answer) {
  if (!premises.targets_on_sticks.empty()) answer.set("targets_on_sticks", json_list(premises.targets_on_sticks));
  return answer;
}

Result<Json> status(const Premises& premises, const Json&) {
  const ApplianceStatus current = premises.status();
  Json answer = status_answer(current);
  if (premises.add_status_fields) premises.add_status_fields(current, answer);
  return with_sticks(premises, std::move(answer));
}

Result<Json> begin_catch_up(const Premises& premises, const Json&) {
  for (std::size_t index = 0; index < premises.sources.size() && premises.begin_catch_up; ++index) {
    if (premises.sources[index].listen) continue;
    if (premises.losses != nullptr) premises.losses->begin_catch_up(premises.sources[index].name);
    premises.begin_catch_up(index);
  }
  return Json(Json::Fields());
}

// `with_only_large_files` gets each such source, by its place in the result.
Json::List catch_up_of_sources(const Premises& premises,
                               std::map<std::size_t, const SourceConfig*>& with_only_large_files) {
  constexpr std::array kStates{"done", "connecting", "reading", "not_ready", "spool_full", "blocked", "unreachable",
                               "handshake"};
  // A gateway source asks last, so that the bundle with the other sources' records can carry its question (M6).
  std::vector<std::size_t> order(premises.catch_up ? premises.sources.size() : 0);
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::stable_partition(order.begin(), order.end(),
                        [&](std::size_t index) { return !premises.sources[index].is_from_hub(); });
  bool is_reading = false;
  Json::List sources;
  for (const std::size_t index : order) {
    if (premises.sources[index].listen) continue;
    const bool waits = is_reading && premises.sources[index].is_from_hub();
    const std::optional<CatchUp> answer = waits ? CatchUp{CatchUp::State::connecting} : premises.catch_up(index);
    is_reading = is_reading || (answer && answer->state == CatchUp::State::reading);
    if (answer && answer->state == CatchUp::State::spool_full && answer->is_dated)
      with_only_large_files[sources.size()] = &premises.sources[index];
    sources.emplace_back(
        Json::Fields{{"name", premises.sources[index].name},
                     {"state", answer ? kStates.at(static_cast<std::size_t>(answer->state)) : "not_asked"},
                     {"text", answer ? answer->text : ""},
                     {"is_server", premises.sources[index].files == nullptr}});
    if (premises.sources[index].is_from_hub()) sources.back().set("target", premises.sources[index].gateway_target);
    if (answer && answer->state == CatchUp::State::done && premises.losses != nullptr &&
        premises.losses->show_new_loss(premises.sources[index].name))
      sources.back().set("found_loss", true);
    if (answer && answer->state == CatchUp::State::not_ready)
      sources.back().set("ready_in_s",
                         std::chrono::duration<double>(answer->ready_at - system_clock().monotonic()).count());
  }
  return sources;
}

// P6. The sequence of the newest closing piece, if each large file of the source only waits for a required target that
// is in `oldest`. Otherwise 0. Read it after `oldest`, because a failed join is saved before its record is settled.
Sequence awaited_join(Spool& spool, const SourceConfig& source, const SpoolStatus& status, const Json& oldest) {
  const auto is_pending = [&](TargetNumber number) {
    const auto target = std::ranges::find(status.targets, number, &TargetStatus::number);
    return target != status.targets.end() && !target->optional && !oldest[target->name].is_null();
  };
  Sequence newest = 0;
  for (const LargeFile& file : large_files_of(source)) {
    const auto record = file.closing ? find_queued_closing(spool, *file.closing) : std::nullopt;
    if (!record || std::ranges::none_of(record->waiting, is_pending)) return 0;
    newest = std::max(newest, record->sequence);
  }
  return newest;
}

Json faults_of_targets(const ApplianceStatus& status) {
  Json faults{Json::Fields()};
  for (const TargetView& target : status.targets) {
    const FaultStatus& fault = target.status.fault;
    if (*fault.code == '\0') continue;
    faults.set(target.status.target, Json::Fields{{"code", fault.code},
                                                  {"before_sequence", fault.before_sequence},
                                                  {"needs_tests", fault.needs_tests},
                                                  {"failed_tests", std::uint64_t{fault.failed_tests}}});
  }
  return faults;
}

Json unreported_losses(const Premises& premises, const ApplianceStatus& status) {
  Json by_target{Json::Fields()};
  for (const TargetView& target : status.targets) {
    if (premises.losses != nullptr && target.status.sends_reports)
      by_target.set(target.status.target, premises.losses->has_unreported(target.status.target));
  }
  return by_target;
}

Json reports_in_progress(const ApplianceStatus& status) {
  Json by_target{Json::Fields()};
  for (const TargetView& target : status.targets) {
    if (target.status.sends_reports) by_target.set(target.status.target, target.status.may_report_soon);
  }
  return by_target;
}

// For `holdfast sync`. The sources are read first, so that what they have committed is below `next_sequence`. The
// status is read last, so that it counts every record that has left.
Result<Json> backlog_of_targets(const Premises& premises, const Json& arguments) {
  Result<void> written;
  if (arguments["write_settled"].flag()) {
    HOLDFAST_TRY(premises.spool.update_index(Spool::FileScan::after_rebuild));
    // On a full disk, the counts are still wanted.
    written = premises.spool.sync_settlements();
    HOLDFAST_TRY(unless_full(written));
  }
  std::map<std::size_t, const SourceConfig*> with_only_large_files;
  Json::List sources = catch_up_of_sources(premises, with_only_large_files);
  const Sequence next = premises.spool.next_sequence();
  Json oldest{Json::Fields()};
  const SpoolStatus before = premises.spool.status();
  for (const TargetStatus& target : before.targets) {
    const auto sequence = premises.spool.oldest_due(target.number);
    if (!sequence) return sequence.error();
    if (*sequence) oldest.set(target.name, **sequence);
  }
  for (const auto& [place, source] : with_only_large_files) {
    const Sequence join = awaited_join(premises.spool, *source, before, oldest);
    if (join != 0 && join < next) sources[place].set("awaited_join", join);
  }
  const ApplianceStatus status = premises.status();
  const bool has_incomplete_refill =
      arguments["write_settled"].flag() && premises.losses != nullptr && premises.losses->take_new("refill_incomplete");
  bool is_ending_sync = false;
  for (const auto& feature : premises.features) {
    if (const Json& succeeded = arguments["sync_succeeded"]; succeeded.is_flag())
      feature->end_sync(status, succeeded.flag());
    is_ending_sync = is_ending_sync || feature->is_ending_sync();
  }
  Json dropped{Json::Fields()};
  Json unreadable{Json::Fields()};
  for (const TargetStatus& target : status.spool.targets) {
    dropped.set(target.name, target.dropped);
    if (target.unreadable_records > 0 && oldest[target.name].is_null()) unreadable.set(target.name, true);
  }
  return with_sticks(premises, Json::Fields{{"next_sequence", next},
                                            {"oldest_sequences", std::move(oldest)},
                                            {"unreadable", std::move(unreadable)},
                                            {"rebuilding", before.rebuilding},
                                            {"settlements_unsaved", !written.ok()},
                                            {"refill_incomplete", has_incomplete_refill},
                                            {"dropped_in_this_run", std::move(dropped)},
                                            {"faults", faults_of_targets(status)},
                                            {"unreported_losses", unreported_losses(premises, status)},
                                            {"reporting", reports_in_progress(status)},
                                            {"notifying", is_ending_sync},
                                            {"sources", std::move(sources)},
                                            {"status", status_answer(status)}});
}

Result<Json> audit(const Premises& premises, const Json& arguments) {
  const auto report = premises.spool.audit(CommandProgress(arguments).callback());
  if (!report) return report.error();
  return audit_answer(*report);
}

Result<Json> progress_of_command(const Premises&, const Json& arguments) {
  return Json(Json::Fields{{"examined", CommandProgress::examined(arguments["progress"].count())}});
}

template <auto query, SpoolArea place>
Result<Json> query_in(const Premises& premises, const Json& arguments) {
  return query(premises, arguments, place);
}

Result<Json> spool_retarget(const Premises& premises, const Json& arguments) {
  const auto from = known_target(premises.spool, arguments["from"].text(), false);
  if (!from) return from.error();
  const auto to = known_target(premises.spool, arguments["to"].text(), true);
  if (!to) return to.error();
  if (*from == *to) return invalid("the old and new targets must differ");
  const auto count = premises.spool.retarget(*from, *to);
  if (!count) return count.error();
  if (premises.reports != nullptr && !premises.reports->share_hub(arguments["from"].text(), arguments["to"].text()))
    HOLDFAST_TRY(premises.reports->note_withheld(arguments["from"].text(), *count));
  return Json(Json::Fields{{"changed", *count}});
}

// `drop all --reason conflict` looks like a filter, but would delete every record.
Result<void> check_note_is_no_filter(std::string_view note, const RecordFilter& filter) {
  if (filter.reason || filter.names_one()) return {};
  if (note.starts_with("reason=")) note.remove_prefix(note.find('=') + 1);
  const std::string code = in_lower_case(note);
  if (reason_from_text(code).value_or(Reason::none) == Reason::none) return {};
  return invalid(
      "nothing was deleted: --reason is a note for the log, not a filter. To select by reason, use the filter reason=" +
      code + "; otherwise reword the note");
}

// A dry run returns `through`. With that argument, records that were accepted after the dry run are not deleted.
Result<Json> delete_records(const Premises& premises, const Json& arguments, SpoolArea place) {
  Spool& spool = premises.spool;
  auto filter = parse_filter(arguments["filter"], spool, place);
  if (!filter) return filter.error();
  if (place == SpoolArea::quarantine) HOLDFAST_TRY(check_note_is_no_filter(arguments["reason"].text(), *filter));
  if (!arguments["dry_run"].is_null() && !arguments["dry_run"].is_flag())
    return invalid("dry_run must be true or false");
  const bool dry_run = arguments["dry_run"].flag();
  const Sequence through = through_of(arguments, spool);
  filter->through = through;
  if (!arguments["at_most"].is_null()) filter->at_most = arguments["at_most"].count();
  HOLDFAST_TRY(check_id_is_unique(*filter, spool, place));
  CommandProgress progress(arguments);
  std::uint64_t kept = 0;
  const auto count = place == SpoolArea::custody ? spool.discard(*filter, dry_run, progress.callback(), &kept)
                                             : spool.drop_quarantined(*filter, dry_run, progress.callback());
  if (!count) return count.error();
  HOLDFAST_TRY(check_found(*filter, *count, place));
  if (premises.reports != nullptr && filter->target && !dry_run)
    HOLDFAST_TRY(premises.reports->note_withheld(spool.target_name(*filter->target), kept));
  Json answer = Json::Fields{{"changed", *count}, {"dry_run", dry_run}};
  if (place == SpoolArea::custody) answer.set("kept", kept);
  if (dry_run) answer.set("through", through);
  return answer;
}

Result<Json> spool_discard(const Premises& premises, const Json& arguments) {
  HOLDFAST_TRY(check_reason(arguments));
  return delete_records(premises, arguments, SpoolArea::custody);
}

std::optional<Identity> identity_now(const Premises& premises, const Envelope& envelope) {
  const IdentityRule* rule = identity_rule_for(premises, envelope);
  if (rule == nullptr) return std::nullopt;
  std::optional<Envelope> under_id;
  if (const SourceConfig* source = find_source_of(premises.sources, envelope);
      source != nullptr && !source->id.empty() && source->id != envelope.source)
    under_id.emplace(envelope).source = source->id;
  auto identified = public_identity(*rule, premises.spool.site(), under_id ? *under_id : envelope);
  Identity* identity = std::get_if<Identity>(&identified);
  return identity == nullptr ? std::nullopt : std::optional(std::move(*identity));
}

const char* requeue_failure_text(RequeueFailure cause) {
  switch (cause) {
    case RequeueFailure::no_route:
      return "no_route";
    case RequeueFailure::unreadable:
      return "unreadable";
    case RequeueFailure::duplicate_identity:
      return "duplicate_identity";
    case RequeueFailure::too_large:
      return "too_large";
    case RequeueFailure::not_writable:
      return "not_writable";
    case RequeueFailure::bad_row:
      return "bad_row";
  }
  return "unknown";
}

Result<Json> quarantine_requeue(const Premises& premises, const Json& arguments) {
  const auto filter = parse_filter(arguments["filter"], premises.spool, SpoolArea::quarantine);
  if (!filter) return filter.error();
  const auto done = requeue_records(premises, *filter, CommandProgress(arguments).callback());
  if (!done) return done.error();
  HOLDFAST_TRY(check_found(*filter, done->changed + done->stayed, SpoolArea::quarantine));
  Json causes{Json::Fields()};
  for (const auto& [cause, records] : done->stayed_by_cause) causes.set(requeue_failure_text(cause), records);
  return Json(Json::Fields{{"changed", done->changed}, {"stayed", done->stayed}, {"stayed_by_cause", causes}});
}

Result<Json> quarantine_drop(const Premises& premises, const Json& arguments) {
  if (!arguments["reason"].is_null()) HOLDFAST_TRY(check_reason(arguments));
  return delete_records(premises, arguments, SpoolArea::quarantine);
}

template <TargetOrder order>
Result<Json> target_order(const Premises& premises, const Json& arguments) {
  HOLDFAST_TRY(premises.order(arguments["target"].text(), order));
  return Json(Json::Fields{{"target", arguments["target"].text()}});
}

Result<Json> target_kick(const Premises& premises, const Json& arguments) {
  constexpr std::uint64_t kLongestTimeLeft = std::uint64_t{1} << 40;  // milliseconds
  if (const std::uint64_t left = arguments["finish_within_ms"].count(); left > 0 && premises.finish_within)
    premises.finish_within(arguments["target"].text(), std::chrono::milliseconds(std::min(left, kLongestTimeLeft)));
  if (arguments["keep_record_waits"].flag()) return target_order<TargetOrder::hurry>(premises, arguments);
  if (arguments["report"].flag()) HOLDFAST_TRY(target_order<TargetOrder::report>(premises, arguments));
  if (premises.rejections != nullptr && !arguments["keep_retry_share"].flag())
    premises.rejections->renew_retry_share(arguments["target"].text());
  return target_order<TargetOrder::kick>(premises, arguments);
}

namespace rows {

using enum CommandEffect;
using enum SpoolArea;
using Form = AnswerForm;

constexpr CommandArgument kFilter{"filter", "filter", kFilterType};
constexpr CommandArgument kId{"id", "id", "TEXT", "Record id, or a unique prefix of at least 4 digits"};
constexpr CommandArgument kTarget{"name", "target", kTargetType, "Target name"};
constexpr CommandArgument kUplink{"name", "uplink", kUplinkType, "Uplink name"};

// In the order of the help.
constexpr Command kCommands[]{
    {.name = "status", .effect = reads, .run = status, .form = Form::status, .needs_spool = false,
     .help = "Show alerts, sources, backlog, targets and disk usage",
     .examples = "  holdfast status\n  holdfast status --watch\n  holdfast status --json | jq .backlog"},
    {.name = "audit", .effect = reads, .run = audit, .form = Form::audit, .progress = "Auditing",
     .help = "Verify that every accepted record is accounted for", .examples = "  holdfast audit && echo balanced"},
    {.name = "alert clear", .effect = changes, .run = clear_loss_alerts, .form = Form::cleared,
     .group = "Clear the alerts about lost data", .help = "End the loss alerts until the next loss",
     .examples = "  holdfast alert clear\n  holdfast alert clear --code records_evicted\n"
                 "  holdfast alert clear --site truck-07 -c gateway.toml",
     .arguments = {{"--code", "code", "CODE", "Only the alerts with this code"},
                   {"--site", "site", "SITE", "At a gateway: only the losses of this site"}}},

    {.name = "spool list", .effect = reads, .run = query_in<list_records, custody>, .form = Form::records,
     .area = custody, .group = "Inspect, export, retarget or delete queued records", .help = "List queued records",
     .examples = "  holdfast spool list --limit 20\n  holdfast spool list target=hub 'subject=pump.>' --after 4711\n"
                 "  holdfast spool list --kept subject=pump.7"},
    {.name = "spool search", .effect = decrypts, .run = query_in<search_records, custody>, .area = custody,
     .progress = "Searching"},
    {.name = "spool show", .effect = decrypts, .run = query_in<show_record, custody>, .form = Form::record,
     .area = custody, .help = "Decrypt and print a record (root or service user)",
     .examples = "  holdfast spool show 1f2e3d4c\n  holdfast spool show 1f2e3d4c --raw > payload.bin",
     .arguments = {kId}},
    {.name = "spool export", .effect = decrypts, .run = query_in<export_records, custody>, .form = Form::exported,
     .area = custody, .progress = "Exporting", .help = "Write decrypted records as NDJSON (root or service user)",
     .examples = "  holdfast spool export -o records.ndjson\n  holdfast spool export 'subject=pump.>' | jq .subject"},
    {.name = "spool verify", .effect = decrypts, .run = verify_records, .form = Form::verified, .area = custody,
     .progress = "Verifying", .help = "Decrypt every record and report each failure",
     .examples = "  holdfast spool verify"},
    {.name = "spool retarget", .effect = changes, .run = spool_retarget, .form = Form::changed, .area = custody,
     .done = "retargeted", .help = "Move queued records from one target to another",
     .examples = "  holdfast spool retarget old-hub hub",
     .arguments = {{"old", "from", kTargetType, "Target that the records are queued for"},
                   {"new", "to", kTargetType, "Configured target that should receive them"}}},
    {.name = "spool discard", .effect = deletes, .run = spool_discard, .form = Form::changed, .area = custody,
     .progress = "Deleting", .done = "discarded", .help = "Delete records permanently (counted and logged)",
     .examples = "  holdfast spool discard target=hub 'subject=debug.>' --reason \"noise\" --dry-run\n"
                 "  holdfast spool discard all --reason \"device retired\"\n\n"
                 "With target=NAME, records that other targets still need stay queued for those.",
     .arguments = {kFilter}},

    {.name = "quarantine list", .effect = reads, .run = query_in<list_records, quarantine>, .form = Form::records,
     .area = quarantine, .group = "Inspect, export, requeue or delete quarantined records",
     .help = "List quarantined records with their reasons",
     .examples = "  holdfast quarantine list\n  holdfast quarantine list reason=no_route"},
    {.name = "quarantine search", .effect = decrypts, .run = query_in<search_records, quarantine>, .area = quarantine,
     .progress = "Searching"},
    {.name = "quarantine show", .effect = decrypts, .run = query_in<show_record, quarantine>, .form = Form::record,
     .area = quarantine, .help = "Decrypt and print a record (root or service user)",
     .examples = "  holdfast quarantine show 1f2e3d4c\n  holdfast quarantine show 1f2e3d4c --raw > payload.bin",
     .arguments = {kId}},
    {.name = "quarantine export", .effect = decrypts, .run = query_in<export_records, quarantine>,
     .form = Form::exported, .area = quarantine, .progress = "Exporting",
     .help = "Write decrypted records as NDJSON (root or service user)",
     .examples = "  holdfast quarantine export -o records.ndjson\n"
                 "  holdfast quarantine export reason=not_json | jq .subject"},
    {.name = "quarantine requeue", .effect = changes, .run = quarantine_requeue, .form = Form::changed,
     .area = quarantine, .progress = "Requeuing", .done = "requeued",
     .help = "Queue records again, using the current routes",
     .examples = "  holdfast quarantine requeue 1f2e3d4c\n  holdfast quarantine requeue reason=no_route",
     .arguments = {kFilter}},
    {.name = "quarantine drop", .effect = deletes, .run = quarantine_drop, .form = Form::changed, .area = quarantine,
     .progress = "Deleting", .done = "dropped", .help = "Delete records permanently (counted and logged)",
     .examples = "  holdfast quarantine drop id=1f2e3d4c\n"
                 "  holdfast quarantine drop reason=duplicate --reason \"seen\" --dry-run",
     .arguments = {kFilter}},

    {.name = "target list", .effect = reads, .form = Form::targets, .needs_spool = false,
     .group = "List, hold, resume or kick targets; print a schema",
     .help = "List the targets with their state and backlog", .examples = "  holdfast target list"},
    {.name = "target hold", .effect = changes, .run = target_order<TargetOrder::hold>, .form = Form::target,
     .needs_service = true, .done = "paused", .help = "Pause delivery until `target resume` or a restart",
     .examples = "  holdfast target hold hub", .arguments = {kTarget}},
    {.name = "target resume", .effect = changes, .run = target_order<TargetOrder::resume>, .form = Form::target,
     .needs_service = true, .done = "resumed", .help = "Resume delivery", .examples = "  holdfast target resume hub",
     .arguments = {kTarget}},
    {.name = "target kick", .effect = changes, .run = target_kick, .form = Form::target, .needs_service = true,
     .done = "will be retried now", .help = "Retry now, skipping the backoff",
     .examples = "  holdfast target kick hub", .arguments = {kTarget}},

    {.name = "uplink list", .effect = reads, .run = list_uplinks, .form = Form::uplinks,
     .group = "List, open or close uplinks; correct their spending",
     .help = "Show each uplink's state, budget and backlog", .examples = "  holdfast uplink list"},
    {.name = "uplink open", .effect = changes, .run = open_uplink, .form = Form::opened_uplink,
     .help = "Open an uplink now, whatever its hours",
     .examples = "  holdfast uplink open satellite --for 20m\n  holdfast uplink open satellite --bytes 50MB\n\n"
                 "The rate always applies. The budget applies unless --bytes is given.",
     .arguments = {kUplink,
                   {"--for", "for", "TIME", "How long (default: 1h, or 24h with --bytes)"},
                   {"--bytes", "bytes", "SIZE", "How much it may carry, even beyond its budget"}}},
    {.name = "uplink close", .effect = changes, .run = close_uplink, .form = Form::uplink,
     .help = "Close an uplink until `uplink open`", .examples = "  holdfast uplink close satellite",
     .arguments = {kUplink}},
    {.name = "uplink set-spent", .effect = changes, .run = set_uplink_spent, .form = Form::uplink,
     .help = "Set how much of the budget has been spent", .examples = "  holdfast uplink set-spent satellite 240MB",
     .arguments = {kUplink, {"amount", "spent", "SIZE", "Spent in this period, as the provider counts it"}}},

    {.name = "reload", .effect = changes, .form = Form::reloaded, .needs_service = true, .needs_spool = false},
    {.name = "source catch-up", .effect = changes, .run = begin_catch_up, .needs_service = true},
    {"backlog", reads, backlog_of_targets, Form::backlog},
    {"progress", reads, progress_of_command},
};

}  // namespace rows
}  // namespace

std::span<const Command> command_table() {
  static const std::vector<Command> table = [] {
    std::vector<Command> all(std::begin(rows::kCommands), std::end(rows::kCommands));
    for (const FeatureType& type : feature_types()) {
      if (type.commands != nullptr) std::ranges::copy(type.commands(), std::back_inserter(all));
    }
    return all;
  }();
  return table;
}

const Command& find_command(std::string_view name) {
  static constexpr Command kNone{};
  const std::span<const Command> table = command_table();
  const auto found = std::ranges::find(table, name, &Command::name);
  return found == table.end() ? kNone : *found;
}

std::string about(const Json& arguments) {
  std::string text;
  const auto add = [&](const std::string& word) { text += (text.empty() ? "" : " ") + word; };
  for (const char* name : {"id", "from", "to", "target", "uplink", "for", "bytes", "spent", "code", "since", "until"}) {
    const std::string value = quantity_argument(arguments[name]);
    if (!value.empty()) add(std::string(name) + "=" + value);
  }
  for (const Json& word : arguments["filter"].list()) {
    const std::string condition = as_condition(word.text());
    const std::string name = condition.substr(0, condition.find('='));
    if (name == "subject") {
      add("subject=(a pattern)");
    } else if (name == "all" || name == "id" || name == "target" || name == "sequence" || name == "reason" ||
               name == "site") {
      add(condition);
    }
  }
  return text;
}

std::optional<Right> right_of(std::string_view command) {
  const Command& row = find_command(command);
  if (row.name.empty()) return std::nullopt;
  return row.effect == CommandEffect::reads ? Right::read : Right::change;
}

bool may(Right right, unsigned uid, unsigned own) {
  return right == Right::read || uid == 0 || uid == own;
}

Result<Requeued> requeue_records(const Premises& premises, const RecordFilter& filter, const OnProgress& progress,
                                 const Spool::AdmitRequeue& admit) {
  bool met_provenance_header = false;
  const auto reroute = [&](const Envelope& envelope) -> std::optional<NewWay> {
    const auto routed = premises.router.route(envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    if (way == nullptr) return std::nullopt;
    met_provenance_header = met_provenance_header || find_header(envelope, "Holdfast-Provenance");
    const SourceConfig* source = find_source_of(premises.sources, envelope);
    // A message from the hub keeps its key. Without its source, it must not take the routes of others (M7).
    if (source == nullptr && !envelope.provenance && find_header(envelope, kExpiresHeader)) return std::nullopt;
    const bool is_from_hub = source != nullptr && source->is_from_hub() && !envelope.provenance;
    if (is_from_hub && filter.only_retriable) return std::nullopt;  // no automatic requeue revives a command (M10)
    if (is_from_hub) return NewWay(way->route, std::nullopt);
    return NewWay(way->route, identity_now(premises, envelope));
  };
  // Nothing is written unless a record moves.
  bool has_begun = false;
  std::uint64_t left_for_refill = 0, left_for_replay = 0;
  std::map<TargetNumber, SentRecords*> sent_to;
  for (const auto& sent : premises.sent) {
    if (const auto number = premises.spool.target_number(sent->target())) sent_to[*number] = sent.get();
  }
  const auto admit_and_begin = [&](const QuarantinedRecord& record, std::span<const TargetNumber> targets) {
    if (premises.refills != nullptr && premises.refills->has_yet_to_read(record, targets)) {
      ++left_for_refill;
      return false;
    }
    if (record.reason == Reason::no_provenance && met_provenance_header) {
      ++left_for_replay;
      return false;
    }
    if (admit && !admit(record, targets)) return false;
    if (!has_begun) std::ranges::for_each(premises.sent, &SentRecords::begin_requeue);
    has_begun = true;
    if (record.reason == Reason::conflict && sent_to.contains(record.target))  // D16
      sent_to[record.target]->note_next_unsent();
    return true;
  };
  Result<Requeued> done = premises.spool.requeue(filter, reroute, progress, admit_and_begin);
  if (done && left_for_refill > 0 && !filter.only_retriable)
    done = Error{ErrorKind::unavailable, "requeued " + std::to_string(done->changed) + ", but left " +
                                             std::to_string(left_for_refill) +
                                             " that a refill has yet to read; try again when it has ended"};
  if (done && left_for_replay > 0 && !filter.only_retriable)
    done = Error{ErrorKind::invalid,
                 "requeued " + std::to_string(done->changed) + ", but left " + std::to_string(left_for_replay) +
                     " with the reason no_provenance, which would lose their devices' sites and times; save them with "
                     "`holdfast quarantine export`, and send that file with `holdfast replay`"};
  if (!has_begun) return done;
  for (const auto& sent : premises.sent) sent->end_requeue();
  return done;
}

Result<Json> run_command(const Premises& premises, std::string_view command, const Json& arguments) {
  const Command& row = find_command(command);
  return row.run == nullptr ? unknown_command() : row.run(premises, arguments);
}

const IdentityRule* identity_rule_for(const Premises& premises, const Envelope& envelope) {
  const auto routed = premises.router.route(envelope);
  if (const Routed* way = std::get_if<Routed>(&routed); way != nullptr && way->identity != nullptr)
    return way->identity;
  const SourceConfig* source = find_source_of(premises.sources, envelope);
  return source == nullptr ? nullptr : &source->identity;
}

}  // namespace holdfast
