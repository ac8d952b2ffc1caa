#include "forwarder/targets/file/file_factory.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"directory_missing", "directory not found; create it or mount its disk", CodeKind::of_error},
    {"directory_refused", "the directory is not writable; check its permissions, its mount and ReadWritePaths",
     CodeKind::of_error},
    {"directory_taken", "a file has the name of a required subdirectory; move that file away"},
    {"name_taken", "another process is writing the file; if this persists, stop that process"},
};

}  // namespace

std::span<const Code> file_codes() {
  return kCodes;
}

}  // namespace holdfast
