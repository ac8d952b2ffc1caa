// `holdfast gateway`, which runs the gateway unless one of its commands is named, and the commands that enrol devices.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <memory>

#include "appliance/base/exit_code.h"
#include "appliance/base/quoting.h"
#include "appliance/cli/client/clear_balance.h"
#include "appliance/cli/commands/setup_commands.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/gateway/devices/claim_acceptance.h"
#include "appliance/gateway/devices/enrolment_tokens.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/outbox/outbox.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/service/custody_gateway.h"
#include "appliance/gateway/service/gateway_service.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// As typed. Each command binds some of them.
struct EnrolmentArguments {
  std::string key, site, token;
  std::vector<std::string> names, subjects;
  bool all = false, another_key = false;
};

Json key_and_site_json(const PublicKey& key, const std::string& site) {
  return Json::Fields{{"site", site}, {"fingerprint", key.fingerprint()}, {"public_key", key.text()}};
}

Json enrolled_device_json(const EnrolledDevice& device) {
  Json json = key_and_site_json(device.key, device.site);
  json.set("subjects", json_list(device.subjects));
  json.set("former_sites", json_list(device.former_sites));
  return json;
}

// What a removed device still holds. `row` is null if the fleet view cannot be read.
std::string stranded_text(const FleetRow* row, Nanoseconds now) {
  if (row == nullptr || !row->health) return "It is not known whether it still holds records.";
  const std::string queued =
      row->knows_backlog() ? count_text(row->health->backlog_records - row->unloaded) : "an unknown number of";
  return fmt::format("At its last contact, {} ago, it had {} queued and {} quarantined records.",
                     duration_text(now - row->last_contact.value_or(now)), queued,
                     count_text(row->health->quarantined));
}

std::string enrol_again_command(const EnrolledDevice& device, bool has_other_key, const std::string& config_file) {
  std::string command = "holdfast gateway add " + shell_word(device.key.text()) + ' ' + shell_word(device.site);
  for (const std::string& subject : device.subjects) command += ' ' + shell_word(subject);
  return command + (has_other_key ? " --another-key" : "") + " --config " + shell_word(config_file);
}

class EnrolmentCommand {
 public:
  EnrolmentCommand(const GatewayConfig& config, const EnrolmentArguments& arguments, const CommonOptions& options)
      : config_(config),
        arguments_(arguments),
        config_file_(options.config),
        json_(options.json),
        claims_(config.state_dir) {}

  Result<int> add() const {
    const auto key = public_key_argument(arguments_.key, "the key");
    if (!key) return key.error();
    HOLDFAST_TRY(check_new_site(arguments_.site));
    const auto subjects = parse_allowed_subjects(arguments_.subjects);
    if (!subjects) return subjects.error();
    for (const std::string& path : config_.key_files) {
      if (const auto own = read_key_pair_file(path); own && own->public_key() == *key)
        return Error{ErrorKind::invalid, "that is the gateway's own key; give the device's, from its device.key.pub"};
    }
    auto file = DevicesFile::lock(config_.devices);
    if (!file) return file.error();
    const auto added = file->add(*key, arguments_.site, *subjects, site_use());
    if (!added) return added.error();
    const auto pending = claims_.read(file->table());
    HOLDFAST_TRY(save(*file));
    if (pending) warn_of_other_site(*pending, *key, arguments_.site);
    Json answer = enrolled_device_json({*key, arguments_.site, *subjects});
    answer.set("changed", *added);
    print(answer, escape_line(fmt::format("{} {} with fingerprint {} for {} in {}.",
                                          *added ? "Enrolled" : "Already enrolled:", arguments_.site,
                                          key->fingerprint(), fmt::join(*subjects, " "), config_.devices)) +
                      '\n');
    return kExitGood;
  }

  Result<int> set_subjects() const {
    const auto subjects = parse_allowed_subjects(arguments_.subjects);
    if (!subjects) return subjects.error();
    auto file = DevicesFile::lock(config_.devices);
    if (!file) return file.error();
    auto devices = file->set_subjects(arguments_.site, *subjects);
    if (!devices) return devices.error();
    HOLDFAST_TRY(save(*file));
    std::string text;
    for (EnrolledDevice& device : *devices) {
      text += escape_line(fmt::format("{} may now send {}, instead of {}.", device.site, fmt::join(*subjects, " "),
                                      fmt::join(device.subjects, " "))) +
              '\n';
      device.subjects = *subjects;
    }
    print(Json::Fields{{"devices", json_list(*devices, enrolled_device_json)}}, text);
    return kExitGood;
  }

  Result<int> remove() const {
    const auto revoked = revoke();  // first, because the fleet's store may be slow or out of reach
    if (!revoked) return revoked.error();
    if (const Result<void> ended = end_messages(*revoked); !ended)
      say("holdfast: warning: messages may still wait for the site; see `holdfast outbox list`: " + ended.error().text);
    conclude_revocation(*revoked);
    if (const auto tokens = EnrolmentTokens::read(config_.state_dir); tokens && !tokens->tokens.empty())
      say("If a device was stolen, revoke the enrolment token that it holds: `holdfast gateway token revoke NAME`.");
    return kExitGood;
  }

  Result<int> list() const {
    const auto table = DeviceTable::read(config_.devices);
    if (!table) return table.error();
    tell_problems(*table);
    std::vector<TableLine> lines{{"site", "fingerprint", "subjects"}};
    for (const EnrolledDevice& device : table->devices()) {
      const std::string former =
          device.former_sites.empty() ? "" : fmt::format(" (formerly {})", fmt::join(device.former_sites, " "));
      lines.push_back(
          {device.site, device.key.fingerprint(), fmt::format("{}{}", fmt::join(device.subjects, " "), former)});
    }
    print(Json::Fields{{"devices", json_list(table->devices(), enrolled_device_json)},
                       {"bad_lines", std::uint64_t{table->bad_lines()}}},
          lines.size() == 1 ? "No device is enrolled.\n" : aligned_table(lines));
    return kExitGood;
  }

  Result<int> pending() const {
    const auto table = DeviceTable::read(config_.devices);
    if (!table) return table.error();
    const auto claims = claims_.read(*table);
    if (!claims) return claims.error();
    if (const auto noted = claims_.note_listed(*claims, *table); !noted)
      say("holdfast: warning: `accept` will not notice a changed site, so give it --site: " + noted.error().text);
    const std::vector<std::string> doubts = doubts_about_claims(*claims, *table);
    const Nanoseconds now = system_clock().wall().since_1970;
    std::vector<TableLine> lines{{"fingerprint", "site", "token", "first seen", "note"}};
    Json::List rows;
    for (std::size_t index = 0; index < claims->size(); ++index) {
      const PendingClaim& claim = (*claims)[index];
      lines.push_back({claim.key.fingerprint(), claim.site, claim.token.empty() ? "-" : claim.token,
                       duration_text(std::chrono::floor<std::chrono::seconds>(now - claim.first_seen)) + " ago",
                       doubts[index]});
      Json& row = rows.emplace_back(key_and_site_json(claim.key, claim.site));
      row.set("authenticated", !claim.token.empty());
      row.set("token", claim.token.empty() ? Json() : Json(claim.token));
      row.set("first_seen", std::int64_t{claim.first_seen.count()});
      row.set("revoked", claim.was_removed);
      row.set("note", doubts[index]);
    }
    print(Json::Fields{{"claims", std::move(rows)}}, claims->empty() ? "No claim is pending.\n" : aligned_table(lines));
    if (!json_ && std::ranges::any_of(*claims, &PendingClaim::was_removed))
      say("A key that was removed earlier is revoked. Accept it only if you trust that device again.");
    if (!json_ && std::ranges::count(*claims, "", &PendingClaim::token) > 0)
      say("Anybody can make a claim without a token. Compare its fingerprint with the device's before you accept it.");
    return kExitGood;
  }

  Result<int> accept() const {
    if (arguments_.all != arguments_.names.empty())
      return Error{ErrorKind::invalid, "give either the fingerprints from `holdfast gateway pending`, or --all"};
    if (!arguments_.site.empty()) {
      if (arguments_.names.size() != 1) return Error{ErrorKind::invalid, "--site needs exactly one fingerprint"};
      HOLDFAST_TRY(check_new_site(arguments_.site));
    }
    const auto subjects = parse_allowed_subjects(arguments_.subjects);
    if (!subjects) return subjects.error();
    if (arguments_.all) HOLDFAST_TRY(check_token_exists());
    auto file = DevicesFile::lock(config_.devices);
    if (!file) return file.error();
    const auto pending = claims_.read(file->table());
    if (!pending) return pending.error();
    const AcceptOptions options{*subjects, arguments_.site, site_use(), arguments_.token};
    const Result<ClaimAcceptance> result = arguments_.all
                                               ? accept_token_claims(*pending, options, *file)
                                               : accept_named_claims(*pending, arguments_.names, options, *file);
    if (!result) return within("nothing was enrolled", result.error());
    HOLDFAST_TRY(save(*file));
    if (!arguments_.site.empty()) warn_of_other_site(*pending, result->accepted.front().key, arguments_.site);
    print_acceptance(*result, static_cast<std::size_t>(std::ranges::count(*pending, "", &PendingClaim::token)));
    const auto was_removed = [](const SkippedClaim& skipped) { return skipped.claim.was_removed; };
    return std::ranges::all_of(result->skipped, was_removed) ? kExitGood : kExitFailed;
  }

  Result<int> create_token() const {
    const auto token = create_enrolment_token(config_.state_dir, arguments_.token);
    if (!token) return token.error();
    print(Json::Fields{{"name", arguments_.token}, {"token", *token}}, *token + '\n');
    say("Keep the token secret. Save it as enrolment.token beside each device's gateway_key,\n"
        "or pass it to `holdfast init --enrolment-token`.");
    return kExitGood;
  }

  Result<int> list_tokens() const {
    const auto tokens = EnrolmentTokens::read(config_.state_dir);
    if (!tokens) return tokens.error();
    const auto table = DeviceTable::read(config_.devices);
    const auto claims = table ? claims_.read(*table) : table.error();
    if (!claims) return claims.error();
    std::vector<TableLine> lines{{"name", "pending"}};
    Json::List rows;
    for (const NamedToken& entry : tokens->tokens) {
      const auto count = static_cast<std::uint64_t>(std::ranges::count(*claims, entry.name, &PendingClaim::token));
      lines.push_back({entry.name, count_text(count)});
      rows.emplace_back(Json::Fields{{"name", entry.name}, {"pending", count}});
    }
    print(Json::Fields{{"tokens", std::move(rows)}}, lines.size() == 1 ? "There is no token.\n" : aligned_table(lines));
    return kExitGood;
  }

  Result<int> revoke_token() const {
    HOLDFAST_TRY(revoke_enrolment_token(config_.state_dir, arguments_.token));
    print(Json::Fields{{"revoked", arguments_.token}},
          fmt::format("Revoked {}. Its pending claims now count as having no token. Enrolled devices stay enrolled.\n",
                      arguments_.token));
    return kExitGood;
  }

 private:
  struct Revocation {
    std::vector<EnrolledDevice> removed;
    std::vector<FleetMember> members;  // before it
  };

  Result<Revocation> revoke() const {
    auto file = DevicesFile::lock(config_.devices);
    if (!file) return file.error();
    std::vector<FleetMember> members = fleet_members(file->table(), config_.fleet);
    const auto removed = file->remove(arguments_.names);
    if (!removed) return removed.error();
    std::vector<PublicKey> keys;
    keys.reserve(removed->size());
    for (const EnrolledDevice& device : *removed) keys.push_back(device.key);
    // A failure here must not keep a stolen device enrolled.
    if (const auto noted = remember_removed_keys(config_.state_dir, keys); !noted)
      say("holdfast: warning: `accept --all` may enrol it again: " + noted.error().text);
    HOLDFAST_TRY(save(*file));
    return Revocation{*removed, std::move(members)};
  }

  // The next device of that name must not get what was meant for this one (M12).
  Result<void> end_messages(const Revocation& revoked) const {
    const OutboxOwnerScope owner(config_.state_dir);
    if (!owner.result()) return owner.result();
    const auto files = open_outbox_directory(config_.state_dir);
    if (!files || !*files) return files ? Result<void>() : files.error();
    HOLDFAST_TRY(check_may_change_outbox(config_.state_dir));
    Outbox outbox(**files, system_clock(), std::chrono::minutes(1));
    std::map<std::string, std::ptrdiff_t> keys;  // that were removed, by site
    for (const EnrolledDevice& device : revoked.removed) ++keys[device.site];
    std::vector<std::string> sites;
    for (const auto& [site, removed] : keys) {
      if (std::ranges::count(revoked.members, site, &FleetMember::site) <= removed) {
        sites.push_back(site);
      } else if (const auto left = outbox.read(site);
                 left && std::ranges::any_of(left->entries, &OutboxEntry::is_waiting)) {
        say(escape_line("Messages wait for " + site +
                        ", and its other key will get them; see `holdfast outbox list`."));
      }
    }
    const auto cancelled = outbox.cancel_all(sites);
    if (!cancelled) return cancelled.error();
    for (const QueuedMessage& one : *cancelled)
      say(escape_line(
          fmt::format("Cancelled message {} ({}) for {}.{}", one.entry.id, one.entry.subject, one.site,
                      one.entry.state == MessageState::unconfirmed ? " The removed device may still run it." : "")));
    return {};
  }

  void conclude_revocation(const Revocation& revoked) const {
    Result<FleetView> read = read_fleet_store(fleet_options(config_).place, revoked.members);
    if (!read && read.error().kind != ErrorKind::not_found) say("holdfast: warning: " + read.error().text);
    const FleetView view = read ? *std::move(read) : FleetView();
    std::string text;
    Json::List entries;
    std::vector<FleetRow> retired;
    for (const EnrolledDevice& device : revoked.removed) {
      const auto found = std::ranges::find(view.rows, device.key.fingerprint(), &FleetRow::fingerprint);
      const FleetRow* row = found == view.rows.end() ? nullptr : &*found;
      if (row != nullptr) retired.push_back(*row);
      const bool has_other_key = std::ranges::count(revoked.members, device.site, &FleetMember::site) > 1;
      const std::string command = enrol_again_command(device, has_other_key, config_file_);
      text += fmt::format("Removed {} with fingerprint {}.\n{}\nTo enrol this key again:\n  {}\n", device.site,
                          device.key.fingerprint(), stranded_text(row, view.now), escape_line(command));
      const DeviceHealth* health = row != nullptr && row->health ? &*row->health : nullptr;
      Json& entry = entries.emplace_back(enrolled_device_json(device));
      entry.set("backlog_records",
                health != nullptr && row->knows_backlog() ? Json(health->backlog_records - row->unloaded) : Json());
      entry.set("quarantined", health != nullptr ? Json(health->quarantined) : Json());
      entry.set("enrol_command", command);
    }
    print(Json::Fields{{"removed", std::move(entries)}}, text);
    note_retired(config_, retired, view.now);
  }

  SiteUse site_use() const { return arguments_.another_key ? SiteUse::another_key : SiteUse::first_key; }

  void print(const Json& answer, const std::string& text) const {
    put(json_ ? escape_json(pretty_json_text(answer)) + '\n' : text);
  }

  void tell_problems(const DeviceTable& table) const {
    for (const auto* findings : {&table.problems(), &table.warnings()}) {
      for (const Finding& finding : *findings) say(finding_text(config_.devices, finding) + " (warning)");
    }
  }

  // Bad lines are reported, but prevent no change: a device must be revocable at any time.
  Result<void> save(const DevicesFile& file) const {
    const auto table = file.save();
    if (!table) return table.error();
    tell_problems(*table);
    (void)claims_.forget(*table);  // they are not shown anyway
    return {};
  }

  static void warn_of_other_site(std::span<const PendingClaim> pending, const PublicKey& key, const std::string& site) {
    const auto claim = std::ranges::find(pending, key, &PendingClaim::key);
    if (claim == pending.end() || EnrolledDevice{key, site, {}}.answers_to(claim->site)) return;
    say(fmt::format("holdfast: warning: the device calls itself {}, so its records wait until its `site` is {}",
                    claim->site, site));
  }

  Result<void> check_token_exists() const {
    const auto tokens = EnrolmentTokens::read(config_.state_dir);
    if (!tokens) return tokens.error();
    if (arguments_.token.empty() || std::ranges::count(tokens->tokens, arguments_.token, &NamedToken::name) > 0)
      return {};
    return Error{ErrorKind::not_found, "there is no token of that name; see `holdfast gateway token list`"};
  }

  void print_acceptance(const ClaimAcceptance& result, std::size_t without_token) const {
    std::string text;
    for (const PendingClaim& claim : result.accepted)
      text += fmt::format("Enrolled {} with fingerprint {}.\n", claim.site, claim.key.fingerprint());
    text += fmt::format("Added {} to {}.\n", counted(result.accepted.size(), "device"), escape_line(config_.devices));
    const auto accepted_json = [](const PendingClaim& claim) { return key_and_site_json(claim.key, claim.site); };
    const auto skipped_json = [&](const SkippedClaim& skipped) {
      Json json = accepted_json(skipped.claim);
      json.set("why", skipped.why);
      return json;
    };
    print(Json::Fields{{"accepted", json_list(result.accepted, accepted_json)},
                       {"skipped", json_list(result.skipped, skipped_json)}},
          text);
    if (json_) return;
    for (const auto& [claim, why] : result.skipped)
      say(fmt::format("Skipped {} with fingerprint {}: {}.", claim.site, claim.key.fingerprint(), why));
    if (arguments_.all && without_token > 0)
      say(fmt::format("Left {} without a valid token; see `holdfast gateway pending`.",
                      counted(without_token, "claim")));
  }

  const GatewayConfig& config_;
  const EnrolmentArguments& arguments_;
  const std::string config_file_;
  const bool json_;
  const PendingClaims claims_;
};

using EnrolmentAction = Result<int> (EnrolmentCommand::*)() const;

int run_enrolment_command(const CommonOptions& options, const EnrolmentArguments& arguments, EnrolmentAction action) {
  if (!guard_secrets()) return kExitTemporary;
  const LoadedGatewayConfig loaded = load_gateway_config(options.config);
  tell_errors(options.config, common_part(loaded));
  if (!loaded.ok()) return kExitUsage;
  const Result<int> code = (EnrolmentCommand(loaded.config, arguments, options).*action)();
  if (code) return *code;
  const Error& error = code.error();
  return fail(error, error.kind == ErrorKind::io || error.kind == ErrorKind::full ? kExitFailed : exit_code(error));
}

// `holdfast gateway add`, `remove`, `list`, `pending`, `accept` and `token` (docs/guides/fleet/enrolment.md).
void add_enrolment_commands(CommandTree& tree, CLI::App& gateway) {
  const auto arguments = std::make_shared<EnrolmentArguments>();
  const auto add_command = [&](CLI::App& parent, EnrolmentAction action, const char* name, const char* what,
                               const char* examples) {
    CLI::App* command = tree.add_configured(parent, name, what, examples);
    default_to_gateway_config(*command);
    tree.add_json(command);
    tree.on_run(command, [&tree, arguments, action] {
      return run_enrolment_command(gateway_options(tree), *arguments, action);
    });
    return command;
  };
  constexpr const char* kAnotherKey = "Allow a site that is already enrolled, to rotate its key";

  CLI::App* add = add_command(gateway, &EnrolmentCommand::add, "add", "Enrol a device by its public key",
                              "  holdfast gateway add holdfast-public-1:... truck-07 'telemetry.>' 'alarm.*'\n"
                              "  holdfast gateway add device.key.pub truck-07 '>'\n\n"
                              "A running gateway sees the change within a second.");
  add->add_option("key", arguments->key, "The device's public key, or a file that holds it")->required();
  add->add_option("site", arguments->site, "The device's site")->required();
  add->add_option("subjects", arguments->subjects, "The subjects that it may send; '>' allows all")->required();
  add->add_flag("--another-key", arguments->another_key, kAnotherKey);

  CLI::App* subjects =
      add_command(gateway, &EnrolmentCommand::set_subjects, "subjects", "Replace the subjects that a device may send",
                  "  holdfast gateway subjects truck-07 'telemetry.>' 'alarm.*'\n\nA site stands for all its keys.");
  subjects->add_option("device", arguments->site, "A site, a fingerprint or a public key")->required();
  subjects->add_option("subjects", arguments->subjects, "All that it may send; '>' allows all")->required();

  add_command(gateway, &EnrolmentCommand::remove, "remove", "Revoke devices",
              "  holdfast gateway remove truck-07\n\nA site stands for all its keys.")
      ->add_option("devices", arguments->names, "Sites, fingerprints or public keys")
      ->required();
  add_command(gateway, &EnrolmentCommand::list, "list", "List the enrolled devices", "  holdfast gateway list --json");
  add_command(gateway, &EnrolmentCommand::pending, "pending", "List the unknown devices that ask to be enrolled",
              "  holdfast gateway pending\n\nA claim without a token proves nothing: compare the fingerprint.");

  CLI::App* accept = add_command(gateway, &EnrolmentCommand::accept, "accept", "Enrol pending devices",
                                 "  holdfast gateway accept FINGERPRINT --subjects 'telemetry.>,alarm.*'\n"
                                 "  holdfast gateway accept --all --subjects 'telemetry.>'\n\n"
                                 "With --all, the exit code is 1 if a claim was skipped because of its site.");
  accept->add_option("fingerprints", arguments->names, "From `holdfast gateway pending`");
  accept->add_option("--subjects", arguments->subjects, "The subjects that they may send; '>' allows all")->required();
  CLI::Option* all = accept->add_flag("--all", arguments->all, "Enrol every claim that has a valid enrolment token");
  accept->add_option("--token", arguments->token, "Only the claims that have the token of this name")->needs(all);
  accept->add_option("--site", arguments->site, "Enrol one device under this site")->excludes(all);
  accept->add_flag("--another-key", arguments->another_key, kAnotherKey)->excludes(all);

  CLI::App& token = *gateway.add_subcommand("token", "Manage the tokens with which images enrol");
  token.require_subcommand(0, 1);
  add_command(token, &EnrolmentCommand::create_token, "create", "Create an enrolment token and print it",
              "  holdfast gateway token create trucks > enrolment.token")
      ->add_option("name", arguments->token, "A name, such as that of the image")
      ->required();
  add_command(token, &EnrolmentCommand::list_tokens, "list", "List the tokens' names", "  holdfast gateway token list");
  add_command(token, &EnrolmentCommand::revoke_token, "revoke", "Revoke a token and disown its pending claims",
              "  holdfast gateway token revoke trucks")
      ->add_option("name", arguments->token, "From `holdfast gateway token list`")
      ->required();
}

}  // namespace

void add_gateway_command(CommandTree& tree) {
  CLI::App* command =
      tree.add_configured(tree.root(), "gateway", "Receive devices' bundles at the hub, and enrol devices",
                          "  holdfast gateway init hub --to ./out --listen 0.0.0.0:8443\n"
                          "  holdfast gateway --config hub/gateway.toml\n\n"
                          "Without a subcommand, runs the gateway in the foreground.\n"
                          "Key files and the devices file are read again when they change, or on SIGHUP.");
  default_to_gateway_config(*command);
  command->require_subcommand(0, 1);
  tree.on_run(command, [&tree] {
    if (!guard_secrets()) return kExitTemporary;
    const CommonOptions options = gateway_options(tree);
    if (ConfigFile(options.config).role() != ConfigRole::hub) return run_gateway(options.config);
    return run_foreground(options, make_custody_gateway().get());
  });
  add_gateway_init_command(tree, *command);
  add_enrolment_commands(tree, *command);
}

}  // namespace holdfast
