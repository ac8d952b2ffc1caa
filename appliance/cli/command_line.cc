#include "appliance/cli/command_line.h"

#include <string>
#include <vector>

#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/cli/client/record_output.h"
#include "appliance/cli/client/status_watch.h"
#include "appliance/cli/client/verbs.h"

namespace holdfast {
namespace {

// The words of one invocation, as CLI11 finds them; and what they ask for.
class CommandLine : public CommandTree {
 public:
  CommandLine() {
    add_registered_commands(*this);
    add_check();
    for (const Command& row : command_table()) {
      if (row.help != nullptr) add_row(row);
    }
    add_target_schema();
  }

 private:
  void add_check();
  void add_target_schema();
  void add_row(const Command& row);
  CLI::Option* add_filter(const Command& row, CLI::App* command);
  void add_arguments(const Command& row, CLI::App* command);
  int run_row(const Command& row);

  Json arguments_;
  std::string target_, table_, reason_;
  std::vector<std::string> filter_;
  std::uint64_t after_ = 0;
  std::uint64_t limit_ = 100;
  std::string output_, interval_ = "1s";
  bool dry_run_ = false, kept_ = false, raw_ = false, watch_ = false;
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

void CommandLine::add_target_schema() {
  CLI::App* schema =
      add_configured(*root().get_subcommand("target"), "schema", "Print the SQL that creates the target's tables",
                     "  holdfast target schema ledger | psql ops");
  schema->add_option("name", target_, "Name of a SQL target")->type_name(kTargetType)->required();
  schema->add_option("--table", table_, "Print only this table, to add it to the others")->type_name("NAME");
  on_run(schema, [this] { return target_schema(common(), target_, table_); });
}

void CommandLine::add_row(const Command& row) {
  const std::size_t space = row.name.find(' ');
  const std::string first(row.name.substr(0, space)), last(row.name.substr(space + 1));
  if (row.group != nullptr) add_group(first, row.group);
  CLI::App& parent = space == std::string_view::npos ? root() : *root().get_subcommand(first);
  CLI::App* command = add_configured(parent, last, row.help, row.examples);
  if (row.form == AnswerForm::exported) {
    add_filter(row, command);
    command->add_option("-o,--output", output_, "File to create (default: standard output)")->type_name("FILE");
    command->add_flag("--json", common().json, "No effect: each line is always a JSON object");
  } else {
    add_json(command);
  }
  if (row.run != nullptr && !row.needs_service) add_key_file(command);
  add_arguments(row, command);
  on_run(command, [this, &row] { return run_row(row); });
}

CLI::Option* CommandLine::add_filter(const Command& row, CLI::App* command) {
  const std::string help = std::string("target=NAME, id=HEX, subject=PATTERN, sequence=N,\nsite=NAME") +
                           (row.area == SpoolArea::quarantine ? ", reason=REASON" : "") +
                           ";\na record must match every condition given.\nUse \"all\" to select every record";
  return command->add_option("filter", filter_, help)->type_name(kFilterType);
}

// The row's own, then those that follow from its effect or form.
void CommandLine::add_arguments(const Command& row, CLI::App* command) {
  for (const CommandArgument& argument : row.arguments) {
    if (argument.option == nullptr) break;
    const auto set = [this, &argument](const std::string& text) { arguments_.set(argument.key, text); };
    CLI::Option* option = std::string_view(argument.type) == kFilterType
                              ? add_filter(row, command)
                              : command->add_option_function<std::string>(argument.option, set, argument.help);
    option->type_name(argument.type)->required(option->get_positional());
  }
  const bool reads_records =
      row.form == AnswerForm::records || row.form == AnswerForm::record || row.form == AnswerForm::exported;
  if (reads_records && row.area == SpoolArea::custody)
    command->add_flag("--kept", kept_, "Read delivered records, which keep_delivered keeps");
  if (row.effect == CommandEffect::deletes) {
    command->add_flag("--dry-run", dry_run_, "Count the matching records without deleting them");
    command->add_flag("-y,--yes", common().yes, "Do not ask for confirmation on a terminal");
    command->add_option("--reason", reason_, "Note to write to the log; not a filter")
        ->required(row.area == SpoolArea::custody);
  } else if (row.form == AnswerForm::status) {
    CLI::Option* watch = command->add_flag("-w,--watch", watch_, "Repeat until interrupted");
    command->add_option("--interval", interval_, "Time between updates")->capture_default_str()->needs(watch);
  } else if (row.form == AnswerForm::records) {
    add_filter(row, command);
    command->add_option("--after", after_, "Start after this spool sequence number");
    command->add_option("--limit", limit_, "Maximum number of records")
        ->capture_default_str()
        ->check(CLI::Range(1, 1000));
  } else if (row.form == AnswerForm::record) {
    command->add_flag("--raw", raw_, "Print only the payload, byte for byte")->excludes("--json");
  }
}

int CommandLine::run_row(const Command& row) {
  if (watch_) return watch_status(common(), interval_);
  if (!reason_.empty()) arguments_.set("reason", reason_);
  if (!filter_.empty()) arguments_.set("filter", json_list(filter_));
  if (after_ != 0) arguments_.set("after", after_);
  arguments_.set("limit", limit_);
  if (dry_run_) arguments_.set("dry_run", true);
  if (kept_) arguments_.set("kept", true);
  const std::string name(row.name);
  if (row.form == AnswerForm::exported) return run_export(common(), name, arguments_, output_);
  return (raw_ ? show_raw : operate)(common(), name, arguments_);
}

}  // namespace

int run_command_line(int argc, char** argv) {
  return CommandLine().run(argc, argv);
}

}  // namespace holdfast
