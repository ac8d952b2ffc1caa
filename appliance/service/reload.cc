#include "appliance/service/reload.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "appliance/service/config/drop_rules.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/source_files.h"
#include "appliance/service/config/surroundings.h"
#include "forwarder/net/file_stamp.h"
#include "forwarder/settings/config_values.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

struct Listener {
  ListenAddress address;
  const KeyLines* lines;
};

std::vector<Listener> listeners_of(const Config& config) {
  std::vector<Listener> listeners;
  for (const SourceConfig& source : config.sources) {
    if (const auto address = source.listen) listeners.push_back({*address, &source.lines});
  }
  if (const auto& address = config.web.listen) listeners.push_back({*address, &config.web.lines});
  return listeners;
}

void check_new_listeners(const Config& running, const Config& next, Findings& findings) {
  const std::vector<Listener> own = listeners_of(running);
  for (const Listener& listener : listeners_of(next)) {
    // A port that this process holds will be free, so only the host can be tested.
    const bool held =
        std::ranges::any_of(own, [&](const Listener& one) { return one.address.overlaps(listener.address); });
    const auto same = [&](const Listener& one) { return one.address == listener.address; };
    if (std::ranges::any_of(own, same)) continue;
    const auto possible = can_listen(held ? ListenAddress{listener.address.host, 0} : listener.address);
    if (!possible) findings.error(*listener.lines, "listen", possible.error().text);
  }
}

// An unreadable file is only a warning in `check`, which may run as another user. Here it would stop the intake.
void check_listener_files(const Config& next, Findings& findings) {
  Findings files;
  for (const SourceConfig& source : next.sources) {
    if (source.listen) check_source_files(source, files);
  }
  for (const Finding& finding : files.warnings()) {
    if (finding.is_unreadable) findings.error(finding.line, finding.key, finding.text);
  }
}

void check_same_key(const Config& next, const SecretKey& key, Findings& findings) {
  const char* name = next.key.credential.empty() ? "key_file" : "credential";
  const auto found = read_key(next.key, ::geteuid());
  if (!found) return findings.error(next.spool_lines, name, found.error().text);
  if (found->id() == key.id()) return;
  findings.error(next.spool_lines, name,
                 fmt::format("holds key {}, but the spool was opened with key {}; restore that key, and use `holdfast "
                             "key rotate` to change it",
                             found->id(), key.id()));
}

// Spool::open() would refuse such a directory for the previous configuration too, which would end the service.
Result<void> check_spool_directory(const Config& next) {
  const std::string directory = spool_directory(next);
  const auto files = open_posix_file_system(directory);
  if (!files) return files.error();
  const auto root = (*files)->inspect("");
  if (!root) return root.error();
  if (root->ours && (root->mode & 077U) == 0) return {};
  return Error{ErrorKind::invalid, directory + " must belong to the service's user and have mode 0700"};
}

void check_same_spool(const Config& running, const Config& next, Findings& findings) {
  if (!is_same_path(running.appliance.state_dir, next.appliance.state_dir))
    return findings.error(next.appliance.lines, "state_dir",
                          fmt::format("cannot change in a reload, because queued records would stay behind in {}; stop "
                                      "the service, move the directory and start it again",
                                      running.appliance.state_dir));
  if (const auto usable = check_spool_directory(next); !usable)
    findings.error(next.appliance.lines, "state_dir", usable.error().text);
}

std::string stamps_text(const std::vector<std::string>& files) {
  std::string text;
  for (const std::string& file : files) {
    const FileStamp stamp = file_stamp(file);
    text += fmt::format("{} {} {} {} {}\n", stamp.device, stamp.inode, stamp.size, stamp.changed_ns, stamp.touched_ns);
  }
  return text;
}

void note_source_settings(ServiceConfig& service) {
  const Config& config = service.config();
  // A gateway's source must never be replaced, not even if a time limit below passes.
  if (service.extension != nullptr) {
    service.source_settings[config.sources.front().id] = "";
    return;
  }
  ConfigValues tables = config_values(service.text, "name");  // a source is identified by what it reads
  for (std::size_t index = 0; index < config.sources.size(); ++index) {
    const SourceConfig& source = config.sources[index];
    const std::string address = source.factory->address();
    const auto needs = source.factory->dependencies(config.appliance.site);
    const auto stamps = file_call_result(address, [files = needs.files] { return stamps_text(files); });
    if (!stamps || source.find_overlap || !source.unset_variable.empty()) continue;
    service.source_settings[source.id] =
        fmt::format("{}\n{}\n{}\n{}\n{}", needs.uses_name ? source.name : "", tables[fmt::format("source.{}", index)],
                    address, needs.settings, *stamps);
  }
}

// A share that hangs the overlap check must not stop a source that has passed it with the same configuration.
void keep_checked_sources(const ServiceConfig& running, ServiceConfig& next) {
  if (next.text != running.text) return;
  for (const SourceConfig& source : next.config().sources) {
    const auto settings = running.settings_of(source.id);
    if (source.find_overlap && settings) next.source_settings[source.id] = *settings;
  }
}

// A gateway has no source that could wait, and would discard or misroute records that it has confirmed.
void refuse_unset_route_variables(LoadedConfig& loaded) {
  for (const Finding& warning : loaded.warnings) {
    if (loaded.config.takes_custody && warning.unset_variable && warning.key.starts_with("route."))
      loaded.errors.push_back({warning.line, warning.key, "has an environment variable that is not set; set it"});
  }
}

// A reload cannot supply one, so it would only stop a source or target that works.
void check_new_variables(const LoadedConfig& running, const LoadedConfig& next, Findings& findings) {
  for (const Finding& warning : next.warnings) {
    const auto is_same = [&](const Finding& old) { return old.key == warning.key && old.text == warning.text; };
    if (warning.unset_variable && std::ranges::none_of(running.warnings, is_same))
      findings.error(warning.line, warning.key,
                     "has an environment variable that the running service lacks; set it, and restart the service");
  }
}

}  // namespace

std::string current_config_text(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  struct stat facts{};
  if (!file || ::fstat(file.get(), &facts) != 0 || !S_ISREG(facts.st_mode)) return "";
  if (std::cmp_greater(facts.st_size, kMaxConfigBytes)) return "";
  std::string text(static_cast<std::size_t>(facts.st_size), '\0');
  const ssize_t got = ::read(file.get(), text.data(), text.size());
  text.resize(static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
  return text;
}

bool is_same_path(const std::string& first, const std::string& second) {
  struct stat one{};
  struct stat other{};
  return first == second || (::stat(first.c_str(), &one) == 0 && ::stat(second.c_str(), &other) == 0 &&
                             one.st_dev == other.st_dev && one.st_ino == other.st_ino);
}

bool ServiceConfig::file_has_changed() const {
  return current_config_text(file) != text;
}

std::optional<std::string> ServiceConfig::settings_of(const std::string& source_id) const {
  const auto found = source_settings.find(source_id);
  return found == source_settings.end() ? std::nullopt : std::optional(found->second);
}

ServiceConfig load_service_config(const std::string& file, const std::string& key_file, ServiceExtension* extension) {
  std::error_code failed;
  const std::string absolute = std::filesystem::absolute(file, failed);
  // The text is read first: an edit in between then raises an alert instead of going unnoticed.
  ServiceConfig service{failed ? file : absolute, key_file, current_config_text(file),
                        extension != nullptr ? extension->load(file) : load_config(file)};
  service.extension = extension;
  if (!key_file.empty()) service.loaded.config.key = {key_file, ""};
  check_drop_links(service.loaded);
  refuse_unset_route_variables(service.loaded);
  if (service.loaded.ok()) note_source_settings(service);
  return service;
}

ReloadCandidate prepare_reload(const ServiceConfig& running, const SecretKey& key) {
  ReloadCandidate candidate{load_service_config(running.file, running.key_file, running.extension), {}, {}};
  const auto add = [&](const std::vector<Finding>& findings, std::vector<std::string>& lines) {
    for (const Finding& finding : findings) lines.push_back(finding_text(running.file, finding));
  };
  const LoadedConfig& loaded = candidate.next.loaded;
  add(loaded.errors, candidate.errors);
  if (loaded.errors_left_out > 0)
    candidate.errors.push_back(fmt::format("{}: and {} more", running.file, loaded.errors_left_out));
  if (!loaded.ok()) return candidate;
  keep_checked_sources(running, candidate.next);

  Findings findings;
  check_same_spool(running.config(), loaded.config, findings);
  check_same_key(loaded.config, key, findings);
  check_listener_files(loaded.config, findings);
  check_new_variables(running.loaded, loaded, findings);
  // It reads the key and those files too, and would repeat the errors.
  if (findings.errors().empty()) check_surroundings(loaded.config, findings);
  check_new_listeners(running.config(), loaded.config, findings);
  add(findings.errors(), candidate.errors);
  add(loaded.warnings, candidate.warnings);
  add(findings.warnings(), candidate.warnings);
  return candidate;
}

void log_config_findings(Log& log, const std::string& file, const LoadedConfig& loaded) {
  for (const Finding& finding : loaded.errors)
    log.error("configuration", {{"what", OwnWords{finding_text(file, finding)}}});
  if (loaded.errors_left_out > 0) log.error("configuration", {{"more_errors", std::uint64_t{loaded.errors_left_out}}});
  if (!loaded.ok()) return;
  for (const Finding& finding : loaded.warnings)
    log.warning("configuration", {{"what", OwnWords{finding_text(file, finding)}}});
}

}  // namespace holdfast
