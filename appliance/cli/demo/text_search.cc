#include "appliance/cli/demo/text_search.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>
#include <vector>

namespace holdfast {
namespace {

bool stream_contains(std::istream& stream, std::string_view text) {
  std::string window;
  while (stream) {
    // The text may have begun in the previous block.
    const std::size_t kept = std::min(window.size(), text.size());
    window.erase(0, window.size() - kept);
    window.resize(kept + kTextSearchBlockBytes);
    stream.read(&window[kept], kTextSearchBlockBytes);
    window.resize(kept + static_cast<std::size_t>(stream.gcount()));
    if (window.find(text) != std::string::npos) return true;
  }
  return false;
}

}  // namespace

std::uint64_t count_files_containing(const std::string& directory, std::string_view text) {
  std::uint64_t found = 0;
  std::set<std::pair<dev_t, ino_t>> searched;
  // A recursive_directory_iterator would end the whole search at a directory that has just been removed.
  for (std::vector<std::filesystem::path> pending{directory}; !pending.empty();) {
    std::error_code error;
    std::filesystem::directory_iterator entry(pending.back(), error);
    pending.pop_back();
    for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
      struct stat facts{};
      if (::lstat(entry->path().c_str(), &facts) != 0) continue;
      if (S_ISDIR(facts.st_mode)) pending.push_back(entry->path());
      if (!S_ISREG(facts.st_mode) || searched.contains({facts.st_dev, facts.st_ino})) continue;
      std::ifstream file(entry->path(), std::ios::binary);
      if (!file) continue;
      searched.emplace(facts.st_dev, facts.st_ino);
      if (stream_contains(file, text)) ++found;
    }
  }
  return found;
}

}  // namespace holdfast
