// The commit that this program was built from. cmake/commit.cmake generates the definition.
#pragma once

namespace holdfast {

// The abbreviated id, with "-dirty" if tracked files were modified; "unknown" for a source tree without history.
const char* build_commit();

}  // namespace holdfast
