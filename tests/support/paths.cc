#include "tests/support/paths.h"

#include <cstdlib>

namespace holdfast {
namespace {

std::string from_environment(const char* name, const char* fallback) {
  const char* value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : fallback;
}

}  // namespace

std::string source_dir() {
  return from_environment("HOLDFAST_SOURCE_DIR", HOLDFAST_SOURCE_DIR);
}

std::string build_dir() {
  return from_environment("HOLDFAST_BUILD_DIR", HOLDFAST_BUILD_DIR);
}

std::string holdfast_binary() {
  return from_environment("HOLDFAST_BINARY", HOLDFAST_BINARY);
}

std::string slow_sync_library() {
  return from_environment("HOLDFAST_SLOW_SYNC", HOLDFAST_SLOW_SYNC);
}

std::string with_clock_binary() {
  return from_environment("HOLDFAST_WITH_CLOCK", HOLDFAST_WITH_CLOCK);
}

}  // namespace holdfast
