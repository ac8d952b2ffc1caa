// Gives each source an id that survives a rename (rule S4 in appliance/intake/sources/RULES.md). The id is the source's
// first name, with a number if another source has had that id. Keys, state files and default client ids are made from
// it.
//
// The file <state_dir>/source-all+ids.state has the format of source_state.h. Each source has six entries: its id, its
// name, "current" or "removed", and the three parts of its SourceInput, of which the last two are hashed.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/state/source_state.h"

namespace holdfast {

inline constexpr const char* kSourceIdsName = "all+ids";  // no source's name has a '+'
inline constexpr const char* kSourceIdsKind = "source ids";

struct KnownSource {
  std::string name;
  SourceInput input;  // without a place if that is unknown
  std::string id{};
  bool is_removed = false;
  // It is new, and a source of its kind was removed in the same edit. Not saved.
  bool may_be_renamed = false;
};

// Pure. Returns `configured` with their ids, and then the most recent of the sources that were removed.
std::vector<KnownSource> match_sources(std::vector<KnownSource> known, std::vector<KnownSource> configured);

// Empty if the file is missing or cannot be read.
std::vector<KnownSource> load_known_sources(const SourceStateFile& file);
// Writes only if the file differs. A power loss leaves the old or the new list, and both give the same ids.
Result<void> save_known_sources(const SourceStateFile& file, std::span<const KnownSource> sources);

// Each text whose source_state_name() is in the directory.
std::set<std::string> source_state_owners(const std::string& state_dir);

// Sets the ids of sources that have just been parsed. Changes no file.
void assign_source_ids(const std::string& state_dir, std::span<SourceConfig> sources);
// Call it with the spool's lock, before a source starts.
Result<void> save_source_ids(const std::string& state_dir, std::span<const SourceConfig> sources);

// The source of a stored message, by its current or its first name. Null if there is none.
const SourceConfig* find_source_of(std::span<const SourceConfig> sources, const Envelope& message);

}  // namespace holdfast
