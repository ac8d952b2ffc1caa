#include "appliance/service/config/installation.h"

#include <sys/stat.h>

#include <cerrno>
#include <optional>
#include <string>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/config_sections.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/environment.h"
#include "spool/fs/transient_path.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

// A directory that this user may not enter counts as well: it belongs to the service.
bool holds_spool(const std::string& state_dir) {
  struct stat facts{};
  if (::stat(state_dir.c_str(), &facts) != 0) return false;
  for (const char* manifest : {"/spool/manifest.0", "/spool/manifest.1"}) {
    if (::stat((state_dir + manifest).c_str(), &facts) == 0 || errno == EACCES) return true;
  }
  return false;
}

std::optional<std::string> site_of_spool(const std::string& state_dir) {
  const auto files = open_posix_file_system(state_dir + "/spool");
  if (!files) return std::nullopt;
  const auto site = stored_site(**files);
  return site ? std::optional(*site) : std::nullopt;
}

void read_state_dir(ConfigTable& in, std::string& state_dir) {
  const std::string written = in.written("state_dir");
  if (!mentions_variable(written) || path_rule(written) != nullptr || !holds_spool(written)) {
    in.text("state_dir", state_dir, path_rule);
    return;
  }
  state_dir = written;
  in.warn("state_dir",
          "is used as written, without expanding variables, because that directory holds the spool; to expand them, "
          "stop the service and rename the directory");
}

// The existing spool's site, where it must replace the expanded text.
std::optional<std::string> site_to_keep(ConfigTable& in, const std::string& state_dir) {
  const std::string written = in.written("site");
  if (!mentions_variable(written)) return std::nullopt;
  auto stored = site_of_spool(state_dir);
  if (!stored) return std::nullopt;
  if (*stored == written) {
    in.warn("site",
            "stays \"" + written +
                "\", without expanding variables, because the spool was created with that name; devices that "
                "share a site can lose each other's messages as duplicates, so write this device's own name here");
    return stored;
  }
  const ExpandedText expansion = expand_environment(written);
  if (expansion.unset.empty()) return std::nullopt;
  in.warn("site", "the environment variable " + expansion.unset.front() + " is not set; keeping the spool's site, \"" +
                      *stored + '"');
  return stored;
}

// The spool's site is no substitute for a missing file: the spool may have been copied from another device.
void read_site_file(ConfigTable& in, ApplianceConfig& appliance, TextRule rule) {
  appliance.site = "unnamed";  // so that the rest of the file can be checked
  if (in.has("site")) return in.complain("site", "conflicts with site_file; keep one of them", "site_file");
  std::string path;
  if (!in.text("site_file", path, path_rule) || path_rule(path) != nullptr) return;
  if (struct stat facts{}; ::stat(path.c_str(), &facts) != 0 && errno == ENOENT)
    return in.complain("site_file", path +
                                        " does not exist; write this device's name into it. In an image, run `holdfast "
                                        "image prepare`, and the first boot creates it");
  SecretFile file(path);
  const auto site = file.read();
  if (!site) return in.complain("site_file", secret_problem(site.error()));
  if (const char* wanted = rule(*site)) return in.complain("site_file", "the name in " + path + ' ' + wanted);
  appliance.site = *site;
}

}  // namespace

void read_gateway_site(ConfigTable& in, ApplianceConfig& appliance) {
  if (in.has("site_file")) return read_site_file(in, appliance, site_rule);
  in.text("site", appliance.site, site_rule);
}

void check_gateway_installation(ConfigTable& top, const ApplianceConfig& appliance, Findings& findings) {
  if (const auto why = why_transient(appliance.state_dir))
    findings.error(appliance.lines, "state_dir", appliance.state_dir + ' ' + *why + "; choose a lasting directory");
  if (holds_spool(appliance.state_dir)) top.keep_unset_variables();
}

std::string site_file_of(const std::string& config_file) {
  std::string path;
  const auto file = read_config_text(config_file);
  if (!file || file->text.size() > kMaxConfigBytes) return path;
  Findings ignored;
  const auto read = [&](ConfigTable& top) {
    top.section("appliance", false, [&](ConfigTable& in) { in.text("site_file", path, path_rule); });
  };
  (void)ConfigTable::parse(file->text, ignored, read, file->directory);
  return path_rule(path) == nullptr && !mentions_variable(path) ? path : "";
}

void read_installation(ConfigTable& in, ApplianceConfig& appliance, TextRule site_rule) {
  read_state_dir(in, appliance.state_dir);
  if (const auto why = why_transient(appliance.state_dir))
    in.complain("state_dir", appliance.state_dir + ' ' + *why + "; remove the key to use /var/lib/holdfast");
  const bool has_spool = holds_spool(appliance.state_dir);
  if (has_spool) in.keep_unset_variables();
  if (in.has("site_file")) return read_site_file(in, appliance, site_rule);
  if (has_spool) {
    const auto site = site_to_keep(in, appliance.state_dir);
    if (site && site_rule(*site) == nullptr) {
      appliance.site = *site;
      return;
    }
  }
  in.required_text("site", appliance.site, site_rule);
  const std::string written = in.written("site");
  if (written.find('$') != std::string::npos && !mentions_variable(written))
    in.warn("site",
            "is used as written, so every device with this file gets the same site; write a variable as ${NAME}");
}

}  // namespace holdfast
