#include "appliance/control/commands.h"

#include <algorithm>
#include <array>

#include "appliance/control/command_progress.h"
#include "appliance/control/control_wire.h"
#include "appliance/control/record_queries.h"
#include "appliance/control/rejections.h"
#include "appliance/control/uplink_commands.h"
#include "appliance/status/status_answer.h"
#include "forwarder/delivery/sent_records.h"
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

Result<Json> status(const Premises& premises, const Json&) {
  return status_answer(premises.status());
}

Result<Json> begin_catch_up(const Premises& premises, const Json&) {
  for (std::size_t index = 0; index < premises.sources.size() && premises.begin_catch_up; ++index) {
    if (!premises.sources[index].factory->listen_address()) premises.begin_catch_up(index);
  }
  return Json(Json::Fields());
}

Json catch_up_of_sources(const Premises& premises) {
  constexpr std::array kStates{"done", "connecting", "reading", "not_ready", "spool_full", "blocked", "unreachable"};
  Json::List sources;
  for (std::size_t index = 0; index < premises.sources.size() && premises.catch_up; ++index) {
    if (premises.sources[index].factory->listen_address()) continue;
    const std::optional<CatchUp> answer = premises.catch_up(index);
    sources.emplace_back(
        Json::Fields{{"name", premises.sources[index].name},
                     {"state", answer ? kStates.at(static_cast<std::size_t>(answer->state)) : "not_asked"},
                     {"text", answer ? answer->text : ""}});
    if (answer && answer->state == CatchUp::State::not_ready)
      sources.back().set("ready_in_s",
                         std::chrono::duration<double>(answer->ready_at - system_clock().monotonic()).count());
  }
  return sources;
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

// For `holdfast sync`. The sources are read first, so that what they have committed is below `next_sequence`. The
// status is read last, so that it counts every record that has left.
Result<Json> backlog_of_targets(const Premises& premises, const Json& arguments) {
  if (arguments["write_settled"].flag()) HOLDFAST_TRY(premises.spool.update_index(Spool::FileScan::after_rebuild));
  Json sources = catch_up_of_sources(premises);
  const Sequence next = premises.spool.next_sequence();
  Json oldest{Json::Fields()};
  for (const TargetStatus& target : premises.spool.status().targets) {
    const auto sequence = premises.spool.oldest_due(target.number);
    if (!sequence) return sequence.error();
    if (*sequence) oldest.set(target.name, **sequence);
  }
  const ApplianceStatus status = premises.status();
  Json dropped{Json::Fields()};
  for (const TargetStatus& target : status.spool.targets) dropped.set(target.name, target.dropped);
  return Json(Json::Fields{{"next_sequence", next},
                           {"oldest_sequences", std::move(oldest)},
                           {"dropped_in_this_run", std::move(dropped)},
                           {"faults", faults_of_targets(status)},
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

template <auto query, Place place>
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
Result<Json> delete_records(Spool& spool, const Json& arguments, Place place) {
  auto filter = parse_filter(arguments["filter"], spool, place);
  if (!filter) return filter.error();
  if (place == Place::quarantine) HOLDFAST_TRY(check_note_is_no_filter(arguments["reason"].text(), *filter));
  if (!arguments["dry_run"].is_null() && !arguments["dry_run"].is_flag())
    return invalid("dry_run must be true or false");
  const bool dry_run = arguments["dry_run"].flag();
  const Sequence through = through_of(arguments, spool);
  filter->through = through;
  if (!arguments["at_most"].is_null()) filter->at_most = arguments["at_most"].count();
  HOLDFAST_TRY(check_id_is_unique(*filter, spool, place));
  CommandProgress progress(arguments);
  std::uint64_t kept = 0;
  const auto count = place == Place::custody ? spool.discard(*filter, dry_run, progress.callback(), &kept)
                                             : spool.drop_quarantined(*filter, dry_run, progress.callback());
  if (!count) return count.error();
  HOLDFAST_TRY(check_found(*filter, *count, place));
  Json answer = Json::Fields{{"changed", *count}, {"dry_run", dry_run}};
  if (place == Place::custody) answer.set("kept", kept);
  if (dry_run) answer.set("through", through);
  return answer;
}

Result<Json> spool_discard(const Premises& premises, const Json& arguments) {
  HOLDFAST_TRY(check_reason(arguments));
  return delete_records(premises.spool, arguments, Place::custody);
}

std::optional<Identity> identity_now(const Premises& premises, const Envelope& envelope) {
  const IdentityRule* rule = identity_rule_for(premises, envelope);
  if (rule == nullptr) return std::nullopt;
  auto identified = identify(*rule, premises.spool.site(), envelope);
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
  }
  return "unknown";
}

Result<Json> quarantine_requeue(const Premises& premises, const Json& arguments) {
  const auto filter = parse_filter(arguments["filter"], premises.spool, Place::quarantine);
  if (!filter) return filter.error();
  const auto reroute = [&](const Envelope& envelope) -> std::optional<NewWay> {
    const auto routed = premises.router.route(envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    if (way == nullptr) return std::nullopt;
    return NewWay(way->route, identity_now(premises, envelope));
  };
  for (const auto& sent : premises.sent) sent->begin_requeue();
  const auto done = premises.spool.requeue(*filter, reroute, CommandProgress(arguments).callback());
  for (const auto& sent : premises.sent) sent->end_requeue();
  if (!done) return done.error();
  HOLDFAST_TRY(check_found(*filter, done->changed + done->stayed, Place::quarantine));
  Json causes{Json::Fields()};
  for (const auto& [cause, records] : done->stayed_by_cause) causes.set(requeue_failure_text(cause), records);
  return Json(Json::Fields{{"changed", done->changed}, {"stayed", done->stayed}, {"stayed_by_cause", causes}});
}

Result<Json> quarantine_drop(const Premises& premises, const Json& arguments) {
  if (!arguments["reason"].is_null()) HOLDFAST_TRY(check_reason(arguments));
  return delete_records(premises.spool, arguments, Place::quarantine);
}

template <TargetOrder order>
Result<Json> target_order(const Premises& premises, const Json& arguments) {
  HOLDFAST_TRY(premises.order(arguments["target"].text(), order));
  return Json(Json::Fields{{"target", arguments["target"].text()}});
}

Result<Json> target_kick(const Premises& premises, const Json& arguments) {
  if (arguments["keep_record_waits"].flag()) return target_order<TargetOrder::hurry>(premises, arguments);
  if (premises.rejections != nullptr && !arguments["keep_retry_share"].flag())
    premises.rejections->renew_retry_share(arguments["target"].text());
  return target_order<TargetOrder::kick>(premises, arguments);
}

struct Command {
  std::string_view name;
  Right right;
  Result<Json> (*run)(const Premises&, const Json&);  // null: Premises::carry
};

constexpr std::array kCommands{
    Command{"status", Right::read, status},
    Command{"backlog", Right::read, backlog_of_targets},
    Command{"audit", Right::read, audit},
    Command{"progress", Right::read, progress_of_command},
    Command{"spool list", Right::read, query_in<list_records, Place::custody>},
    Command{"spool search", Right::change, query_in<search_records, Place::custody>},
    Command{"spool show", Right::change, query_in<show_record, Place::custody>},
    Command{"spool export", Right::change, query_in<export_records, Place::custody>},
    Command{"spool verify", Right::change, verify_records},
    Command{"spool retarget", Right::change, spool_retarget},
    Command{"spool discard", Right::change, spool_discard},
    Command{"quarantine list", Right::read, query_in<list_records, Place::quarantine>},
    Command{"quarantine search", Right::change, query_in<search_records, Place::quarantine>},
    Command{"quarantine show", Right::change, query_in<show_record, Place::quarantine>},
    Command{"quarantine export", Right::change, query_in<export_records, Place::quarantine>},
    Command{"quarantine requeue", Right::change, quarantine_requeue},
    Command{"quarantine drop", Right::change, quarantine_drop},
    Command{"target hold", Right::change, target_order<TargetOrder::hold>},
    Command{"target resume", Right::change, target_order<TargetOrder::resume>},
    Command{"target kick", Right::change, target_kick},
    Command{"source catch-up", Right::change, begin_catch_up},
    Command{"uplink list", Right::read, list_uplinks},
    Command{"uplink open", Right::change, open_uplink},
    Command{"uplink close", Right::change, close_uplink},
    Command{"uplink set-spent", Right::change, set_uplink_spent},
    Command{"carry list", Right::read, nullptr},
    Command{"carry begin", Right::change, nullptr},
    Command{"carry lookup", Right::change, nullptr},
    Command{"carry receipt", Right::change, nullptr},
    Command{"carry bundle", Right::change, nullptr},
    Command{"carry parts", Right::change, nullptr},
    Command{"carry report", Right::change, nullptr},
    Command{"carry confirm", Right::change, nullptr},
};

const Command* find_command(std::string_view name) {
  const auto found = std::ranges::find(kCommands, name, &Command::name);
  return found == kCommands.end() ? nullptr : &*found;
}

}  // namespace

std::string about(const Json& arguments) {
  std::string text;
  const auto add = [&](const std::string& word) { text += (text.empty() ? "" : " ") + word; };
  for (const char* name : {"id", "from", "to", "target", "uplink", "for", "bytes", "spent"}) {
    const std::string value = quantity_argument(arguments[name]);
    if (!value.empty()) add(std::string(name) + "=" + value);
  }
  for (const Json& word : arguments["filter"].list()) {
    const std::string condition = as_condition(word.text());
    const std::string name = condition.substr(0, condition.find('='));
    if (name == "subject") {
      add("subject=(a pattern)");
    } else if (name == "all" || name == "id" || name == "target" || name == "sequence" || name == "reason") {
      add(condition);
    }
  }
  return text;
}

std::optional<Right> right_of(std::string_view command) {
  const Command* found = find_command(command);
  if (found == nullptr) return std::nullopt;
  return found->right;
}

bool may(Right right, unsigned uid, unsigned own) {
  return right == Right::read || uid == 0 || uid == own;
}

Result<Json> run_command(const Premises& premises, std::string_view command, const Json& arguments) {
  const Command* found = find_command(command);
  if (found == nullptr) return unknown_command();
  if (found->run != nullptr) return found->run(premises, arguments);
  if (!premises.carry) return invalid("no target has type = \"gateway\", so nothing can be carried; see docs/carry.md");
  return premises.carry(premises, command, arguments);
}

const IdentityRule* identity_rule_for(const Premises& premises, const Envelope& envelope) {
  const auto routed = premises.router.route(envelope);
  if (const Routed* way = std::get_if<Routed>(&routed); way != nullptr && way->identity != nullptr)
    return way->identity;
  const auto source = std::ranges::find(premises.sources, envelope.source, &SourceConfig::name);
  return source == premises.sources.end() ? nullptr : &source->identity;
}

}  // namespace holdfast
