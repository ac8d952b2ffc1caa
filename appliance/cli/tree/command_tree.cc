#include "appliance/cli/tree/command_tree.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string_view>
#include <utility>

#include "appliance/base/build_commit.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/suggest.h"

namespace holdfast {
namespace {

// No argument can have this value. An empty one can, and must not select the default.
constexpr std::string_view kConfigNotNamed("\0", 1);

// What an owner needs in the first month. `--help` lists only these.
constexpr std::string_view kFirstCommands[]{"status",  "tail", "subjects", "sync",   "send",
                                            "reload",  "init", "add",      "remove", "check",
                                            "preview", "run",  "install",  "spool",  "quarantine"};

bool is_missing(const std::string& path) {
  return ::access(path.c_str(), F_OK) != 0 && errno == ENOENT;
}

// The package installs a file with an empty site, also on a host that only runs a gateway.
bool is_set_up(const std::string& device_config) {
  const Result<ConfigText> read = read_config_text(device_config);
  return read ? read->text.find("\nsite = \"\"\n") == std::string::npos : !is_missing(device_config);
}

// `packaged` if that exists, otherwise the caller's own holdfast.toml in the current directory. Without the latter, a
// host that has set up only a gateway uses the gateway.toml beside `packaged`. Reports a choice on standard error.
std::string default_config(const std::string& packaged) {
  std::error_code error;
  const bool has_own =
      belongs_to_caller(kInitConfigFile) && !std::filesystem::equivalent(packaged, kInitConfigFile, error);
  if (has_own && is_missing(packaged)) {
    say(std::string("holdfast: using ./") + kInitConfigFile);
    return kInitConfigFile;
  }
  if (has_own) {
    say("holdfast: using " + packaged + "; add `-c .` for the file in this directory");
    return packaged;
  }
  std::string gateway = std::filesystem::path(packaged).replace_filename(kGatewayConfigFile).string();
  if (!std::filesystem::exists(gateway, error) || is_set_up(packaged)) return packaged;
  say("holdfast: using " + gateway);
  return gateway;
}

std::string help_hint(const CLI::App& command) {
  return fmt::format("Run `{} --help` for usage.", command_path(command));
}

// The commands called `word` in the groups of `parent`, or else its own command that `word` resembles.
std::vector<const CLI::App*> similar_commands(const CLI::App& parent, const std::string& word) {
  std::vector<std::string_view> names;
  std::vector<const CLI::App*> nested;
  for (const CLI::App* command : subcommands_of(parent)) {
    names.emplace_back(command->get_name());
    if (const CLI::App* inner = find_subcommand(*command, word)) nested.push_back(inner);
  }
  const auto closest = closest_word(word, names);
  if (!nested.empty() || !closest) return nested;
  return {find_subcommand(parent, std::string(*closest))};
}

std::string unknown_option_text(const CLI::App& command, const std::string& word) {
  const std::string name = word.substr(0, word.find('='));
  std::vector<std::string_view> names;
  for (const CLI::Option* option : command.get_options())
    names.insert(names.end(), option->get_lnames().begin(), option->get_lnames().end());
  const auto closest = closest_word(name.substr(std::min(name.find_first_not_of('-'), name.size())), names);
  return fmt::format("unknown option {} for `{}`. {}", escape_line(name), command_path(command),
                     closest ? fmt::format("Did you mean --{}?", *closest) : help_hint(command));
}

// The option that `word` is, as in -c, --config or --config=FILE. Otherwise null.
const CLI::Option* option_in_word(const CLI::App& command, const std::string& word) {
  if (word.starts_with("--")) return command.get_option_no_throw(word.substr(0, word.find('=')));
  return word.size() == 2 && word.front() == '-' ? command.get_option_no_throw(word) : nullptr;
}

bool needs_value(const CLI::Option* option) {
  return option != nullptr && std::min(option->get_type_size_min(), option->get_items_expected_min()) > 0;
}

// The option in `word` whose value must be the next word. Otherwise null.
const CLI::Option* option_awaiting_value(const CLI::App& command, std::string word) {
  // Short flags can precede a short option, as in -yc.
  while (word.size() > 2 && !word.starts_with("--")) {
    const CLI::Option* first = option_in_word(command, word.substr(0, 2));
    if (first == nullptr || needs_value(first)) return nullptr;
    word.erase(1, 1);
  }
  const CLI::Option* option = option_in_word(command, word);
  return needs_value(option) && word.find('=') >= word.size() - 1 ? option : nullptr;
}

// " (TIME)". CLI11's own names for types mean nothing to a user.
std::string value_type_note(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  const bool is_generic = type.empty() || type.starts_with("TEXT") || type.starts_with("UINT") ||
                          type.starts_with("INT") || type.starts_with("FLOAT");
  return is_generic ? "" : " (" + type + ')';
}

// Before parsing, because CLI11 would take the next option for the value: describes the first option that lacks its
// value. Any word that is not an option of the same command is a value, also if it begins with a hyphen.
std::optional<std::string> missing_value_text(const CLI::App& root, std::span<const std::string> words) {
  const CLI::App* command = &root;
  for (auto word = words.begin(); word != words.end() && *word != "--"; ++word) {
    if (const CLI::App* inner = find_subcommand(*command, *word)) command = inner;
    const CLI::Option* option = option_awaiting_value(*command, *word);
    if (option == nullptr) continue;
    if (++word == words.end() || option_in_word(*command, *word) != nullptr)
      return fmt::format("{} is missing its value{}. {}", option->get_name(), value_type_note(*option),
                         help_hint(*command));
  }
  return std::nullopt;
}

// After parsing failed: describes the first word that was not understood, if there is one.
std::optional<std::string> unexpected_word_text(const CLI::App& root) {
  for (const CLI::App* command = &root;; command = command->get_subcommands().front()) {
    for (const std::string& word : command->remaining()) {
      if (word == "--") continue;
      if (word.size() > 1 && word.starts_with('-')) return unknown_option_text(*command, word);
      if (!subcommands_of(*command).empty()) return unknown_command_text(*command, word);
      return fmt::format("unexpected argument \"{}\". {}", escape_line(word), help_hint(*command));
    }
    if (command->get_subcommands().empty()) return std::nullopt;
  }
}

// Keeps secrets on the command line from other users, who can read it with `ps` while a command runs.
// Overwrites every URL, and the value of every option that can hold a secret. Call it once the words are copied.
void overwrite_secret_arguments(std::span<char*> arguments) {
  // A NATS URL needs no scheme, and some brokers take a key in the topic.
  constexpr auto kSecretOptions = std::to_array<std::string_view>(
      {"--to", "--from", "--gateway", "--topic", "--enrolment-token", "--notify", "--heartbeat", "--header", "-H"});
  bool is_secret_value = false;
  for (char* argument : arguments) {
    const std::string_view word = argument;
    const std::string_view option = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
    const bool takes_secret = std::ranges::count(kSecretOptions, option) > 0;
    const bool is_secret = is_secret_value || word.find("://") != std::string_view::npos;
    const std::size_t visible = takes_secret ? option.size() : is_secret ? 0 : word.size();
    is_secret_value = takes_secret && option.size() == word.size();
    std::fill(argument + visible, argument + word.size(), '*');
  }
}

// The help of `holdfast` itself, with the commands grouped by task and the daily ones first. Only the mode `All`,
// which `holdfast help` uses, lists every command.
class GroupedHelp : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const override;
};

// A command that no group names is listed last.
std::string GroupedHelp::make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const {
  if (app->get_parent() != nullptr) return Formatter::make_subcommands(app, mode);
  const std::vector<std::pair<const char*, std::vector<const char*>>> groups = {
      {"Daily commands", {"status", "tail", "subjects", "sync", "send", "alert", "reload"}},
      {"Setup commands", {"demo", "init", "add", "remove", "check", "preview", "certify", "notify", "run", "install"}},
      {"Record commands", {"spool", "quarantine", "audit", "refill", "replay"}},
      {"Delivery commands", {"target", "uplink", "carry"}},
      {"Fleet commands", {"fleet", "outbox", "gateway", "image"}},
      {"Key commands", {"keygen", "key"}}};
  const bool lists_all = mode == CLI::AppFormatMode::All;
  std::vector<const CLI::App*> others = subcommands_of(*app);
  std::string text;
  for (const auto& [title, names] : groups) {
    std::string lines;
    for (const char* name : names) {
      if (!lists_all && std::ranges::find(kFirstCommands, name) == std::end(kFirstCommands)) continue;
      const CLI::App* command = find_subcommand(*app, name);
      if (std::erase(others, command) > 0) lines += make_subcommand(command);
    }
    if (!lines.empty()) text += "\n" + std::string(title) + ":\n" + lines;
  }
  if (!lists_all) return text + "\nRun `holdfast help` for all commands, such as those for fleets, uplinks and keys.\n";
  text += "\nOther commands:\n";
  for (const CLI::App* command : others) text += make_subcommand(command);
  return text;
}

}  // namespace

std::string config_file_at(const std::string& path, const char* preferred, const char* other) {
  const std::filesystem::path directory(path);
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error)) return path;
  const bool only_other =
      !std::filesystem::exists(directory / preferred, error) && std::filesystem::exists(directory / other, error);
  return (directory / (only_other ? other : preferred)).string();
}

bool belongs_to_caller(const std::filesystem::path& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 && facts.st_uid == ::geteuid();
}

std::string unknown_command_text(const CLI::App& parent, const std::string& word) {
  std::string similar;
  for (const CLI::App* command : similar_commands(parent, word))
    similar += fmt::format("{}`{}`", similar.empty() ? "" : " or ", command_path(*command));
  return fmt::format("unknown command \"{}\". {}", escape_line(word),
                     similar.empty() ? help_hint(parent) : "Did you mean " + similar + '?');
}

CommandTree::CommandTree()
    : app_("holdfast: stores messages on disk and forwards them when the uplink is available", "holdfast") {
  if (const char* file = std::getenv("HOLDFAST_CONFIG"); file != nullptr && *file != '\0') named_config_ = file;
  if (named_config_) common_.config = *named_config_;
  add_config(app_);
  app_.formatter(std::make_shared<GroupedHelp>());
  app_.get_formatter()->column_width(26);
  app_.require_subcommand(0, 1);
  app_.set_version_flag("--version", std::string("holdfast " HOLDFAST_VERSION " (commit ") + build_commit() + ")");
  app_.footer(
      "Exit codes: 0 success, 1 failure (status: something is on hold or lost), 2 usage\n"
      "or configuration error, 75 temporary failure (status: not running).\n"
      "HOLDFAST_CONFIG sets the default configuration file.\n"
      "Run `holdfast help COMMAND` for options and examples.");
}

void CommandTree::add_config(CLI::App& command) {
  command.add_option("-c,--config", common_.config, "Configuration file, or its directory")
      ->type_name("FILE")
      ->capture_default_str();
}

void CommandTree::choose_config(const CLI::App& command) {
  if (common_.config != kConfigNotNamed) named_config_ = common_.config;
  if (named_config_) {
    common_.config = config_file_at(*named_config_, kInitConfigFile, kGatewayConfigFile);
    return;
  }
  common_.config = CommonOptions().config;
  // A gateway's command has another default.
  const CLI::Option* option = command.get_option_no_throw("--config");
  if (option != nullptr && option->get_default_str() == common_.config) common_.config = default_config(common_.config);
}

CLI::App* CommandTree::add(CLI::App& parent, const std::string& name, const std::string& what,
                           const std::string& examples) {
  CLI::App* command = parent.add_subcommand(name, what);
  command->footer("Examples:\n" + examples);
  return command;
}

CLI::App* CommandTree::add_configured(CLI::App& parent, const std::string& name, const std::string& what,
                                      const std::string& examples) {
  CLI::App* command = add(parent, name, what, examples);
  add_config(*command);
  return command;
}

CLI::App& CommandTree::add_group(const std::string& name, const std::string& what) {
  CLI::App* group = app_.add_subcommand(name, what);
  group->require_subcommand(0, 1);
  add_config(*group);
  return *group;
}

void CommandTree::add_json(CLI::App* command) {
  command->add_flag("--json", common_.json, "Print JSON");
}

void CommandTree::add_key_file(CLI::App* command) {
  command->add_option("--key-file", common_.key_file, "Key file to use if the service is not running")
      ->type_name("FILE");
}

void CommandTree::on_run(CLI::App* command, std::function<int()> action) {
  command->callback([this, command, action = std::move(action)] {
    if (command->get_subcommands().empty()) chosen_ = action;
  });
}

int CommandTree::run(int argc, char** argv) {
  if (argc > 1 && argv[1] == kCompleteCommand) {
    put(complete_words(*this, std::vector<std::string>(argv + 2, argv + argc)));
    return kExitGood;
  }
  const std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  if (const auto missing = missing_value_text(app_, words)) return fail({ErrorKind::invalid, *missing}, kExitUsage);
  common_.config = kConfigNotNamed;
  try {
    app_.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    const auto unexpected = error.get_exit_code() == 0 ? std::nullopt : unexpected_word_text(app_);
    if (unexpected) return fail({ErrorKind::invalid, *unexpected}, kExitUsage);
    return app_.exit(error) == 0 ? kExitGood : kExitUsage;
  }
  overwrite_secret_arguments({argv + std::min(argc, 1), argv + argc});
  const CLI::App* named = &app_;
  while (!named->get_subcommands().empty()) named = named->get_subcommands().front();
  if (chosen_) {
    choose_config(*named);
    return chosen_();
  }
  // No command was named: list those of the group that was.
  if (named != &app_) say("holdfast: `" + command_path(*named) + "` needs one of the subcommands below");
  std::fputs(named->help().c_str(), stderr);
  return kExitUsage;
}

std::vector<const CLI::App*> subcommands_of(const CLI::App& parent) {
  return parent.get_subcommands([](const CLI::App* command) { return !command->get_group().empty(); });
}

const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name) {
  const auto found = parent.get_subcommands([&](const CLI::App* command) { return command->check_name(name); });
  return found.empty() ? nullptr : found.front();
}

std::string command_path(const CLI::App& command) {
  const CLI::App* parent = command.get_parent();
  return parent == nullptr ? command.get_name() : command_path(*parent) + ' ' + command.get_name();
}

}  // namespace holdfast
