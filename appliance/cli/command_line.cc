#include "appliance/cli/command_line.h"

#include <string>
#include <vector>

#include "appliance/cli/certify.h"
#include "appliance/cli/command_tree.h"
#include "appliance/cli/completion.h"
#include "appliance/cli/record_output.h"
#include "appliance/cli/status_watch.h"
#include "appliance/cli/verbs.h"

namespace holdfast {
namespace {

// The words of one invocation, as CLI11 finds them; and what they ask for.
class CommandLine : public CommandTree {
 public:
  CommandLine() {
    add_setup_commands(*this);
    add_demo_command(*this);
    add_key_commands(*this);
    add_image_commands(*this);
    add_check();
    add_service_commands(*this);
    add_gateway_command(*this);
    add_fleet_command(*this);
    add_certify();
    add_looking_commands();
    add_spool_commands();
    add_quarantine_commands();
    add_target_commands();
    add_uplink_commands(*this);
    add_sync_command(*this);
    add_carry_commands(*this);
    add_help_commands(*this);
  }

 private:
  // One that the running appliance answers, or the spool itself.
  CLI::App* add_operator(CLI::App& parent, const std::string& name, const std::string& what,
                         const std::string& examples, bool opens_spool = true) {
    CLI::App* command = add_configured(parent, name, what, examples);
    add_json(command);
    if (opens_spool) add_key_file(command);
    const std::string full = &parent == &root() ? name : parent.get_name() + ' ' + name;
    on_run(command, [this, full] { return operate(common(), full, arguments()); });
    return command;
  }

  CLI::Option* add_filter(const CLI::App& group, CLI::App* command) {
    return command
        ->add_option("filter", filter_,
                     std::string("target=NAME, id=HEX, subject=PATTERN, sequence=N") +
                         (group.get_name() == "quarantine" ? ",\nreason=REASON" : "") +
                         ";\na record must match every condition given.\nUse \"all\" to select every record")
        ->type_name(kFilterType);
  }

  void add_list(CLI::App& group, const std::string& what, const std::string& examples) {
    CLI::App* command = add_operator(group, "list", what, examples);
    add_filter(group, command);
    command->add_option("--after", after_, "Start after this spool sequence number");
    command->add_option("--limit", limit_, "Maximum number of records")
        ->capture_default_str()
        ->check(CLI::Range(1, 1000));
  }

  void add_show(CLI::App& group) {
    const std::string full = group.get_name() + " show";
    CLI::App* command =
        add_operator(group, "show", "Decrypt and print a record (root or service user)",
                     "  holdfast " + full + " 1f2e3d4c\n  holdfast " + full + " 1f2e3d4c --raw > payload.bin");
    command->add_option("id", id_, "Record id, or a unique prefix of at least 4 digits")->required();
    command->add_flag("--raw", raw_, "Print only the payload, byte for byte")->excludes("--json");
    on_run(command, [this, full] { return (raw_ ? show_raw : operate)(common(), full, arguments()); });
  }

  void add_export(CLI::App& group, const std::string& example_filter) {
    const std::string full = group.get_name() + " export";
    CLI::App* command = add_configured(
        group, "export", "Write decrypted records as NDJSON (root or service user)",
        "  holdfast " + full + " -o records.ndjson\n  holdfast " + full + ' ' + example_filter + " | jq .subject");
    add_filter(group, command);
    command->add_option("-o,--output", output_, "File to create (default: standard output)")->type_name("FILE");
    command->add_flag("--json", common().json, "No effect: each line is always a JSON object");
    add_key_file(command);
    on_run(command, [this, full] { return run_export(common(), full, arguments(), output_); });
  }

  // Returns the option --reason.
  CLI::Option* add_deletion(const CLI::App& group, CLI::App* command) {
    add_filter(group, command)->required();
    command->add_flag("--dry-run", dry_run_, "Count the matching records without deleting them");
    command->add_flag("-y,--yes", common().yes, "Do not ask for confirmation on a terminal");
    return command->add_option("--reason", reason_, "Note to write to the log; not a filter");
  }

  void add_check();
  void add_certify();
  void add_looking_commands();
  void add_spool_commands();
  void add_quarantine_commands();
  void add_target_commands();

  Json arguments() const;

  CertifyOptions certify_;
  std::string id_, from_, to_, target_, reason_;
  std::vector<std::string> filter_;
  std::uint64_t after_ = 0;
  std::uint64_t limit_ = 100;
  std::string output_, interval_ = "1s";
  bool dry_run_ = false, raw_ = false, watch_ = false;
};

void CommandLine::add_check() {
  CLI::App* checking = add_configured(root(), "check", "Validate the configuration",
                                      "  holdfast check\n  holdfast check ./holdfast.toml --json");
  checking->add_option("file", common().config, "Configuration file");
  // An upgrade checks by passing on the unit's arguments, so this needs every option of `run`.
  checking->add_option("--key-file", common().key_file, "Key file to use instead of the configured key")
      ->type_name("FILE");
  add_json(checking);
  on_run(checking, [this] { return check(common()); });
}

void CommandLine::add_certify() {
  CLI::App* certify =
      add_configured(root(), "certify", "Test whether a target is safe to deliver to",
                     "  holdfast certify --target hub\n  holdfast certify ./holdfast.toml --target hub --json\n\n"
                     "Sends test records to the real endpoint, then removes them where possible.\n"
                     "Exit codes: 0 safe or safe with conditions, 1 not safe, 2 configuration error,\n"
                     "75 not proven (unreachable or timed out).");
  certify->add_option("file", common().config, "Configuration file");
  certify->add_option("--target", certify_.target, "Target name")->type_name(kTargetType)->required();
  certify->add_option("--subject", certify_.subject, "Test subject (default: from a route or source)");
  certify->add_option("--payload", certify_.payload, "File with the test payload (default: generated JSON)");
  certify->add_option("--timeout", certify_.timeout, "Time limit for the whole test")->capture_default_str();
  certify->add_flag("--keep", certify_.keep, "Do not remove the test records");
  certify->add_option("--remove", certify_.remove, "Only remove the test records of this earlier run");
  certify->add_flag("--json", certify_.json, "Print JSON");
  on_run(certify, [this] {
    certify_.config = common().config;
    return run_certify(certify_);
  });
}

void CommandLine::add_looking_commands() {
  CLI::App* status =
      add_operator(root(), "status", "Show alerts, sources, backlog, targets and disk usage",
                   "  holdfast status\n  holdfast status --watch\n  holdfast status --json | jq .backlog");
  CLI::Option* watch = status->add_flag("-w,--watch", watch_, "Repeat until interrupted");
  status->add_option("--interval", interval_, "Time between updates")->capture_default_str()->needs(watch);
  on_run(status,
         [this] { return watch_ ? watch_status(common(), interval_) : operate(common(), "status", arguments()); });
  add_operator(root(), "audit", "Verify that every accepted record is accounted for",
               "  holdfast audit && echo balanced");
}

void CommandLine::add_spool_commands() {
  CLI::App& spool = add_group("spool", "Inspect, export, retarget or delete queued records");
  add_list(spool, "List queued records",
           "  holdfast spool list --limit 20\n  holdfast spool list target=hub 'subject=pump.>' --after 4711");
  add_show(spool);
  add_export(spool, "'subject=pump.>'");
  add_operator(spool, "verify", "Decrypt every record and report each failure", "  holdfast spool verify");
  CLI::App* retarget = add_operator(spool, "retarget", "Move queued records from one target to another",
                                    "  holdfast spool retarget old-hub hub");
  retarget->add_option("old", from_, "Target that the records are queued for")->type_name(kTargetType)->required();
  retarget->add_option("new", to_, "Configured target that should receive them")->type_name(kTargetType)->required();
  CLI::App* discard =
      add_operator(spool, "discard", "Delete records permanently (counted and logged)",
                   "  holdfast spool discard target=hub 'subject=debug.>' --reason \"noise\" --dry-run\n"
                   "  holdfast spool discard all --reason \"device retired\"\n\n"
                   "With target=NAME, records that other targets still need stay queued for those.");
  add_deletion(spool, discard)->required();
}

void CommandLine::add_quarantine_commands() {
  CLI::App& quarantine = add_group("quarantine", "Inspect, export, requeue or delete quarantined records");
  add_list(quarantine, "List quarantined records with their reasons",
           "  holdfast quarantine list\n  holdfast quarantine list reason=no_route");
  add_show(quarantine);
  add_export(quarantine, "reason=not_json");
  add_filter(quarantine,
             add_operator(quarantine, "requeue", "Queue records again, using the current routes",
                          "  holdfast quarantine requeue 1f2e3d4c\n  holdfast quarantine requeue reason=no_route"))
      ->required();
  CLI::App* drop = add_operator(quarantine, "drop", "Delete records permanently (counted and logged)",
                                "  holdfast quarantine drop id=1f2e3d4c\n"
                                "  holdfast quarantine drop reason=duplicate --reason \"seen\" --dry-run");
  add_deletion(quarantine, drop);
}

void CommandLine::add_target_commands() {
  CLI::App& target = add_group("target", "List, pause, resume or retry targets; print a schema");
  on_run(add_operator(target, "list", "List the targets with their state and backlog", "  holdfast target list", false),
         [this] { return target_list(common()); });
  for (const auto& [name, what] :
       {std::pair("hold", "Pause delivery until `target resume` or a restart"), std::pair("resume", "Resume delivery"),
        std::pair("kick", "Retry now, skipping the backoff")})
    add_operator(target, name, what, std::string("  holdfast target ") + name + " hub", false)
        ->add_option("name", target_, "Target name")
        ->type_name(kTargetType)
        ->required();
  CLI::App* schema = add_configured(target, "schema", "Print the SQL that creates the target's tables",
                                    "  holdfast target schema ledger | psql ops");
  schema->add_option("name", target_, "Name of a SQL target")->type_name(kTargetType)->required();
  on_run(schema, [this] { return target_schema(common(), target_); });
}

Json CommandLine::arguments() const {
  Json arguments{Json::Fields()};
  const auto set = [&](const char* name, const std::string& text) {
    if (!text.empty()) arguments.set(name, text);
  };
  set("id", id_);
  set("from", from_);
  set("to", to_);
  set("target", target_);
  set("reason", reason_);
  if (!filter_.empty()) arguments.set("filter", json_list(filter_));
  if (after_ != 0) arguments.set("after", after_);
  arguments.set("limit", limit_);
  if (dry_run_) arguments.set("dry_run", true);
  return arguments;
}

}  // namespace

int run_command_line(int argc, char** argv) {
  return CommandLine().run(argc, argv);
}

}  // namespace holdfast
