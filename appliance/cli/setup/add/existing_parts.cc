#include "appliance/cli/setup/add/existing_parts.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>

#include "appliance/cli/setup/new_files.h"
#include "forwarder/bundle/key_files.h"

namespace holdfast {
namespace {

using Section = ConfigDocument::Section;

bool has_entries(const Section& section, const Section& wanted) {
  // The owner may have changed or removed `waited_time`.
  constexpr auto kNotCompared = std::to_array<std::string_view>(
      {"name", "key_file", "inbox", "waited_time", "own_time", "exclude", "needs_line_ending"});
  return section.name == wanted.name && std::ranges::all_of(wanted.entries, [&](const ConfigDocument::Entry& entry) {
           const bool is_generated_token = entry.key == "token_file" && wanted.find("listen") != nullptr;
           if (is_generated_token || std::ranges::count(kNotCompared, entry.key) > 0) return true;
           const ConfigDocument::Entry* own = section.find(entry.key);
           return own != nullptr && own->value == entry.value;
         });
}

// The second variant of "api.login" is "api-2.login".
std::string numbered_name(const std::string& name, std::size_t at, int number) {
  return number == 1 ? name : fmt::format("{}-{}{}", name.substr(0, at), number, name.substr(at));
}

class FileNamer {
 public:
  using Fits = std::function<bool(const std::filesystem::path&)>;

  explicit FileNamer(std::filesystem::path directory) : directory_(std::move(directory)) {}

  // Changes `name` to its first variant that is missing, or exists and `fits`.
  void choose(std::string& name, const Fits& fits) {
    if (name.empty()) return;
    const std::string wanted = name;
    for (int number = 1;; ++number) {
      name = numbered_name(wanted, wanted.find('.', 1), number);
      if (std::ranges::count(chosen_, name) == 0 && (!name_exists(directory_ / name) || fits(directory_ / name))) break;
    }
    chosen_.push_back(name);
  }

  void choose_for(std::string& name, const std::string& line) {
    choose(name, [&](const std::filesystem::path& path) { return has_content(path, line + '\n'); });
  }

 private:
  const std::filesystem::path directory_;
  std::vector<std::string> chosen_;
};

}  // namespace

bool has_settings(const ConfigDocument& document, const Section& section, const std::string& text) {
  const ConfigDocument planned(text);
  const std::vector<const Section*> alike = planned.sections(section.name);
  if (alike.empty() || !has_entries(section, *alike.front())) return false;
  const std::vector<const Section*> children = document.children(section);
  return std::ranges::all_of(planned.children(*alike.front()), [&](const Section* wanted) {
    return std::ranges::any_of(children, [&](const Section* child) { return has_entries(*child, *wanted); });
  });
}

bool has_same_destination(const Section& one, const Section& other) {
  constexpr std::array kPlaces{"type",     "url",    "directory", "host",  "port",    "database",
                               "endpoint", "bucket", "prefix",    "topic", "subject", "dsn"};
  return std::ranges::all_of(kPlaces, [&](const char* key) { return one.text_of(key) == other.text_of(key); });
}

std::string unused_name(const std::string& wanted, const std::vector<std::string>& taken) {
  for (int number = 1;; ++number) {
    std::string name = numbered_name(wanted, wanted.size(), number);
    if (std::ranges::count(taken, name) == 0) return name;
  }
}

void choose_notify_file_names(InitPlan& plan) {
  FileNamer namer(plan.directory);
  namer.choose_for(plan.notify.url_file, plan.notify.url);
  namer.choose_for(plan.notify.heartbeat_file, plan.notify.heartbeat_url);
}

void choose_file_names(InitPlan& plan) {
  plan.name_files();
  FileNamer namer(plan.directory);
  if (const ServerUrl* server = plan.target_server()) namer.choose_for(plan.files.target_login, server->secret);
  if (plan.from) namer.choose_for(plan.files.from_login, plan.from->secret);
  namer.choose(plan.files.token, [](const std::filesystem::path&) { return false; });
  if (!plan.gateway) return;
  namer.choose_for(plan.files.gateway_key, plan.gateway->key.text());
  namer.choose(plan.files.device_key, [&](const std::filesystem::path& path) {
    auto own = read_key_pair_file(path);
    if (!own) return false;
    plan.key_pair = std::make_shared<const KeyPair>(*std::move(own));
    return true;
  });
}

}  // namespace holdfast
