// `holdfast refill start`, `list` and `cancel`.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "appliance/cli/client/session.h"
#include "appliance/cli/client/verbs.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/cli/tree/time_option.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/refill/refill_targets.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/control/refill_service.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/refill.h"
#include "forwarder/refill_claims.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/target_tables.h"

namespace holdfast {
namespace {

// The functions for a hub's requests to its devices print nothing. `options.config` is a gateway's file that loads
// without errors. `unavailable` ends the command with 75, and other errors with 1.

// It claims no writer's name, which a starting gateway may be about to take.
Result<GatewayConfig> read_hub_config(const CommonOptions& options) {
  const auto text = read_config_text(options.config);
  LoadedGatewayConfig loaded =
      text ? parse_gateway_config(text->text, text->directory, {}) : load_gateway_config(options.config);
  if (!loaded.ok()) return Error{ErrorKind::invalid, options.config + " has errors; run `holdfast check`"};
  return std::move(loaded.config);
}

struct SiteHistories {
  std::set<std::string> keeping_nothing;
  Nanoseconds all_kept_since{0};  // of the others
};

// By their last reports. If the fleet view cannot be read, their next reports tell.
SiteHistories read_site_histories(const GatewayConfig& config, const DeviceTable& devices) {
  SiteHistories sites;
  const auto view = read_fleet_store(fleet_options(config).place, fleet_members(devices, config.fleet));
  if (!view) return sites;
  for (const FleetRow& row : view->rows) {
    if (!row.health) continue;
    if (!row.health->refill && !row.shares_site) sites.keeping_nothing.insert(row.site);
    if (const auto since = row.health->refill.value_or(RefillReport()).kept_since; since && !row.is_removed)
      sites.all_kept_since = std::max<Nanoseconds>(sites.all_kept_since, *since);
  }
  return sites;
}

// A stateless gateway gives a copy to every target of its route.
bool reaches_other_tables(const GatewayConfig& config, const std::string& name) {
  return !config.takes_custody && std::ranges::any_of(config.targets, [&](const TargetConfig& other) {
    const auto has_both = [&](const RouteConfig& route) {
      return std::ranges::count(route.targets, name) > 0 && std::ranges::count(route.targets, other.name) > 0;
    };
    return other.name != name && other.factory->schema() &&
           (config.routes.empty() || std::ranges::any_of(config.routes, has_both));
  });
}

Result<void> change_requests_as_owner(const std::string& state_dir, std::span<const std::string> sites,
                                      const RequestChange& change) {
  const OutboxOwnerScope owner(state_dir, kRequestsDirectory);
  if (!owner.result()) return owner.result().error();
  if (!sites.empty()) HOLDFAST_TRY(check_may_change_outbox(state_dir, kRequestsDirectory));
  return RequestStore(state_dir).change(sites, change);
}

Result<std::vector<RefillStatus>> stored_site_refills(const std::string& state_dir) {
  const OutboxOwnerScope owner(state_dir, kRequestsDirectory);
  if (!owner.result()) return owner.result().error();
  RequestsBySite all;
  HOLDFAST_TRY(RequestStore(state_dir).refresh(all));
  std::vector<RefillStatus> refills;
  for (auto& [site, stored] : all) {
    stored.site.forget_old(system_clock().wall().since_1970);
    for (const SiteRequest& request : stored.site.requests) refills.push_back(request.status(site));
  }
  return refills;
}

struct SiteRefillOrder {
  std::string sites;  // '*' stands for any text
  std::string target;
  RefillPeriod period;  // not reversed, and not beyond the present
  bool allow_repeats = false, replaces = false;
  Nanoseconds arrived_since{0};  // as in SiteRequest
  bool includes_dropped = false;
};

struct StartedSiteRefills {
  std::vector<RefillStatus> refills;  // one for each site that is asked
  bool needs_hub = false;             // the others keep nothing, and the caller must start the hub's own refill (K14)
  // If the hub may add its own records: one of the devices has kept the period only from this time on.
  std::optional<Nanoseconds> all_kept_since{};
};

// After an error, nothing is stored.
Result<StartedSiteRefills> start_site_refills(const CommonOptions& options, const SiteRefillOrder& order) {
  const Result<GatewayConfig> config = read_hub_config(options);
  if (!config) return config.error();
  SiteRequest request{new_refill_id(order.replaces), {order.target}, order.period, order.allow_repeats};
  request.arrived_since = order.arrived_since;
  request.includes_dropped = order.includes_dropped;
  HOLDFAST_TRY(RefillTargets(*config).check(request));
  if (reaches_other_tables(*config, order.target)) request.id = keeping_claims(request.id);
  const Result<DeviceTable> devices = DeviceTable::read(config->devices);
  if (!devices) return devices.error();
  std::set<std::string> sites;
  for (const EnrolledDevice& device : devices->devices()) {
    if (site_matches(order.sites, device.site)) sites.insert(device.site);
  }
  if (sites.empty())
    return Error{ErrorKind::invalid, fmt::format("--site \"{}\" matches no enrolled site; `holdfast fleet` lists them",
                                                 escape_line(order.sites))};
  const SiteHistories histories = read_site_histories(*config, *devices);
  const std::set<std::string>& keeping_nothing = histories.keeping_nothing;
  StartedSiteRefills started;
  // The hub's own refill has no filter for sites, and repeats what the other devices send.
  const bool names_all =
      std::ranges::all_of(devices->devices(), [&](const auto& one) { return sites.contains(one.site); });
  const bool may_repeat =
      find_target(*config, order.target)->ignores_repeats || std::ranges::includes(keeping_nothing, sites);
  if (config->takes_custody && config->spool.keep_delivered > Nanoseconds(0) && names_all && may_repeat) {
    started.needs_hub =
        std::erase_if(sites, [&](const std::string& site) { return keeping_nothing.contains(site); }) > 0;
    if (histories.all_kept_since > order.arrived_since) started.all_kept_since = histories.all_kept_since;
  }
  const auto add = [&](const std::string& site, SiteRequests& stored) -> Result<void> {
    if (!stored.add(request))
      return Error{ErrorKind::invalid, fmt::format("site {} already has {} unfinished refills; cancel some, or wait",
                                                   site, kMostOpenRefills)};
    SiteRequest& added = stored.requests.back();
    if (keeping_nothing.contains(site)) added.give_up(kSiteKeepsNothing, system_clock().wall().since_1970);
    started.refills.push_back(added.status(site));
    return {};
  };
  HOLDFAST_TRY(change_requests_as_owner(config->state_dir, std::vector(sites.begin(), sites.end()), add));
  return started;
}

Result<std::vector<RefillStatus>> list_site_refills(const CommonOptions& options) {
  const Result<GatewayConfig> config = read_hub_config(options);
  return config ? stored_site_refills(config->state_dir) : config.error();
}

// Returns the entries with that id as they are afterwards; none if it is unknown.
Result<std::vector<RefillStatus>> cancel_site_refills(const CommonOptions& options, RefillId id) {
  const Result<GatewayConfig> config = read_hub_config(options);
  if (!config) return config.error();
  const auto listed = stored_site_refills(config->state_dir);
  if (!listed) return listed.error();
  std::vector<std::string> sites;
  for (const RefillStatus& refill : *listed) {
    if (refill.id == id) sites.push_back(refill.site);
  }
  std::vector<RefillStatus> cancelled;
  const auto cancel = [&](const std::string& site, SiteRequests& stored) {
    for (SiteRequest& request : stored.requests) {
      if (request.id != id) continue;
      stored.cancel(request, system_clock().wall().since_1970);
      cancelled.push_back(request.status(site));
    }
    return Result<void>();
  };
  HOLDFAST_TRY(change_requests_as_owner(config->state_dir, sites, cancel));
  return cancelled;
}

struct RefillArguments {
  std::string target, id;
  std::optional<std::string> since, until, delivered_since, delivered_until, site;
  bool allow_repeats = false, replaces = false, includes_dropped = false;
};

Result<Nanoseconds> parse_refill_time(const std::string& option, const std::string& text, Nanoseconds now,
                                      PeriodEdge edge) {
  if (const auto time = parse_time_option(text, now, edge)) return std::max(*time, Nanoseconds(0));
  return Error{ErrorKind::invalid,
               fmt::format("{} \"{}\" is not a time; write an age like 7d, or a date like 2026-03-01 or "
                           "2026-03-01T12:00:00Z",
                           option, escape_line(text))};
}

int fail_refill(const Error& error) {
  const bool is_temporary = error.kind == ErrorKind::unavailable || error.kind == ErrorKind::io;
  return fail(error, is_temporary ? kExitTemporary : kExitFailed);
}

std::string refill_table(const Json::List& refills) {
  if (refills.empty()) return "No refills.\n";
  std::vector<TableLine> lines{{"id", "site", "targets", "since", "until", "state", "progress"}};
  std::string details;
  for (const Json& one : refills) {
    const auto time = [&](const char* field) {
      const auto parsed = parse_time(one[field].text());
      return parsed ? wall_text(*parsed) : "the request";
    };
    const std::string since = (one["by_delivery"].flag() ? "delivered " : "") + time("since");
    lines.push_back({one["id"].text(), one["site"].text(), joined_texts(one["targets"]), since, time("until"),
                     one["state"].text(), refill_progress_text(one)});
    if (!one["detail"].text().empty())
      details += fmt::format("{} at {}: {}\n", one["id"].text(), one["site"].text(), one["detail"].text());
  }
  return aligned_table(lines) + details;
}

// A refill is either a hub's request to its sites or one of the local spool, so each action may consult both.
class RefillCommand {
 public:
  RefillCommand(const CommonOptions& options, const RefillArguments& arguments)
      : options_(options), arguments_(arguments), file_(options.config), loaded_(file_.load()) {}

  int run(int (RefillCommand::*action)()) {
    if (!guard_secrets()) return kExitTemporary;
    if (!file_.is_gateway() || loaded_.ok()) return (this->*action)();
    tell_errors(options_.config, loaded_);
    return kExitUsage;
  }

  int start() {
    const bool by_delivery = arguments_.delivered_since.has_value();
    if (by_delivery ? arguments_.since || arguments_.until : !arguments_.since || arguments_.delivered_until)
      return fail({ErrorKind::invalid,
                   "give either --since with an optional --until, or --delivered-since with an optional "
                   "--delivered-until"},
                  kExitUsage);
    if (arguments_.includes_dropped && !arguments_.site)
      return fail({ErrorKind::invalid, "--include-dropped needs --site, because a spool keeps no dropped record"},
                  kExitUsage);
    const std::string prefix = by_delivery ? "--delivered-" : "--";
    const std::string first = (by_delivery ? arguments_.delivered_since : arguments_.since).value_or("");
    const std::optional<std::string>& last = by_delivery ? arguments_.delivered_until : arguments_.until;
    const Nanoseconds now = system_clock().wall().since_1970;
    const auto since = parse_refill_time(prefix + "since", first, now, PeriodEdge::start);
    const auto until = last ? parse_refill_time(prefix + "until", *last, now, PeriodEdge::end) : now;
    if (!since || !until) return fail(since ? until.error() : since.error(), kExitUsage);
    const RefillPeriod period{*since, arguments_.site ? std::min(*until, now) : *until, by_delivery};
    if (period.since > period.until)
      return fail_refill({ErrorKind::invalid,
                          fmt::format("the period begins at {0}, after its end at {1}; check {2}since and {2}until",
                                      wall_text(since->count()), wall_text(period.until.count()), prefix)});
    if (const int code = by_delivery ? ask_for_arrivals(period) : kExitGood; code != kExitGood) return code;
    if (const auto agreed = announce_replacement(); !agreed) return fail_refill(agreed.error());
    if (const auto granted = check_lookup_grants(); !granted) return fail_refill(granted.error());
    const int code = arguments_.site ? start_at_sites(*arguments_.site, period) : start_locally(period);
    const bool has_age = parse_duration(first) || parse_duration(last.value_or(""));
    if (code == kExitGood && has_age && !system_clock(loaded_.config.appliance.trust_clock).wall().trusted)
      say("holdfast: note: the clock is not synchronised; if it is not " + wall_text(now.count()) +
          " now, start the refill again with dates in place of ages");
    const TargetConfig* target = target_named(arguments_.target);
    const HasTables* tables = target == nullptr ? nullptr : target->traits().tables;
    if (code == kExitGood && tables != nullptr && !tables->refill_note().empty())
      say("holdfast: note: " + tables->refill_note());
    return code;
  }

  int list() {
    if (const auto listed = file_.is_gateway() ? add(list_site_refills(options_)) : Result<void>(); !listed)
      return fail_refill(listed.error());
    if (const int code = ask_spool("refill list", Json::Fields()); code != kExitGood) return code;
    add_advice();
    return print(refill_table(refills_) +
                 (answer_["kept"].is_null() ? "" : "This spool " + answer_["kept"]["text"].text() + ".\n"));
  }

  int cancel() {
    const std::optional<RefillId> id = parse_refill_id(arguments_.id);
    if (const auto done = id && file_.is_gateway() ? add(cancel_site_refills(options_, *id)) : Result<void>(); !done)
      return fail_refill(done.error());
    if (id && refills_.empty()) {
      if (const int code = ask_spool("refill cancel", Json::Fields{{"id", arguments_.id}}); code != kExitGood)
        return code;
    }
    const auto is_cancelled = [](const Json& one) {
      return one["state"].text() == refill_state_name(RefillState::cancelled);
    };
    if (std::ranges::any_of(refills_, is_cancelled)) return print("Cancelled refill " + arguments_.id + ".\n");
    return fail_refill(
        {ErrorKind::invalid, fmt::format("refill \"{}\" {}; see `holdfast refill list`", escape_line(arguments_.id),
                                         refills_.empty() ? "not found" : "has already ended")});
  }

 private:
  const TargetConfig* target_named(const std::string& name) const {
    return loaded_.ok() ? find_target(loaded_.config, name) : nullptr;
  }

  // A refill can be requested while its target is away. Only the service may use an uplink.
  static Result<void> check_tables(const TargetConfig& target) {
    const auto* tables = target.traits().tables;
    if (tables == nullptr) return {};
    const Result<void> checked =
        target.uplinks.empty() ? tables->check_replacement() : Error{ErrorKind::unavailable, "the target has uplinks"};
    if (checked) return {};
    if (checked.error().kind == ErrorKind::invalid)
      return within("target \"" + target.name + "\" cannot honour --replace", checked.error());
    say("holdfast: note: the database's permissions were not checked (" + escape_line(checked.error().text) +
        "); if one is missing, the copies wait, and `holdfast status` names it");
    return {};
  }

  // If the target cannot be asked, a missing grant makes the refill incomplete.
  Result<void> check_lookup_grants() const {
    const TargetConfig* target = target_named(arguments_.target);
    const auto* tables = target == nullptr ? nullptr : target->traits().tables;
    if (tables == nullptr || !target->uplinks.empty()) return {};
    const auto grants = tables->missing_lookup_grants();
    if (!grants || grants->empty()) return {};
    return Error{ErrorKind::invalid,
                 "the database's user may not look for the missing rows. Run this as an administrator, and start the "
                 "refill again: " +
                     escape_line(*grants)};
  }

  int ask_for_arrivals(RefillPeriod period) {
    if (file_.role() == ConfigRole::stateless_gateway || target_named(arguments_.target) == nullptr) return kExitGood;
    const Json question =
        Json::Fields{{"target", arguments_.target}, {"delivered_since", format_time(period.since.count())}};
    if (const int code = ask_spool("refill list", question); code != kExitGood) return code;
    const auto arrived = parse_time(std::exchange(answer_, {})["arrived_since"].text());
    refills_.clear();
    arrived_since_ = Nanoseconds(arrived.value_or(0));
    if (arrived || !is_running_) return kExitGood;
    return fail_refill(
        {ErrorKind::invalid, "the running service lacks that target; reload it, and start the refill again"});
  }

  Result<void> announce_replacement() const {
    const TargetConfig* target = target_named(arguments_.target);
    if (!arguments_.replaces || target == nullptr) return {};
    const Result<std::string> replaced = replaced_in(*target);
    if (!replaced) return replaced.error();
    HOLDFAST_TRY(check_tables(*target));
    say("holdfast: note: --replace overwrites, " + *replaced);
    if (options_.yes || !can_confirm() || confirm("Overwrite them, also where an application has changed them?"))
      return {};
    return Error{ErrorKind::invalid, "cancelled; no refill was started"};
  }

  int start_at_sites(const std::string& sites, RefillPeriod period) {
    if (!file_.is_gateway())
      return fail_refill({ErrorKind::invalid, "--site needs a gateway's configuration; name it with -c"});
    // A service of another release could misread the request.
    if (const int code = ask_spool("refill list", Json::Fields()); code != kExitGood) return code;
    answer_ = {};
    refills_.clear();
    const SiteRefillOrder order{sites,
                                arguments_.target,
                                period,
                                arguments_.allow_repeats,
                                arguments_.replaces,
                                arrived_since_.value_or(period.since),
                                arguments_.includes_dropped};
    const auto started = start_site_refills(options_, order);
    if (!started) return fail_refill(started.error());
    Json own = local_request(period);
    bool needs_hub = started->needs_hub;
    if (const auto devices_since = started->all_kept_since; devices_since && !needs_hub) {
      if (const int code = ask_spool("refill list", Json::Fields()); code != kExitGood) return code;
      const auto hub_since = parse_time(std::exchange(answer_, {})["kept_since"].text());
      refills_.clear();
      const Nanoseconds until = std::min(period.until, std::max(period.since, *devices_since));
      needs_hub = hub_since && Nanoseconds(*hub_since) < std::min(until, *devices_since);
      own.set("until", format_time(until.count()));
    }
    std::ranges::transform(started->refills, std::back_inserter(refills_), refill_json);
    if (const int code = needs_hub ? ask_spool("refill start", own) : kExitGood; code != kExitGood) return code;
    if (refills_.empty()) return fail_refill(nothing_is_kept());
    answer_.set("id", refills_.front()["id"]);
    print(refill_table(refills_) + (needs_hub ? "The hub's spool stands in for what the devices have not kept. " : "") +
          (started->refills.empty() ? "" : "A device begins at its next contact. ") +
          "`holdfast refill list` shows the progress.\n");
    if (!answer_["warning"].is_null()) say("holdfast: warning: " + answer_["warning"].text());
    return kExitGood;
  }

  Json local_request(RefillPeriod period) const {
    const bool has_end = arguments_.until || arguments_.delivered_until;
    return Json::Fields{{"target", arguments_.target},
                        {period.by_delivery ? "delivered_since" : "since", format_time(period.since.count())},
                        {"until", has_end ? Json(format_time(period.until.count())) : Json()},
                        {"allow_repeats", arguments_.allow_repeats},
                        {"replace", arguments_.replaces}};
  }

  // The configuration has the advice, so the spool and the hub need not store it.
  void add_advice() {
    for (Json& one : refills_) {
      const TargetConfig* target = one["unchecked"].flag() ? target_named(joined_texts(one["targets"])) : nullptr;
      const std::string advice = target == nullptr ? "" : target->traits().unchecked_advice;
      if (!advice.empty()) one.set("detail", one["detail"].text() + ": " + advice);
    }
  }

  int start_locally(RefillPeriod period) {
    if (const int code = ask_spool("refill start", local_request(period)); code != kExitGood) return code;
    if (refills_.empty() && file_.role() == ConfigRole::stateless_gateway)
      return fail_refill({ErrorKind::invalid, "this gateway has no spool; ask its devices with --site '*'"});
    if (refills_.empty() && loaded_.config.spool.keep_delivered > Nanoseconds(0))
      return fail_refill({ErrorKind::invalid, "there is no spool yet, so no record is kept; start the service"});
    if (refills_.empty()) return fail_refill(nothing_is_kept());
    const Json& total = refills_.front()["total"];
    print(fmt::format("Refill {} will send {} to {}{}. `holdfast refill list` shows the progress.\n",
                      answer_["id"].text(), total.is_null() ? "the kept records" : counted(total.count(), "record"),
                      arguments_.target, is_running_ ? "" : " when the service or `holdfast sync` runs"));
    if (refills_.front()["wait"].text() == "queue") say("holdfast: note: it " + refills_.front()["detail"].text());
    if (answer_["warning"].is_null()) return kExitGood;
    say("holdfast: warning: " + answer_["warning"].text() +
        (file_.is_gateway() ? ". The devices may have the rest; ask them too with --site '*'" : ""));
    return kExitGood;
  }

  Result<void> add(const Result<std::vector<RefillStatus>>& refills) {
    if (!refills) return refills.error();
    for (const RefillStatus& refill : *refills) refills_.push_back(refill_json(refill));
    return {};
  }

  // Adds nothing if there is no spool.
  int ask_spool(const std::string& request, const Json& arguments) {
    if (file_.role() == ConfigRole::stateless_gateway) return kExitGood;
    return with_respondent(options_, [&](Respondent& respondent, const Config&) -> int {
      const Result<Json> answer = respondent.ask(request, arguments);
      is_running_ = respondent.is_running();
      if (!answer && !is_running_ && answer.error().kind == ErrorKind::not_found) return kExitGood;
      if (!answer) return fail_refill(answer.error());
      answer_ = *answer;
      std::ranges::copy(answer_["refills"].list(), std::back_inserter(refills_));
      return kExitGood;
    });
  }

  int print(const std::string& text) {
    answer_.set("refills", refills_);
    put(options_.json ? escape_json(pretty_json_text(answer_)) + '\n' : escape_text(text));
    return kExitGood;
  }

  const CommonOptions& options_;
  const RefillArguments& arguments_;
  const ConfigFile file_;
  const AnyConfig loaded_;
  Json answer_;
  Json::List refills_;
  std::optional<Nanoseconds> arrived_since_;  // as in SiteRequest
  bool is_running_ = false;
};

}  // namespace

void add_refill_commands(CommandTree& tree) {
  const auto arguments = std::make_shared<RefillArguments>();
  CLI::App& refill = tree.add_group("refill", "Send delivered records to a target again");
  const auto add_command = [&](int (RefillCommand::*action)(), const char* name, const char* what,
                               const char* examples) {
    CLI::App* command = tree.add_configured(refill, name, what, examples);
    tree.add_json(command);
    tree.add_key_file(command);
    tree.on_run(command, [&tree, arguments, action] {
      const CommonOptions options = arguments->site ? gateway_options(tree) : tree.common();
      return RefillCommand(options, *arguments).run(action);
    });
    return command;
  };

  CLI::App* start = add_command(&RefillCommand::start, "start", "Request the kept records of a period",
                                "  holdfast refill start --target db --since 7d\n"
                                "  holdfast refill start --target db --since 2026-03-01 --replace\n"
                                "  holdfast refill start --target db --delivered-since 2d --site 'truck-*'\n\n"
                                "Needs keep_delivered in [spool]. The service or `holdfast sync` sends them.\n"
                                "Exit codes: 0 stored, 1 refused, 2 usage or configuration error,\n"
                                "75 the spool is locked.");
  start->add_option("--target", arguments->target, "The target that lacks them")->type_name(kTargetType)->required();
  const auto add_text = [start](const char* name, std::optional<std::string>& value, const char* type,
                                const char* what) {
    start->add_option_function<std::string>(
             name, [&value](const std::string& text) { value = text; }, what)
        ->type_name(type);
  };
  add_text("--since", arguments->since, "TIME", "Accepted at or after this age or date");
  add_text("--until", arguments->until, "TIME", "And not after this one (default: now)");
  add_text("--delivered-since", arguments->delivered_since, "TIME", "Instead: delivered at or after it");
  add_text("--delivered-until", arguments->delivered_until, "TIME", "And not after this one (default: now)");
  add_text("--site", arguments->site, "SITE", "At a hub: ask these devices; * is any text");
  start->add_flag("--replace", arguments->replaces, "Overwrite the rows or objects that these records made");
  start->add_flag("--include-dropped", arguments->includes_dropped, "With --site: also what the hub has dropped");
  start->add_flag("-y,--yes", tree.common().yes, "Do not ask for confirmation on a terminal");
  start->add_flag("--allow-repeats", arguments->allow_repeats, "Even if the target lacks ignores_repeats");

  add_command(&RefillCommand::list, "list", "List refills and their progress",
              "  holdfast refill list\n  holdfast refill list --json | jq '.refills[].state'");
  add_command(&RefillCommand::cancel, "cancel", "Stop a refill, and remove its queued copies",
              "  holdfast refill cancel 5f0c6e1d2a9b8c47")
      ->add_option("id", arguments->id, "From `holdfast refill list`")
      ->required();
}

}  // namespace holdfast
