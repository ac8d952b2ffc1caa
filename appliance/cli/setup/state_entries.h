// The one table of everything that holdfast keeps in a state directory. A new state file needs a row here and in
// docs/reference/state.md. packaging/man/check.py compares the two, and the field test fails on any other entry.
#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace holdfast {

// A spool is renamed before it is deleted, so that an interruption never leaves a part of one in its place.
inline constexpr const char* kRetiredSpool = "spool.removing";

// A gateway with a spool keeps a device's entries in its subdirectory "custody".
enum class StateRole : std::uint8_t { device, gateway, both };
enum class InImage : std::uint8_t { dropped, kept };

struct StateEntry {
  std::string pattern;  // a file or a directory; `*` stands for a name from the configuration
  StateRole role = StateRole::device;
  InImage in_image = InImage::dropped;
};

std::span<const StateEntry> state_entries();

// The row for a path below the state directory, or for its temporary file. Null for the operator's own files.
const StateEntry* find_state_entry(const std::string& name);

}  // namespace holdfast
