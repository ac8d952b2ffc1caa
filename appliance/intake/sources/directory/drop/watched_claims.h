// The stored claims that stay beyond their ten minutes, because a writer that holdfast cannot see may have them open.
// It keeps the 1,000 that were modified last, as far as their disk has space.
//
// The file has the boot's id, and then the location and the stamp of each claim. So a restart need not read them again,
// and a reboot, which no writer survives, releases them. If it is lost, they are read again under their keys.
//
// Threads: one at a time.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "appliance/intake/state/source_state.h"
#include "spool/fs/file_times.h"

namespace holdfast {

inline constexpr const char* kWatchedClaimsKind = "watched claims";
inline constexpr const char* kWatchedClaimsSuffix = "+watched";  // after the source's id, in the file's name
inline constexpr std::size_t kMostWatchedClaims = 1000;

class WatchedClaims {
 public:
  // Saves nothing.
  WatchedClaims() = default;
  // Reads the file.
  WatchedClaims(const SourceStateFile& file, std::string boot);

  // For a stored claim. False if it should be deleted now. `keep_free` is the source's key.
  bool keep(const std::string& location, const PathStamp& stamp, const SpaceInfo& space,
            std::optional<std::uint64_t> keep_free);
  // Whether the claim was stored with this stamp.
  bool is_stored(const std::string& location, const PathStamp& stamp) const;
  void forget(const std::string& location);
  void clear();
  // Best effort, and only after a change.
  void save();

 private:
  struct Version {
    std::int64_t modified_ns = 0;
    std::string stamp;
  };

  void add(const std::string& location, Version version);

  std::optional<SourceStateFile> file_;
  std::string boot_;
  std::map<std::string, Version> versions_;
  std::map<std::string, std::string> of_earlier_boot_;  // their stamps
  std::set<std::pair<std::int64_t, std::string>> by_age_;
  bool is_unsaved_ = false;
};

}  // namespace holdfast
