#include "appliance/cli/install/trial_copies.h"

#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <set>
#include <utility>

#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/new_files.h"
#include "appliance/cli/setup/state_entries.h"
#include "spool/fs/file_system.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

bool keeps_synced_data(const fs::path& directory) {
  const auto disk = open_posix_file_system(directory / ".");
  const auto space = disk ? (*disk)->space() : disk.error();
  return space && space->safe;
}

// The records of a pack are names of one file, so each pair of files is read once.
using ComparedInodes = std::set<std::pair<ino_t, ino_t>>;

bool is_copied_whole(const fs::path& original, const fs::path& copy, ComparedInodes& compared) {
  struct stat from{};
  struct stat to{};
  if (::lstat(original.c_str(), &from) != 0) return false;
  if (S_ISSOCK(from.st_mode) || original.filename() == "control.path") return true;  // neither is copied
  if (::lstat(copy.c_str(), &to) != 0 || (from.st_dev == to.st_dev && from.st_ino == to.st_ino)) return false;
  if (S_ISREG(from.st_mode))
    return (from.st_nlink > 1 && !compared.emplace(from.st_ino, to.st_ino).second) || have_same_content(original, copy);
  if (!S_ISDIR(from.st_mode)) return false;
  std::error_code error;
  for (fs::directory_iterator entry(original, error), end; !error && entry != end; entry.increment(error)) {
    if (!is_copied_whole(entry->path(), copy / entry->path().filename(), compared)) return false;
  }
  return !error;
}

}  // namespace

std::vector<fs::path> proven_trial_copies(const ServicePlan& plan) {
  // A device's and a gateway's trial in one directory share their state directory.
  const bool is_shared =
      name_exists(fs::path(plan.trial_file).replace_filename(plan.is_gateway ? kInitConfigFile : kGatewayConfigFile));
  const bool has_state = plan.moves_state && name_exists(plan.trial_state);
  if (is_shared || !keeps_synced_data(kServiceConfigDirectory) || (has_state && !keeps_synced_data(plan.unit_state)))
    return {};
  std::vector<fs::path> copies;
  ComparedInodes compared;
  std::error_code error;
  auto entry = has_state ? fs::directory_iterator(plan.trial_state, error) : fs::directory_iterator();
  for (; !error && entry != fs::directory_iterator(); entry.increment(error)) {
    if (find_state_entry(entry->path().filename()) == nullptr) continue;
    if (!is_copied_whole(entry->path(), plan.unit_state / entry->path().filename(), compared)) return {};
    copies.push_back(entry->path());
  }
  for (const ServiceFile& file : plan.files) {
    if (!file.is_trials_key) continue;
    if (!is_copied_whole(file.from, fs::path(kServiceConfigDirectory) / file.name, compared)) return {};
    copies.push_back(file.from);
  }
  return error ? std::vector<fs::path>() : copies;
}

bool have_same_content(const fs::path& one, const fs::path& other) {
  std::ifstream first(one, std::ios::binary), second(other, std::ios::binary);
  using Characters = std::istreambuf_iterator<char>;
  return first && second && std::equal(Characters(first), Characters(), Characters(second), Characters());
}

}  // namespace holdfast
