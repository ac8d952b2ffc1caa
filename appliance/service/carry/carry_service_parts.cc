// The commands of CarryService for records that travel in parts, and the alerts about them.

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "appliance/service/carry/carry_report.h"
#include "appliance/service/carry/carry_service.h"
#include "appliance/service/carry/stick_times.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr const char* kRecordNotCarried = "record_not_carried";

Json offer_state(const char* state) {
  return Json::Fields{{"state", state}};
}

}  // namespace

Alert not_carried_alert(const CarriedParts::Stuck& first, std::uint64_t records) {
  const std::string problem = fmt::format("target {} has {} that sticks have not delivered, such as {}", first.target,
                                          counted(records, "large record"), first.id.short_hex());
  const Code unanswered{"", "the hub has not answered its parts within resend_after",
                        "bring back a stick that was unloaded"};
  const bool is_held = !first.hold.empty();
  const Code& code = is_held ? code_named(first.hold) : unanswered;
  const std::string cause =
      fmt::format("{}. The cause: {}{}", problem, code.cause, is_held ? " (" + first.hold + ')' : "");
  return {
      kRecordNotCarried, first.target, cause, code.remedy, Health::attention, is_held, "the records stay in the spool"};
}

Result<Json> CarryService::run_parts_step(const Json& arguments) {
  const std::string& step = arguments["step"].text();
  part_file_used_at_ = clock_.monotonic();
  if (step == "offer") return offer_record(arguments);
  const auto file = parse_short_digest(arguments["file"].text());
  if (!file) return Error{ErrorKind::invalid, "`file` must be 32 hexadecimal digits"};
  if (step == "withdraw") {
    HOLDFAST_TRY(parts_.lists().unmark(*file));
    return Json(Json::Fields());
  }
  if (step != "part" && step != "end")
    return Error{ErrorKind::invalid, "`step` must be offer, part, end, withdraw or ignored"};
  const Error interrupted{ErrorKind::unavailable, "another load or a reload interrupted this one; run it again"};
  if (!part_file_ || short_digest(part_file_->offer()) != *file) return interrupted;
  if (step == "part")
    return Json(Json::Fields{{"data", to_base64(part_file_->next_part(arguments["max_bytes"].count()))}});
  const std::unique_ptr<PartFile> ended = std::move(part_file_);
  const auto list = parts_.lists().read(*file);
  if (!list || !list->parts) return interrupted;
  ListedParts parts = *list->parts;
  parts.written = ended->written(static_cast<std::size_t>(arguments["parts"].count()));
  HOLDFAST_TRY(parts_.lists().update(*file, parts));
  const std::uint64_t bytes = total_size(parts.written);
  return Json(Json::Fields{{"bytes", bytes}, {"bytes_left", ended->total_bytes() - bytes}});
}

// With nothing to load and no file under way, the offer goes alone: it asks the hub to deliver from its cache.
Result<Json> CarryService::offer_record(const Json& arguments) {
  part_file_.reset();
  const auto found = find_gateway(arguments["target"].text());
  if (!found) return found.error();
  const Gateway& gateway = **found;
  const std::string& target = gateway.config.name;
  const auto channel = channel_to(gateway.config);
  if (!channel) return channel.error();
  const Sequence sequence = arguments["sequence"].count();
  if (arguments["priority"].count() >= kPriorities || sequence == 0)
    return Error{ErrorKind::invalid, "`priority` and `sequence` must come from a response to `carry bundle`"};
  const auto is_held = [&](const CarriedParts::Stuck& one) {
    return one.target == target && one.sequence == sequence && !one.hold.empty();
  };
  if (!arguments["even_if_held"].flag() && std::ranges::any_of(parts_.stuck(), is_held)) return offer_state("held");

  const Mark mark{sequence, static_cast<Priority>(arguments["priority"].count())};
  DueCursor cursor = cursor_after(mark.priority, sequence - 1);
  auto due = spool_.due(gateway.number, Drain::priority, cursor, 1, kCarriedBundleBytes);
  if (!due) return due.error();
  if (due->empty() || due->front().sequence != sequence) return offer_state("gone");
  if (!SplitRecord::fits(due->front())) {
    const Settlement oversize{sequence, Fate::rejected, Reason::oversize, "the record is too large even for parts"};
    const Result<void> settled = spool_.settle(gateway.number, {&oversize, 1});
    ++receipts_;
    return settled ? Result<Json>(offer_state("quarantined")) : settled.error();
  }
  const BundleOrigin origin{site_, site_of(due->front())};
  BundleList list{load_of(gateway, *channel, arguments),
                  {{mark.priority, sequence, due->front().id(), digest_of(due->front())}}};
  StickTimes times(times_.get(), gateway.number);
  HOLDFAST_TRY(times.stamp(due->front()));
  if (present_times_.apply(due->front())) return offer_state("gone");
  auto file =
      std::make_unique<PartFile>(*channel, origin, std::move(due->front()), gateway.config.traits().gateway->compress);
  if (arguments["again"].flag()) HOLDFAST_TRY(parts_.release(target, sequence));
  const CarriedParts::Plan plan = parts_.plan(list.load, sequence, file->transfer(), file->size());
  if (plan.to_load.empty() && plan.is_under_way) return offer_state("carried");
  if (!plan.to_load.empty() && !arguments["has_space"].flag()) return offer_state("no_space");
  file->load(plan.to_load);
  if (plan.is_new_copy) gateway.sent->add({&mark, 1}, SentRecords::Reserve::none);
  highest_loaded_ = std::max(highest_loaded_.load(), sequence);
  list.parts = ListedParts{file->transfer(), file->size(), plan.number};
  HOLDFAST_TRY(parts_.lists().add(short_digest(file->offer()), list));
  times.note_loaded(sequence);
  part_file_ = std::move(file);
  return Json(Json::Fields{{"state", "offered"}, {"data", to_base64(part_file_->offer())}});
}

Result<Json> CarryService::apply_answer(const Gateway& gateway, const BundleList& list, const PartAnswer& answer) {
  if (!list.parts || answer.transfer != list.parts->transfer) return refused_receipt(Refusal::receipt_stale);
  const std::uint64_t size = list.parts->size;
  if (!std::ranges::all_of(answer.missing, [size](ByteRange range) { return is_part_range(range, size); }))
    return refused_receipt(Refusal::receipt_malformed);
  const bool saw_cache = answer.cache != CacheId{};
  if (saw_cache && !(answer.outcome && is_verdict(*answer.outcome)))
    gateway.transfers->note(list.records.front().sequence, answer.transfer, size, answer.missing);
  Result<Json> settled = Json(Json::Fields{{"target", gateway.config.name}});
  // Earlier files may have reached the hub, so no refusal shows that the record is unsent.
  if (answer.outcome) settled = settle(gateway, list, {&*answer.outcome, 1}, false);
  if (!settled) return settled;
  HOLDFAST_TRY(parts_.note_answer(answer.request,
                                  saw_cache ? std::optional(gaps_between(answer.missing, size)) : std::nullopt,
                                  answer.outcome ? answer.outcome->state : ""));
  return settled;
}

std::shared_ptr<OpenTransfers> CarryService::transfers_of(const std::string& target) const {
  const auto gateway = find_gateway(target);
  return gateway ? (*gateway)->transfers : nullptr;
}

// Those of records that were quarantined, delivered whole, discarded or dropped.
void CarryService::end_transfers(const Gateway& gateway) {
  const auto gone = spool_.no_longer_due(gateway.number, gateway.transfers->sequences());
  if (!gone) return;
  for (const Sequence sequence : *gone) gateway.transfers->end(sequence);
}

std::vector<Alert> CarryService::renew_alerts() {
  std::map<std::pair<std::string, std::string>, std::pair<CarriedParts::Stuck, std::uint64_t>> causes;
  for (const CarriedParts::Stuck& record : parts_.stuck()) {
    const auto gateway = find_gateway(record.target);
    // Other holds apply to records of any size, and `load` reports them.
    if (!gateway || !(record.hold.empty() || code_named(record.hold).scope == FailureScope::size)) continue;
    const auto gone = spool_.no_longer_due((*gateway)->number, {&record.sequence, 1});
    if (gone && gone->empty()) ++causes.try_emplace({record.target, record.hold}, record, 0).first->second.second;
  }
  std::vector<Alert> alerts;
  alerts.reserve(causes.size());
  for (const auto& [cause, records] : causes) alerts.push_back(not_carried_alert(records.first, records.second));
  std::set<std::string> on_sticks = find_targets_on_sticks();
  const std::lock_guard lock(alerts_mutex_);
  for (const auto& [target, cause] : withheld_) {
    if (const auto gateway = find_gateway(target); !gateway || waiting_for(**gateway) == 0) continue;
    alerts.push_back({kRecordNotCarried, target, "target " + target + " has records that no stick takes (no_time_zone)",
                      cause, Health::attention, true, "the records stay in the spool"});
  }
  alerts_ = alerts;
  targets_on_sticks_ = std::move(on_sticks);
  return alerts;
}

std::set<std::string> CarryService::find_targets_on_sticks() {
  std::set<std::string> targets;
  for (const Gateway& gateway : gateways_) {
    if (gateway.config.uplinks.empty()) continue;
    const std::string& name = gateway.config.name;
    const auto is_awaited = [&](const ListSummary& list) { return list.load.target == name && list.resend_in; };
    for (CarriedLists* lists : {&lists_, &parts_.lists()}) {
      if (std::ranges::any_of(lists->summaries(), is_awaited)) targets.insert(name);
    }
  }
  return targets;
}

void CarryService::share_transfers(const std::string& name, Target& target) const {
  if (auto* reports = dynamic_cast<ReportsTransfers*>(&target)) reports->report_transfers_to(transfers_of(name));
}

void CarryService::add_to_status(ApplianceStatus& status) {
  status.carry_alerts = alerts();
  for (const Gateway& gateway : gateways_) {
    const OpenTransfers::Total total = gateway.transfers->total();
    if (total.records > 0)
      status.transfers.push_back({gateway.config.name, total.records, total.bytes, total.arrived_bytes});
  }
}

std::set<std::string> CarryService::targets_on_sticks() {
  const std::lock_guard lock(alerts_mutex_);
  return targets_on_sticks_;
}

std::vector<Alert> CarryService::alerts() {
  {
    const std::lock_guard lock(alerts_mutex_);
    if (alerts_) return *alerts_;
  }
  return renew_alerts();
}

}  // namespace holdfast
