#include "appliance/control/commands.h"

#include <algorithm>
#include <array>
#include <limits>
#include <set>

#include "appliance/status/status_answer.h"
#include "crypto/text.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kUsuallyListed = 100;
constexpr std::size_t kMinIdDigits = 4;
constexpr std::size_t kMaxReason = 200;

Error invalid(std::string text) {
  return {ErrorKind::invalid, std::move(text)};
}

TargetNames names_of(const Spool& spool) {
  return [&spool](TargetNumber target) { return spool.target_name(target); };
}

// The number of a name that is known; a command never makes a new one.
Result<TargetNumber> known_target(const Spool& spool, const std::string& name, bool configured) {
  for (const TargetStatus& target : spool.status().targets) {
    if (target.name != name) continue;
    if (configured && !target.active) return invalid("target " + name + " is not in the configuration");
    return target.number;
  }
  return Error{ErrorKind::not_found, "target " + name + " not found; `holdfast status` lists the targets"};
}

Result<std::string> parse_id(std::string id) {
  const bool hex = id.find_first_not_of("0123456789abcdef") == std::string::npos;
  if (!hex || id.size() < kMinIdDigits || id.size() > 64)
    return invalid("invalid record id: expected 4 to 64 lowercase hexadecimal digits, as shown by `spool list`");
  return id;
}

std::size_t limit_of(const Json& arguments) {
  const std::uint64_t asked = arguments["limit"].count();
  return asked == 0 ? kUsuallyListed : static_cast<std::size_t>(std::min<std::uint64_t>(asked, kMaxPage));
}

// No sequence is above what a database can hold.
Sequence after_of(const Json& arguments) {
  return std::min<Sequence>(arguments["after"].count(), std::numeric_limits<std::int64_t>::max());
}

// Lists tell where to go on: `next` is given back as `after`; 0 at the end.
template <auto read, auto show>
Result<Json> page(const Premises& premises, const Json& arguments) {
  const std::size_t limit = limit_of(arguments);
  const auto records = (premises.spool.*read)(after_of(arguments), limit);
  if (!records) return records.error();
  const TargetNames names = names_of(premises.spool);
  Json json;
  json.set("records", json_list(*records, [&](const auto& record) { return show(record, names); }));
  json.set("next", records->size() < limit ? Sequence{0} : records->back().sequence);
  return json;
}

// Goes to the log.
Result<void> check_reason(const Json& arguments) {
  const std::string& reason = arguments["reason"].text();
  if (!reason.empty() && reason.size() <= kMaxReason) return {};
  return invalid("the reason must be 1 to 200 bytes long");
}

// Who names one record means one that is there.
Result<void> check_found(const RecordFilter& filter, std::uint64_t count, const char* where) {
  if (count > 0 || !filter.names_one()) return {};
  return Error{ErrorKind::not_found, std::string("no ") + where + " record matches the filter"};
}

Result<Json> status(const Premises& premises, const Json&) {
  return status_answer(premises.status());
}

Result<Json> audit(const Premises& premises, const Json&) {
  const auto report = premises.spool.audit();
  if (!report) return report.error();
  return audit_answer(*report);
}

template <auto read>
Result<Json> show_record(const Premises& premises, const Json& arguments) {
  const auto id = parse_id(arguments["id"].text());
  if (!id) return id.error();
  const auto record = (premises.spool.*read)(*id);
  if (!record) return record.error();
  return opened_answer(*record, names_of(premises.spool));
}

Result<Json> spool_verify(const Premises& premises, const Json& arguments) {
  Json bad{Json::List()};
  const auto note = [&bad, names = names_of(premises.spool)](const RecordSummary& record, Reason reason) {
    Json one = summary_answer(record, names);
    one.set("reason", reason_text(reason));
    bad.add(std::move(one));
  };
  const auto next = premises.spool.verify(after_of(arguments), limit_of(arguments), note);
  if (!next) return next.error();
  return Json(Json::Fields{{"bad", std::move(bad)}, {"next", *next}});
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

Result<Json> delete_records(Spool& spool, const Json& arguments, Place place) {
  const auto filter = parse_filter(arguments["filter"], spool, place);
  if (!filter) return filter.error();
  if (!arguments["dry_run"].is_null() && !arguments["dry_run"].is_flag())
    return invalid("dry_run must be true or false");
  const bool dry_run = arguments["dry_run"].flag();
  const auto count =
      place == Place::custody ? spool.discard(*filter, dry_run) : spool.drop_quarantined(*filter, dry_run);
  if (!count) return count.error();
  HOLDFAST_TRY(check_found(*filter, *count, place == Place::custody ? "queued" : "quarantined"));
  return Json(Json::Fields{{"changed", *count}, {"dry_run", dry_run}});
}

Result<Json> spool_discard(const Premises& premises, const Json& arguments) {
  HOLDFAST_TRY(check_reason(arguments));
  return delete_records(premises.spool, arguments, Place::custody);
}

// By the rules as they are now: the route's own, or the source's, if it is still there.
std::optional<Identity> identity_now(const Premises& premises, const Routed& way, const Envelope& envelope) {
  const auto source = std::ranges::find(premises.sources, envelope.source, &SourceConfig::name);
  const IdentityRule* rule = way.identity;
  if (rule == nullptr && source != premises.sources.end()) rule = &source->identity;
  if (rule == nullptr) return std::nullopt;
  auto identified = identify(*rule, premises.spool.site(), envelope);
  Identity* identity = std::get_if<Identity>(&identified);
  return identity == nullptr ? std::nullopt : std::optional(std::move(*identity));
}

Result<Json> quarantine_requeue(const Premises& premises, const Json& arguments) {
  const auto filter = parse_filter(arguments["filter"], premises.spool, Place::quarantine);
  if (!filter) return filter.error();
  const auto done = premises.spool.requeue(*filter, [&](const Envelope& envelope) -> std::optional<NewWay> {
    const auto routed = premises.router.route(envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    if (way == nullptr) return std::nullopt;
    return NewWay(way->route, identity_now(premises, *way, envelope));
  });
  if (!done) return done.error();
  HOLDFAST_TRY(check_found(*filter, done->changed + done->stayed, "quarantined"));
  return Json(Json::Fields{{"changed", done->changed}, {"stayed", done->stayed}});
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

struct Command {
  std::string_view name;
  Right right;
  Result<Json> (*run)(const Premises&, const Json&);
};

constexpr std::array kCommands{
    Command{"status", Right::read, status},
    Command{"audit", Right::read, audit},
    Command{"spool list", Right::read, page<&Spool::list, summary_answer>},
    Command{"spool show", Right::change, show_record<&Spool::show>},
    Command{"spool verify", Right::change, spool_verify},
    Command{"spool retarget", Right::change, spool_retarget},
    Command{"spool discard", Right::change, spool_discard},
    Command{"quarantine list", Right::read, page<&Spool::list_quarantine, quarantined_answer>},
    Command{"quarantine show", Right::change, show_record<&Spool::show_quarantined>},
    Command{"quarantine requeue", Right::change, quarantine_requeue},
    Command{"quarantine drop", Right::change, quarantine_drop},
    Command{"target hold", Right::change, target_order<TargetOrder::hold>},
    Command{"target resume", Right::change, target_order<TargetOrder::resume>},
    Command{"target kick", Right::change, target_order<TargetOrder::kick>},
};

const Command* find_command(std::string_view name) {
  const auto found = std::ranges::find(kCommands, name, &Command::name);
  return found == kCommands.end() ? nullptr : &*found;
}

// One word of a filter into its place.
Result<void> add_condition(RecordFilter& filter, const std::string& word, const Spool& spool, Place place) {
  if (word == "all") {
    filter.everything = true;
    return {};
  }
  const std::size_t sign = word.find('=');
  const std::string name = word.substr(0, sign);
  const std::string value = sign == std::string::npos ? "" : word.substr(sign + 1);
  if (name == "target") {
    const auto target = known_target(spool, value, false);
    if (!target) return target.error();
    filter.target = *target;
  } else if (name == "id") {
    const auto id = parse_id(value);
    if (!id) return id.error();
    filter.id_prefix = *id;
  } else if (name == "subject") {
    if (!valid_pattern(value)) return invalid("invalid filter: subject= must be a pattern such as telemetry.>");
    filter.subject = value;
  } else if (name == "sequence") {
    filter.sequence = parse_decimal<Sequence>(value);
    if (!filter.sequence) return invalid("invalid filter: sequence= must be a spool sequence number");
  } else if (name == "reason" && place == Place::quarantine) {
    filter.reason = reason_from_text(value);
    if (!filter.reason) return invalid("invalid filter: reason= must be a quarantine reason such as no_route");
  } else if (place == Place::quarantine) {
    return invalid("invalid filter: expected target=NAME, id=HEX, subject=PATTERN, sequence=N, reason=REASON, or all");
  } else {
    return invalid("invalid filter: expected target=NAME, id=HEX, subject=PATTERN, sequence=N, or all");
  }
  return {};
}

}  // namespace

std::string about(const Json& arguments) {
  std::string text;
  const auto add = [&](const std::string& word) { text += (text.empty() ? "" : " ") + word; };
  for (const char* name : {"id", "from", "to", "target"}) {
    const std::string& value = arguments[name].text();
    if (!value.empty()) add(std::string(name) + "=" + value);
  }
  for (const Json& word : arguments["filter"].list()) {
    const std::string name = word.text().substr(0, word.text().find('='));
    if (name == "subject") {
      add("subject=(a pattern)");
    } else if (name == "all" || name == "id" || name == "target" || name == "sequence" || name == "reason") {
      add(word.text());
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
  if (found == nullptr) return Error{ErrorKind::not_found, "unknown command"};
  return found->run(premises, arguments);
}

Result<RecordFilter> parse_filter(const Json& words, const Spool& spool, Place place) {
  RecordFilter filter;
  std::set<std::string> names;
  for (const Json& word : words.list()) {
    if (!names.insert(word.text().substr(0, word.text().find('='))).second)
      return invalid("invalid filter: each condition may appear only once");
  }
  for (const Json& word : words.list()) HOLDFAST_TRY(add_condition(filter, word.text(), spool, place));
  if (!filter.is_narrow() && !filter.everything) return invalid("missing filter; use \"all\" for every record");
  if (filter.is_narrow() && filter.everything)
    return invalid("invalid filter: \"all\" cannot be combined with other conditions");
  return filter;
}

}  // namespace holdfast
