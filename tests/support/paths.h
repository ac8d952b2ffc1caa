// Absolute paths of the source tree and of built programs.
//
// Only paths.cc is compiled with these paths, so ccache can share every other object between clones. An environment
// variable of the name given below overrides the built-in path.
#pragma once

#include <string>

namespace holdfast {

std::string source_dir();         // HOLDFAST_SOURCE_DIR
std::string build_dir();          // HOLDFAST_BUILD_DIR
std::string holdfast_binary();    // HOLDFAST_BINARY
std::string slow_sync_library();  // HOLDFAST_SLOW_SYNC
std::string with_clock_binary();  // HOLDFAST_WITH_CLOCK

}  // namespace holdfast
