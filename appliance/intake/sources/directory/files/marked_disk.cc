#include "appliance/intake/sources/directory/files/marked_disk.h"

#include <fmt/format.h>

namespace holdfast {

bool has_any_name(FileSystem& fs) {
  bool has_name = false;
  (void)fs.list("", [&](std::string_view /*name*/, NameType /*type*/) {
    has_name = true;
    return false;
  });
  return has_name;
}

void MarkedDisk::mark() {
  root_.reset();
  is_released_ = false;
  (void)check();
}

std::optional<CatchUp> MarkedDisk::check() {
  if (is_released_) return std::nullopt;
  const auto fs = open_();
  const Result<RootIdentity> root = fs ? times_of(**fs).root_identity() : fs.error();
  if (!root_ && root.ok() && has_any_name(**fs)) root_ = *root;
  // Any other error holds the source, and a share may return.
  if (!root_ || (root.ok() ? *root == *root_ : root.error().kind != ErrorKind::not_found)) return std::nullopt;
  return CatchUp{CatchUp::State::blocked,
                 fmt::format("{} or its disk was removed before all files were read; mount it again, and repeat "
                             "`holdfast sync`",
                             directory_)};
}

}  // namespace holdfast
