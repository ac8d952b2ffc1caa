// `holdfast remove`: takes a source or a target out of the configuration, unless that would leave data behind.
//
// In a running service, a target first gets no new messages, and is removed once it has confirmed the others. A crash
// between the two steps leaves a valid configuration, and the same command finishes the work. No record is deleted.

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <thread>

#include "appliance/base/quoting.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/setup/add/config_change.h"
#include "appliance/cli/setup/add/remove_plan.h"
#include "appliance/cli/tree/command_registry.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "appliance/intake/state/source_ids.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "forwarder/clients/mqtt/mqtt_source_origin.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

// A target that works confirms within this time what it had when the command began.
constexpr std::chrono::seconds kCatchUpLimit{3};
constexpr std::chrono::seconds kLastRecordsLimit{30};  // as long as one attempt may take
constexpr std::chrono::milliseconds kRemovalPoll{100};

Error would_strand(const std::string& why) {
  return {ErrorKind::exists, why + ". With --force, it is removed anyway, and nothing is deleted"};
}

enum class Awaited : std::uint8_t { nothing, present_records, all_records };

// Returns the spool's status once the target has none of those records.
Result<Json> await_delivery(Respondent& respondent, const std::string& target, Awaited awaited) {
  const auto deadline =
      std::chrono::steady_clock::now() + (awaited == Awaited::all_records ? kLastRecordsLimit : kCatchUpLimit);
  for (std::uint64_t first_new = 0;; std::this_thread::sleep_for(kRemovalPoll)) {
    const auto backlog = respondent.ask("backlog", Json::Fields{{"write_settled", respondent.is_running()}});
    if (!backlog) return backlog.error();
    if ((*backlog)["rebuilding"].flag()) return would_strand("the spool is rebuilding its index; try again later");
    std::uint64_t waiting = 0;
    for (const Json& one : (*backlog)["status"]["targets"].list()) {
      if (one["name"].text() == target) waiting = one["waiting_records"].count();
    }
    const bool has_caught_up = awaited == Awaited::present_records && first_new != 0 &&
                               (*backlog)["oldest_sequences"][target].count() >= first_new;
    if (waiting == 0 || has_caught_up) return (*backlog)["status"];
    if (awaited == Awaited::nothing || !respondent.is_running() || std::chrono::steady_clock::now() >= deadline)
      return would_strand(fmt::format(
          "target {0} still has {1} queued. Deliver them with `holdfast sync`, move them with `holdfast spool retarget "
          "{0} OTHER`, or give them up with `holdfast spool discard target={0} --reason TEXT`",
          target, counted(waiting, "record")));
    if (first_new != 0) continue;
    first_new = (*backlog)["next_sequence"].count();
    (void)respondent.ask("target kick", Json::Fields{{"target", target}, {"keep_record_waits", true}});  // gathering
  }
}

Result<void> check_nothing_waits(Respondent& respondent, const std::string& target, Awaited awaited) {
  const auto status = await_delivery(respondent, target, awaited);
  if (!status) return status.error();
  for (const Json& refill : (*status)["refills"].list()) {
    if (is_open_refill(refill) && std::ranges::count(refill["targets"].list(), target, &Json::text) > 0)
      return would_strand(fmt::format(
          "a refill of target {} is not finished. Wait for it, or end it with `holdfast refill cancel`", target));
  }
  const auto rejected =
      respondent.ask("quarantine list", Json::Fields{{"filter", Json::List{"target=" + target}}, {"limit", 1}});
  if (!rejected) return rejected.error();
  if ((*rejected)["records"].list().empty()) return {};
  return would_strand(fmt::format(
      "the quarantine has records that target {0} rejected. Use `holdfast quarantine requeue target={0}` after a "
      "repair, or `export` and then `drop`",
      target));
}

// Returns whether the service is running.
template <typename Check>
Result<bool> check_at_spool(const CommonOptions& common, Check check) {
  const LoadedConfig loaded = ConfigFile(common.config).load_with_spool();
  if (!loaded.ok()) return Error{ErrorKind::invalid, finding_text(common.config, loaded.errors.front())};
  const uid_t user = ::geteuid();
  const gid_t group = ::getegid();
  auto respondent = Respondent::find(loaded.config, offline_key_file(loaded.config, common));
  if (!respondent) return respondent.error();
  const bool is_running = (*respondent)->is_running();
  const Result<void> checked = check(**respondent);
  respondent->reset();
  CHECK(::seteuid(user) == 0 && ::setegid(group) == 0);  // root reads a spool as its owner
  // There is no spool yet, or it has never had this target.
  if (checked || checked.error().kind == ErrorKind::not_found) return is_running;
  return checked.error();
}

Result<bool> check_target_is_done(const CommonOptions& common, const std::string& target, Awaited awaited) {
  return check_at_spool(common, [&](Respondent& spool) { return check_nothing_waits(spool, target, awaited); });
}

std::string idle_target_text(const CommonOptions& common, const std::string& target) {
  const Result<bool> empty = check_at_spool(common, [&](Respondent& spool) {
    const Result<Json> status = await_delivery(spool, target, Awaited::nothing);
    return status ? Result<void>() : status.error();
  });
  const bool has_backlog = !empty && empty.error().kind == ErrorKind::exists;
  return fmt::format("Target {} {}gets no new messages.\n", target,
                     has_backlog ? "still delivers its backlog, but " : "");
}

// Empty unless the source subscribes at a broker. A default client id may be older than the site's or the source's
// name.
std::string left_session_text(const Config& config, const SourceConfig& source) {
  const auto* origin = std::any_cast<MqttSourceOrigin>(&source.origin);
  if (origin == nullptr) return "";
  std::vector<SourceConfig> sources = config.sources;
  assign_source_ids(config.appliance.state_dir, sources);
  const std::string& id = std::ranges::find(sources, source.name, &SourceConfig::name)->id;
  const bool is_default = origin->client_id.empty();
  const SubscriberSession session({config.appliance.state_dir, id, kSubscriberStateKind},
                                  {origin->url.text(),
                                   is_default ? default_mqtt_client_id(config.appliance.site, id) : origin->client_id,
                                   is_default,
                                   {}});
  return fmt::format(
      "The broker keeps queueing messages for the client id {0}. To end that session and discard them,\n"
      "connect once with a clean session, adding any login and TLS options:\n"
      "    mosquitto_sub -h {1} -p {2} -i {0} -t none -E\n",
      shell_word(session.client_id()), shell_word(origin->url.host), origin->url.port);
}

// Such files have left their places, and nobody would look for them.
bool may_have_claimed_files(const Config& config, const SourceConfig& source) {
  const auto* drop = std::any_cast<DropDirectory>(&source.origin);
  if (drop == nullptr || drop->only_reads) return false;
  bool has_claims = false;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(std::filesystem::path(drop->path) / kClaimsDirectory, error), end;
       !error && entry != end; entry.increment(error))
    has_claims = has_claims || entry->is_directory(error);
  if (!has_claims) return false;
  const auto waiting = source.factory->count_waiting(config.appliance.site, {});
  return !waiting || waiting->count != 0U;
}

Result<void> check_files_are_done(const Config& config, const Removal& removal) {
  for (const SourceConfig& source : config.sources) {
    const bool is_affected =
        removal.target != nullptr ? reaches(config, source, *removal.target) : &source == removal.source;
    if (is_affected && !large_files_of(source).empty())
      return would_strand(fmt::format(
          "a large file of source {} has not been joined yet. Finish it with `holdfast sync`", source.name));
  }
  if (removal.source == nullptr || !may_have_claimed_files(config, *removal.source)) return {};
  return would_strand(
      fmt::format("source {} may have moved files to {} that it has not stored yet. Stop their producer, "
                  "and run `holdfast sync`",
                  removal.source->name, kClaimsDirectory));
}

// Returns whether new records may still reach the target.
Result<bool> check_removal_is_safe(const CommonOptions& common, const Config& config, const Removal& removal,
                                   Awaited awaited) {
  Result<bool> is_running = false;
  for (const TargetConfig& target : config.targets) {
    // A message from a hub waits for the hub's clock, which only that source provides.
    const bool needs_source =
        removal.source != nullptr && removal.source->is_from_hub() && reaches(config, *removal.source, target);
    if (&target == removal.target || needs_source) is_running = check_target_is_done(common, target.name, awaited);
    if (!is_running) return is_running;
  }
  HOLDFAST_TRY(check_files_are_done(config, removal));
  return *is_running && removal.target != nullptr;
}

// For a dry run, which neither waits nor starts a delivery. `patch` skips this text.
std::string predicted_refusal(const CommonOptions& common, const Config& config, const Removal& removal) {
  const Result<bool> safe = check_removal_is_safe(common, config, removal, Awaited::nothing);
  if (safe) return "";
  return fmt::format("\n{}: {}.\n",
                     safe.error().kind == ErrorKind::exists
                         ? "Without --dry-run, the command refuses as long as this holds"
                         : "Whether records wait could not be checked",
                     safe.error().text);
}

Result<std::string> remove_from_config(const CommonOptions& common, const RemoveOptions& options) {
  const auto unchanged = [](const Error& cause) { return within("nothing was changed", cause); };
  const auto begun = ConfigChange::begin(common.config);
  if (!begun) return begun.error();
  ConfigChange& change = **begun;
  ConfigDocument document(change.original().text);
  const auto removal = plan_removal(options, change.config(), change.is_gateway(), document);
  if (!removal) return unchanged(removal.error());
  const std::string edited = document.edited();
  if (!options.dry_run) HOLDFAST_TRY(change.check_release());
  const Result<LoadedConfig> after = options.dry_run ? change.parse(edited) : change.check(edited);
  if (!after) return unchanged(after.error());
  if (!after->ok())
    return unchanged({ErrorKind::exists, fmt::format("the rest of the file would have an error: {} {}",
                                                     after->errors.front().key, after->errors.front().text)});
  const bool checks = !options.force && change.has_spool();
  if (options.dry_run)
    return fmt::format("--- {0}\n+++ {0}\n{1}{2}", common.config, document.difference(),
                       checks ? predicted_refusal(common, change.config(), *removal) : "");
  const std::string session = removal->source != nullptr ? left_session_text(change.config(), *removal->source) : "";

  const auto drains =
      checks ? check_removal_is_safe(common, change.config(), *removal, Awaited::present_records) : Result<bool>(false);
  if (!drains) return unchanged(drains.error());
  const auto drained = [&](const Error& cause) {
    return within(fmt::format("target {} gets no new messages, but is not removed yet", options.name), cause);
  };
  if (*drains) {
    HOLDFAST_TRY(change.commit(removal->draining));
    const auto done = check_target_is_done(common, options.name, Awaited::all_records);
    if (!done) return drained(done.error());
  }
  const auto is_running = change.commit(removal->with_tables);
  if (!is_running) return *drains ? drained(is_running.error()) : is_running.error();
  std::string text = removal->summary;
  for (const std::string& target : removal->idle_targets) text += idle_target_text(common, target);
  const auto is_done = [&](const std::string& target) {
    return check_target_is_done(common, target, Awaited::present_records).ok();
  };
  if (!removal->targets_of_tables.empty() && std::ranges::all_of(removal->targets_of_tables, is_done) &&
      change.commit(edited))
    text += removal->tables_summary;
  text += reload_sentence(*is_running) + session;
  if (!change.has_spool()) text += "Records that devices still hold go only to the remaining targets.\n";
  if (options.force && change.has_spool() && removal->target != nullptr)
    text += fmt::format("Its records stay queued for `holdfast spool retarget {} OTHER` or `discard`.\n", options.name);
  for (const Finding& warning : after->warnings)
    text += fmt::format("Warning: {}\n", finding_text(common.config, warning));
  return text;
}

}  // namespace

void add_remove_command(CommandTree& tree) {
  const auto options = std::make_shared<RemoveOptions>();
  CLI::App* remove = tree.add_configured(tree.root(), "remove", "Remove a source or a target, with its routes",
                                         "  holdfast remove archive\n  holdfast remove logger --dry-run\n\n"
                                         "Refuses while records wait for that target. A running service is reloaded.");
  remove->add_option("name", options->name, "Name of a source or a target")->required();
  CLI::Option* source = remove->add_flag("--source", options->is_source, "The source, if a target has that name too");
  remove->add_flag("--target", options->is_target, "The target, if a source has that name too")->excludes(source);
  remove->add_flag("--force", options->force, "Also while records or files wait; none is deleted");
  remove->add_flag("--dry-run", options->dry_run, "Only print the difference");
  tree.add_key_file(remove);
  tree.on_run(remove, [&tree, options]() -> int {
    if (!guard_secrets()) return kExitTemporary;
    const auto text = remove_from_config(tree.common(), *options);
    if (text) {
      put(*text);
      return kExitGood;
    }
    const Error& error = text.error();
    if (has_code(error, kOtherRelease)) return fail(error, kExitTemporary);
    return fail(error, error.kind == ErrorKind::invalid ? kExitUsage : kExitFailed);
  });
}

}  // namespace holdfast
