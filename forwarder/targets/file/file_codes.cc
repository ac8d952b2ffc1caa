#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"directory_missing", "the target's directory is not there", CodeKind::of_error},
    {"directory_refused", "the target's directory may not be written", CodeKind::of_error},
    {"directory_taken", "something else has the name of a directory there"},
    {"name_taken", "another process is writing the file"},
};

}  // namespace

std::span<const Code> file_codes() {
  return kCodes;
}

}  // namespace holdfast
