// Sources: systemd.unit(5), systemd.syntax(7) and systemd.exec(5).
#include "appliance/service/config/service_unit.h"

#include <grp.h>
#include <pwd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "appliance/service/config/writer_name.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr const char* kDefaultUnitPath =
    "/etc/systemd/system.control:/run/systemd/system.control:/etc/systemd/system:/run/systemd/system:"
    "/usr/local/lib/systemd/system:/usr/lib/systemd/system:/lib/systemd/system";

constexpr int kMostServiceGroups = 1024;  // far more than a service has

// The C library's functions apply to every thread, and so wait for one that hangs in a network share.
#ifdef SYS_setresuid32
constexpr long kSetGroups = SYS_setgroups32, kSetGroupIds = SYS_setregid32, kSetUserIds = SYS_setresuid32;
#else
constexpr long kSetGroups = SYS_setgroups, kSetGroupIds = SYS_setregid, kSetUserIds = SYS_setresuid;
#endif

const group* find_unit_group(const std::string& name) {
  const auto number = parse_decimal<gid_t>(name);
  return number ? ::getgrgid(*number) : ::getgrnam(name.c_str());
}

std::vector<std::filesystem::path> unit_search_path() {
  const char* given = std::getenv("SYSTEMD_UNIT_PATH");
  std::string list = given != nullptr ? given : kDefaultUnitPath;
  if (list.ends_with(':')) list += kDefaultUnitPath;
  std::vector<std::filesystem::path> directories;
  std::istringstream entries(list);
  for (std::string entry; std::getline(entries, entry, ':');) {
    if (!entry.empty()) directories.emplace_back(entry);
  }
  return directories;
}

std::string text_of_unit_file(const std::filesystem::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// Without comments and blank lines, and with continued lines joined.
std::vector<std::string> unit_file_lines(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream input(text);
  std::string joined;
  for (std::string raw; std::getline(input, raw);) {
    const std::string_view line = trim_blanks(raw);
    if (line.starts_with('#') || line.starts_with(';')) continue;
    joined += line;
    if (line.ends_with('\\')) {
      joined.back() = ' ';
    } else if (!joined.empty()) {
      lines.push_back(std::exchange(joined, {}));
    }
  }
  if (!joined.empty()) lines.push_back(std::move(joined));
  return lines;
}

void append_unit_words(std::string_view text, std::vector<std::string>& words) {
  std::string word;
  char quote = '\0';
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '\\' && at + 1 < text.size()) {
      word += text[++at];
    } else if (quote != '\0' ? c == quote : c == '"' || c == '\'') {
      quote = quote == '\0' ? c : '\0';
    } else if (quote != '\0' || (c != ' ' && c != '\t')) {
      word += c;
    } else if (!word.empty()) {
      words.push_back(std::exchange(word, {}));
    }
  }
  if (!word.empty()) words.push_back(std::move(word));
}

// The key is empty if the line is no assignment.
std::pair<std::string, std::string> split_unit_assignment(std::string_view line) {
  const std::size_t equals = line.find('=');
  if (equals == std::string_view::npos) return {};
  return {std::string(trim_blanks(line.substr(0, equals))), std::string(trim_blanks(line.substr(equals + 1)))};
}

void read_environment_file(const std::string& path, std::map<std::string, std::string>& into) {
  for (const std::string& line : unit_file_lines(text_of_unit_file(path))) {
    auto [name, value] = split_unit_assignment(line);
    const bool is_quoted = value.size() >= 2 && (value[0] == '"' || value[0] == '\'') && value.back() == value[0];
    if (!name.empty()) into[name] = is_quoted ? value.substr(1, value.size() - 2) : value;
  }
}

// An entry can be followed by ":" and the name of a link to it.
std::vector<std::string> unit_directories_below(const char* parent, std::vector<std::string> entries) {
  for (std::string& entry : entries) entry = parent + entry.substr(0, entry.find(':'));
  return entries;
}

// systemd replaces $NAME as a whole word with any number of words, and ${NAME} anywhere in a word.
std::vector<std::string> expanded_unit_command(const ServiceUnit& unit) {
  std::map<std::string, std::string> variables = unit.environment();
  std::vector<std::string> command;
  for (std::string word : unit.words("ExecStart")) {
    if (word.starts_with('$') && !word.starts_with("${")) {
      append_unit_words(variables[word.substr(1)], command);
      continue;
    }
    for (std::size_t at = word.find("${"); at != std::string::npos; at = word.find("${", at)) {
      const std::size_t end = word.find('}', at);
      if (end == std::string::npos) break;
      const std::string& value = variables[word.substr(at + 2, end - at - 2)];
      word.replace(at, end + 1 - at, value);
      at += value.size();
    }
    command.push_back(std::move(word));
  }
  return command;
}

std::string option_of_unit_command(const ServiceUnit& unit, const std::string& option) {
  const std::string joined = option + '=';
  const std::vector<std::string> command = expanded_unit_command(unit);
  for (std::size_t at = 1; at < command.size(); ++at) {
    if (command[at].starts_with(joined)) return command[at].substr(joined.size());
    if (command[at - 1] == option) return command[at];
  }
  return "";
}

}  // namespace

std::optional<ServiceUser> user_of_unit(const ServiceUnit& unit) {
  const std::string named = unit.value("User");
  const auto number = parse_decimal<uid_t>(named);
  const passwd* account = number || named.empty() ? ::getpwuid(number.value_or(0)) : ::getpwnam(named.c_str());
  if (account == nullptr) return std::nullopt;
  ServiceUser user{account->pw_name, "", account->pw_uid, account->pw_gid, std::vector<gid_t>(kMostServiceGroups)};
  const std::string named_group = unit.value("Group");
  const group* primary = named_group.empty() ? ::getgrgid(user.group) : find_unit_group(named_group);
  if (primary == nullptr) return std::nullopt;
  user.group = primary->gr_gid;
  user.group_name = primary->gr_name;

  int count = kMostServiceGroups;
  (void)::getgrouplist(user.name.c_str(), user.group, user.groups.data(), &count);
  user.groups.resize(static_cast<std::size_t>(std::clamp(count, 0, kMostServiceGroups)));
  for (const std::string& name : unit.words("SupplementaryGroups")) {
    if (const group* further = find_unit_group(name)) user.groups.push_back(further->gr_gid);
  }
  return user;
}

// The saved user id stays root's, which allows the way back.
ActingAsUser::ActingAsUser(const ServiceUser& user)
    : real_user_(::getuid()), real_group_(::getgid()), effective_group_(::getegid()) {
  succeeded_ = ::geteuid() == user.id;
  if (succeeded_ || ::geteuid() != 0) return;
  const int count = std::max(::getgroups(0, nullptr), 0);
  groups_.resize(static_cast<std::size_t>(count));
  if (::getgroups(count, groups_.data()) != count) return;
  changed_ = ::syscall(kSetGroups, user.groups.size(), user.groups.data()) == 0;
  succeeded_ = changed_ && ::syscall(kSetGroupIds, user.group, user.group) == 0 &&
               ::syscall(kSetUserIds, user.id, user.id, 0) == 0;
  if (!succeeded_) restore();
}

ActingAsUser::~ActingAsUser() {
  restore();
}

void ActingAsUser::restore() {
  if (!std::exchange(changed_, false)) return;
  const bool restored = ::syscall(kSetUserIds, real_user_, 0, 0) == 0 &&
                        ::syscall(kSetGroupIds, real_group_, effective_group_) == 0 &&
                        ::syscall(kSetGroups, groups_.size(), groups_.data()) == 0;
  CHECK(restored);
}

std::optional<ServiceUnit> ServiceUnit::find(const std::string& name) {
  std::vector<std::string> drop_in_directories{name + ".d"};
  if (const std::size_t dash = name.rfind('-'); dash != std::string::npos)
    drop_in_directories.push_back(name.substr(0, dash) + "-.service.d");
  drop_in_directories.emplace_back("service.d");

  std::vector<std::string> texts;
  std::map<std::string, std::filesystem::path> drop_ins;  // applied by name; of equal names, the first found counts
  for (const std::filesystem::path& directory : unit_search_path()) {
    std::error_code error;
    if (texts.empty() && std::filesystem::exists(directory / name, error))
      texts.push_back(text_of_unit_file(directory / name));
    for (const std::string& below : drop_in_directories) {
      for (std::filesystem::directory_iterator entry(directory / below, error), end; entry != end;
           entry.increment(error)) {
        if (entry->path().extension() == ".conf")
          drop_ins.try_emplace(entry->path().filename().string(), entry->path());
      }
    }
  }
  if (texts.empty()) return std::nullopt;
  texts.reserve(1 + drop_ins.size());
  for (const auto& drop_in : drop_ins) texts.push_back(text_of_unit_file(drop_in.second));
  return ServiceUnit(name, texts);
}

ServiceUnit::ServiceUnit(std::string name, const std::vector<std::string>& texts) : name_(std::move(name)) {
  for (const std::string& text : texts) read(text);
}

void ServiceUnit::read(const std::string& text) {
  bool in_service = false;
  for (const std::string& line : unit_file_lines(text)) {
    if (line.starts_with('[')) in_service = line == "[Service]";
    const auto [key, assigned] = split_unit_assignment(line);
    if (!in_service || key.empty()) continue;
    if (assigned.empty()) {
      settings_.erase(key);
    } else {
      settings_[key].push_back(expand_specifiers(assigned));
    }
  }
}

// Any other specifier stays as it is written.
std::string ServiceUnit::expand_specifiers(std::string_view text) const {
  if (text.find('%') == std::string_view::npos) return std::string(text);
  const std::string host = current_host_name();
  const std::map<char, std::string> meanings{{'%', "%"},
                                             {'H', host},
                                             {'l', host.substr(0, host.find('.'))},
                                             {'m', std::string(trim_blanks(text_of_unit_file("/etc/machine-id")))},
                                             {'n', name_},
                                             {'N', name_.substr(0, name_.rfind('.'))},
                                             {'d', credentials_directory()},
                                             {'E', "/etc"},
                                             {'S', "/var/lib"},
                                             {'t', "/run"}};
  std::string expanded;
  while (!text.empty()) {
    const auto meaning = text.size() >= 2 && text[0] == '%' ? meanings.find(text[1]) : meanings.end();
    expanded += meaning == meanings.end() ? text.substr(0, 1) : std::string_view(meaning->second);
    text.remove_prefix(meaning == meanings.end() ? 1 : 2);
  }
  return expanded;
}

std::string ServiceUnit::value(std::string_view key) const {
  const auto found = settings_.find(key);
  return found == settings_.end() ? "" : found->second.back();
}

bool ServiceUnit::is_on(std::string_view key) const {
  constexpr std::array<std::string_view, 7> kOff{"", "0", "n", "no", "f", "false", "off"};
  const std::string word = value(key);
  return std::ranges::none_of(kOff, [&](std::string_view off) { return equal_ignoring_case(word, off); });
}

std::vector<std::string> ServiceUnit::words(std::string_view key) const {
  std::vector<std::string> all;
  if (const auto found = settings_.find(key); found != settings_.end()) {
    for (const std::string& assigned : found->second) append_unit_words(assigned, all);
  }
  return all;
}

std::string ServiceUnit::config_file() const {
  const std::string file = option_of_unit_command(*this, "--config");
  return file.empty() ? option_of_unit_command(*this, "-c") : file;
}

std::string ServiceUnit::key_file() const {
  const std::string file = option_of_unit_command(*this, "--key-file");
  if (file.empty()) return "";
  std::string directory = value("WorkingDirectory");
  if (directory.starts_with('-')) directory.erase(0, 1);
  return (std::filesystem::path("/") / directory / file).string();
}

std::vector<std::string> ServiceUnit::state_directories() const {
  return unit_directories_below("/var/lib/", words("StateDirectory"));
}

std::vector<std::string> ServiceUnit::runtime_directories() const {
  return unit_directories_below("/run/", words("RuntimeDirectory"));
}

std::string ServiceUnit::credential_file(const std::string& credential) const {
  const auto names_it = [&](const std::string& entry) { return entry.substr(0, entry.find(':')) == credential; };
  if (std::ranges::any_of(words("LoadCredentialEncrypted"), names_it) ||
      std::ranges::any_of(words("SetCredentialEncrypted"), names_it))
    return "";
  std::string file;
  for (const std::string& entry : words("LoadCredential")) {
    if (names_it(entry)) file = entry.substr(std::min(entry.size(), credential.size() + 1));
  }
  return file.starts_with('/') ? file : "";
}

std::map<std::string, std::string> ServiceUnit::environment() const {
  std::map<std::string, std::string> variables{{"CREDENTIALS_DIRECTORY", credentials_directory()}};
  const auto add_list = [&](const char* variable, const std::vector<std::string>& directories) {
    for (const std::string& directory : directories) {
      std::string& list = variables[variable];
      list.append(list.empty() ? "" : ":").append(directory);
    }
  };
  add_list("STATE_DIRECTORY", state_directories());
  add_list("RUNTIME_DIRECTORY", runtime_directories());
  add_list("CONFIGURATION_DIRECTORY", unit_directories_below("/etc/", words("ConfigurationDirectory")));
  if (const std::string user = value("User"); !user.empty()) variables["USER"] = variables["LOGNAME"] = user;
  for (const std::string& word : words("Environment")) {
    const auto [variable, assigned] = split_unit_assignment(word);
    if (!variable.empty()) variables[variable] = assigned;
  }
  for (const std::string& file : words("EnvironmentFile"))
    read_environment_file(file.substr(file.starts_with('-') ? 1 : 0), variables);
  return variables;
}

std::vector<ServiceUnit> installed_units() {
  std::vector<ServiceUnit> units;
  for (const char* name : {kDeviceUnit, kGatewayUnit}) {
    if (auto unit = ServiceUnit::find(name)) units.push_back(std::move(*unit));
  }
  return units;
}

std::optional<ServiceUnit> unit_that_runs(const std::string& config_file) {
  std::error_code error;
  const std::filesystem::path file = std::filesystem::absolute(config_file, error).lexically_normal();
  const bool may_be_staged = file.parent_path().filename().string().starts_with('.');
  for (ServiceUnit& unit : installed_units()) {
    const std::filesystem::path own = unit.config_file();
    const bool is_staged = may_be_staged && own.filename() == file.filename() &&
                           std::filesystem::equivalent(own.parent_path(), file.parent_path().parent_path(), error);
    if (is_staged || std::filesystem::equivalent(own, config_file, error)) return std::move(unit);
  }
  return std::nullopt;
}

}  // namespace holdfast
