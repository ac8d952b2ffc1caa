#include "appliance/config/drop_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

// Each link on the way counts, because its file may not exist yet, and files beside a named one can be read too.
bool leads_into(std::filesystem::path path, const std::string& drop) {
  constexpr int kMostLinks = 40;  // as in the kernel
  for (int links = 0; links <= kMostLinks; ++links) {
    if (resolves_into(path.string(), drop) || resolves_into(path.parent_path().string(), drop)) return true;
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(path, error);
    if (error) return false;
    path = path.parent_path() / target;
  }
  return false;
}

bool is_drop_directory_key(const Config& config, const ConfiguredPath& named) {
  return named.key == "source.directory" && std::ranges::any_of(config.sources, [&](const SourceConfig& source) {
           return std::any_cast<DropDirectory>(&source.origin) != nullptr && source.lines.of("directory") == named.line;
         });
}

// A topic or a URL's path can look like a path too.
bool names_file(const ConfiguredPath& named) {
  std::error_code ignored;
  return named.certain || std::filesystem::is_regular_file(named.path, ignored);
}

void check_drop_directory(const Config& config, const SourceConfig& source, const std::string& drop,
                          const ConfigPlaces& places, Findings& findings) {
  bool found = false;  // one error says it all
  const auto refuse_if = [&](bool overlaps, const std::string& what) {
    if (overlaps && !std::exchange(found, true))
      findings.error(
          source.lines, "directory",
          fmt::format("overlaps {}, whose files would be sent and deleted; use a directory of its own", what));
  };
  const auto holds = [&](const std::string& path) { return !path.empty() && leads_into(path, drop); };
  const auto overlaps = [&](const std::string& path) { return holds(path) || resolves_into(drop, path); };

  refuse_if(holds(config.appliance.state_dir) || overlaps(spool_directory(config)) ||
                overlaps(config.appliance.state_dir + "/carry"),
            "appliance.state_dir");
  refuse_if(holds(places.directory) || holds(places.file), "the directory of the configuration file");
  for (const TargetConfig& target : config.targets) {
    const std::string out = target.factory->local_directory();
    refuse_if(!out.empty() && overlaps(out), fmt::format("the directory of target \"{}\"", target.name));
  }
  for (const ConfiguredPath& named : places.named) {
    if (!found && !is_drop_directory_key(config, named) && names_file(named) && holds(named.path))
      findings.error(
          source.lines, "directory",
          fmt::format("contains {} (line {}), which would be sent and deleted; move that out of the directory",
                      named.key, named.line));
  }
  for (const SourceConfig& earlier : std::span(config.sources.data(), &source)) {
    const auto* other = std::any_cast<DropDirectory>(&earlier.origin);
    if (other != nullptr && overlaps(other->path))
      findings.error(source.lines, "directory",
                     fmt::format("overlaps the directory of source \"{}\"; give each source its own{}", earlier.name,
                                 earlier.lines.elsewhere("directory")));
  }
}

}  // namespace

void check_drop_directories(const Config& config, const ConfigPlaces& places, Findings& findings) {
  for (const SourceConfig& source : config.sources) {
    if (const auto* drop = std::any_cast<DropDirectory>(&source.origin))
      check_drop_directory(config, source, drop->path, places, findings);
  }
}

}  // namespace holdfast
