#include "appliance/cli/tree/completion.h"

#include <algorithm>
#include <sstream>
#include <utility>
#include <vector>

#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/control/record_filter.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kBashScript =
    R"script(# bash completion for holdfast. Load it with: eval "$(holdfast completion bash)"
_holdfast() {
  local -a words=() lines=()
  local i line
  # bash splits reason=no_route into three words.
  for ((i = 1; i <= COMP_CWORD; i++)); do
    if ((i > 1)) && [[ ${COMP_WORDS[i]} == = || (${COMP_WORDS[i - 1]} == = && -n ${COMP_WORDS[i]}) ]]; then
      words[-1]+=${COMP_WORDS[i]}
    else
      words+=("${COMP_WORDS[i]}")
    fi
  done
  mapfile -t lines < <("${1/#\~/$HOME}" __complete "${words[@]/#\~\//$HOME/}" 2>/dev/null)
  COMPREPLY=()
  if [[ ${lines[0]-} == files ]]; then
    compopt -o default
    return
  fi
  local typed=${words[-1]%"$2"}
  for line in "${lines[@]:1}"; do
    line=${line%%$'\t'*}
    COMPREPLY+=("${line#"$typed"}")
  done
  if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *= ]]; then compopt -o nospace; fi
}
complete -F _holdfast holdfast
)script";

constexpr std::string_view kZshScript = R"script(#compdef holdfast
# zsh completion for holdfast. After compinit, load it with: eval "$(holdfast completion zsh)"
_holdfast() {
  local -a typed lines whole keys
  local line
  typed=("${(@Q)words[1,CURRENT]}")
  typed=("${(@)typed/#\~\//$HOME/}")
  lines=("${(@f)$("$typed[1]" __complete "${(@)typed[2,-1]}" 2>/dev/null)}")
  if [[ $lines[1] == files ]]; then
    compset -P '--[a-z-]#='
    _files
    return
  fi
  for line in "${(@)lines[2,-1]}"; do
    line=${${line/$'\t'/:}%:}
    if [[ ${line%%:*} == *= ]]; then keys+=("$line"); else whole+=("$line"); fi
  done
  _describe holdfast whole -- keys -S ''
}
if [[ $funcstack[1] == _holdfast && $zsh_eval_context[-1] == loadautofunc ]]; then
  _holdfast "$@"
elif (( $+functions[compdef] )); then
  compdef _holdfast holdfast
fi
)script";

bool takes_value(const CLI::Option& option) {
  return option.get_items_expected_max() > 0;
}

class Completer {
 public:
  explicit Completer(CommandTree& tree) : root_(tree.root()), config_(tree.common().config) {}

  std::string complete(std::span<const std::string> words) {
    if (!words.empty()) {
      for (const std::string& word : words.first(words.size() - 1)) read(word);
      typed_ = words.back();
    }
    const std::size_t sign = typed_.find('=');
    const bool is_option = typed_.starts_with('-');
    if (awaits_value_ != nullptr) {
      offer_values(*awaits_value_);
    } else if (typed_.starts_with("--") && sign != std::string::npos) {
      prefix_ = typed_.substr(0, sign + 1);
      if (const CLI::Option* option = command_->get_option_no_throw(typed_.substr(0, sign))) offer_values(*option);
    } else if (!is_option && !subcommands_of(*command_).empty()) {
      offer_commands(*command_);
    } else if (const CLI::Option* option = is_option ? nullptr : next_positional()) {
      offer_values(*option);
    } else {
      offer_options();
    }
    return files_ ? "files\n" : "words\n" + lines_;
  }

 private:
  void read(const std::string& word) {
    if (awaits_value_ != nullptr) return note_value(*std::exchange(awaits_value_, nullptr), word);
    if (word.size() > 1 && word.starts_with('-')) {
      const std::size_t sign = word.find('=');
      const CLI::Option* option = command_->get_option_no_throw(word.substr(0, sign));
      if (option == nullptr || !takes_value(*option)) return;
      if (sign != std::string::npos) return note_value(*option, word.substr(sign + 1));
      awaits_value_ = option;
    } else if (const CLI::App* next = find_subcommand(*command_, word)) {
      command_ = next;
    } else {
      positionals_.push_back(word);
    }
  }

  void note_value(const CLI::Option& option, const std::string& value) {
    if (option.check_name("--config")) config_ = config_file_at(value, kInitConfigFile, kGatewayConfigFile);
  }

  const CLI::Option* next_positional() const {
    const auto options = command_->get_options([](const CLI::Option* option) { return option->get_positional(); });
    if (positionals_.size() < options.size()) return options[positionals_.size()];
    return !options.empty() && options.back()->get_items_expected_max() > 1 ? options.back() : nullptr;
  }

  void offer(const std::string& word, std::string description = "") {
    if (!(prefix_ + word).starts_with(typed_)) return;
    std::ranges::replace(description, '\n', ' ');
    lines_.append(prefix_).append(word).append("\t").append(description).append("\n");
  }

  void offer_commands(const CLI::App& parent) {
    for (const CLI::App* command : subcommands_of(parent)) offer(command->get_name(), command->get_description());
  }

  void offer_options() {
    for (const CLI::Option* option : command_->get_options()) {
      if (option->get_group().empty()) continue;
      for (const std::string& name : option->get_lnames()) offer("--" + name, option->get_description());
    }
  }

  void offer_targets(const std::string& before) {
    const LoadedConfig loaded = ConfigFile(config_).load_with_spool();
    if (!loaded.ok()) return;
    for (const TargetConfig& target : loaded.config.targets) offer(before + target.name);
  }

  void offer_uplinks() {
    const LoadedConfig loaded = load_config(config_);
    if (!loaded.ok()) return;
    for (const UplinkConfig& uplink : loaded.config.uplinks) offer(uplink.name);
  }

  void offer_filters() {
    const std::string name = command_->get_parent()->get_name() + ' ' + command_->get_name();
    const bool has_reasons = find_command(name).area == SpoolArea::quarantine;
    if (typed_.starts_with("target=")) return offer_targets("target=");
    if (has_reasons && typed_.starts_with("reason=")) {
      for (const std::string_view reason : quarantine_reason_names()) offer("reason=" + std::string(reason));
      return;
    }
    if (typed_.find('=') != std::string::npos) return;
    for (const char* word : {"all", "id=", "sequence=", "site=", "subject=", "target="}) offer(word);
    if (has_reasons) offer("reason=");
  }

  void offer_values(const CLI::Option& option) {
    const std::string type = option.get_type_name();
    if (type == kTargetType) return offer_targets("");
    if (type == kUplinkType) return offer_uplinks();
    if (type == kFilterType) return offer_filters();
    if (type == kCommandType) {
      const CLI::App* named = &root_;
      for (const std::string& word : positionals_) named = named == nullptr ? nullptr : find_subcommand(*named, word);
      if (named != nullptr) offer_commands(*named);
    } else if (const std::size_t open = type.find('{'); open != std::string::npos) {
      // CLI11 describes a choice as TEXT:{bash,zsh}.
      std::istringstream choices(type.substr(open + 1, type.find('}') - open - 1));
      for (std::string choice; std::getline(choices, choice, ',');) offer(choice);
    } else {
      const std::string about = in_lower_case(option.get_description());
      files_ = about.find("file") != std::string::npos || about.find("directory") != std::string::npos;
    }
  }

  const CLI::App& root_;
  const CLI::App* command_ = &root_;
  const CLI::Option* awaits_value_ = nullptr;
  std::vector<std::string> positionals_;
  std::string config_;
  std::string typed_;
  std::string prefix_;  // "--target=" if the value is typed in the same word
  std::string lines_;
  bool files_ = false;
};

}  // namespace

std::string_view completion_script(std::string_view shell) {
  return shell == "zsh" ? kZshScript : kBashScript;
}

std::string complete_words(CommandTree& tree, std::span<const std::string> words) {
  return Completer(tree).complete(words);
}

}  // namespace holdfast
