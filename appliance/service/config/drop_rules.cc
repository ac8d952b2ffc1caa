#include "appliance/service/config/drop_rules.h"

#include <fmt/format.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/service/config/source_files.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

// Something that must not be in a drop directory.
struct ProtectedPath {
  enum class Kind : std::uint8_t {
    path,
    possible_file,  // a topic or a URL's path can look like a path too
    tree,           // the drop directory must not be in it either
    drop,           // likewise; another source's, which may hang
  };
  Kind kind;
  std::string path, problem;
  bool may_lie_below = false;  // of a tree: it may be in a subdirectory, because the source enters none

  bool is_tree() const { return kind == Kind::tree || kind == Kind::drop; }
};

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

// No cache answers statvfs().
bool drop_directory_responds(const std::string& drop) {
  return run_file_call(drop, [drop] {
    struct statvfs ignored{};
    (void)::statvfs(drop.c_str(), &ignored);
  });
}

bool overlaps_as_written(const ProtectedPath& other, const std::string& drop) {
  const auto is_within = [](const std::string& path, const std::string& directory) {
    return (path + '/').starts_with(directory.ends_with('/') ? directory : directory + '/');
  };
  if (other.kind == ProtectedPath::Kind::possible_file) return false;
  return (!other.may_lie_below && is_within(other.path, drop)) || (other.is_tree() && is_within(drop, other.path));
}

bool overlaps_on_disk(const ProtectedPath& other, const std::string& drop) {
  std::error_code ignored;
  if (other.kind == ProtectedPath::Kind::possible_file && !std::filesystem::is_regular_file(other.path, ignored))
    return false;
  // That source makes this check itself before it takes a file.
  if (other.kind == ProtectedPath::Kind::drop && !drop_directory_responds(other.path)) return false;
  return (!other.may_lie_below && leads_into(other.path, drop)) || (other.is_tree() && resolves_into(drop, other.path));
}

std::string first_overlap(const std::vector<ProtectedPath>& paths, const std::string& drop,
                          bool (*overlaps)(const ProtectedPath&, const std::string&)) {
  const auto found = std::ranges::find_if(paths, [&](const ProtectedPath& other) { return overlaps(other, drop); });
  return found == paths.end() ? "" : found->problem;
}

bool is_drop_directory_key(const Config& config, const ConfiguredPath& named) {
  return named.key == "source.directory" && std::ranges::any_of(config.sources, [&](const SourceConfig& source) {
           return std::any_cast<DropDirectory>(&source.origin) != nullptr && source.lines.of("directory") == named.line;
         });
}

std::vector<ProtectedPath> protected_paths(const Config& config, const ConfigPlaces& places) {
  using enum ProtectedPath::Kind;
  std::vector<ProtectedPath> paths;
  const auto add = [&](ProtectedPath::Kind kind, const std::string& where, const std::string& what) {
    paths.push_back(
        {kind, where,
         fmt::format("overlaps {}, whose files would be sent and deleted; use a directory of its own", what)});
  };
  add(path, config.appliance.state_dir, "appliance.state_dir");
  add(tree, spool_directory(config), "appliance.state_dir");
  add(tree, config.appliance.state_dir + "/carry", "appliance.state_dir");
  add(path, places.directory, "the directory of the configuration file");
  add(path, places.file, "the directory of the configuration file");
  for (const TargetConfig& target : config.targets)
    add(tree, target.traits().local_directory, fmt::format("the directory of target \"{}\"", target.name));
  for (const ConfiguredPath& named : places.named) {
    if (is_drop_directory_key(config, named)) continue;
    paths.push_back(
        {named.certain ? path : possible_file, named.path,
         fmt::format("contains {} (line {}), which would be sent and deleted; move that out of the directory",
                     named.key, named.line)});
  }
  std::erase_if(paths, [](const ProtectedPath& one) { return one.path.empty(); });
  return paths;
}

bool reads_only_named_files(const DropDirectory& drop) {
  return !drop.named_files.empty() && std::ranges::count(drop.exclude, kEverySubdirectory) > 0;
}

// Such a source reaches no subdirectory, and no file of another name.
void narrow_to_named_files(const DropDirectory& drop, std::vector<ProtectedPath>& paths) {
  std::erase_if(paths, [&](const ProtectedPath& other) {
    return !other.is_tree() && !matches_any_pattern(drop.named_files, std::filesystem::path(other.path).filename());
  });
  for (ProtectedPath& other : paths) other.may_lie_below = other.is_tree();
}

void protect_drop_directories(std::span<const SourceConfig> sources, const DropDirectory& own,
                              std::vector<ProtectedPath>& paths) {
  for (const SourceConfig& source : sources) {
    const auto* drop = std::any_cast<DropDirectory>(&source.origin);
    if (drop == nullptr) continue;
    const bool both_name_files = !own.named_files.empty() && !drop->named_files.empty();
    if (both_name_files && std::ranges::find_first_of(own.named_files, drop->named_files) == own.named_files.end())
      continue;
    const std::string problem = fmt::format("overlaps the directory of source \"{}\"; give each source its own{}",
                                            source.name, source.lines.elsewhere("directory"));
    if (!reads_only_named_files(*drop)) {
      paths.push_back({ProtectedPath::Kind::drop, drop->path, problem, reads_only_named_files(own)});
    } else if (!reads_only_named_files(own) || own.path == drop->path) {
      paths.push_back({ProtectedPath::Kind::path, drop->path, problem});
    }
  }
}

}  // namespace

void check_drop_directories(Config& config, const ConfigPlaces& places, Findings& findings) {
  const std::span sources(config.sources);
  for (std::size_t index = 0; index < sources.size(); ++index) {
    SourceConfig& source = sources[index];
    const auto* drop = std::any_cast<DropDirectory>(&source.origin);
    if (drop == nullptr) continue;
    std::vector<ProtectedPath> paths = protected_paths(config, places);
    if (reads_only_named_files(*drop)) narrow_to_named_files(*drop, paths);
    protect_drop_directories(sources.first(index), *drop, paths);
    if (const std::string problem = first_overlap(paths, drop->path, overlaps_as_written); !problem.empty())
      findings.error(source.lines, "directory", problem);
    protect_drop_directories(sources.subspan(index + 1), *drop, paths);
    source.find_overlap = [paths = std::move(paths), path = drop->path] {
      return first_overlap(paths, path, overlaps_on_disk);
    };
  }
}

void check_drop_links(std::span<SourceConfig> sources, Findings& findings) {
  // First, so that a directory that hangs does not use up the time of another one's check.
  for (const SourceConfig& source : sources) {
    if (source.find_overlap) drop_directory_responds(source.factory->address());
  }
  // Of two sources that overlap, the later one is reported.
  for (auto source = sources.rbegin(); source != sources.rend(); ++source) {
    if (!source->find_overlap) continue;
    const auto problem = file_call_result(source->factory->address(), source->find_overlap);
    if (!problem) continue;
    if (!problem->empty()) return findings.error(source->lines, "directory", *problem);
    source->find_overlap = nullptr;
  }
}

void check_drop_links(LoadedConfig& loaded) {
  if (!loaded.ok()) return;
  Findings findings;
  check_drop_links(loaded.config.sources, findings);
  loaded.errors = findings.errors();
}

}  // namespace holdfast
