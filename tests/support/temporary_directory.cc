#include "tests/support/temporary_directory.h"

#include <cstdlib>

#include "spool/base/check.h"
#include "tests/support/remove_tree.h"

namespace holdfast {

std::string temporary_root(const char* fallback) {
  const char* chosen = std::getenv("TMPDIR");
  return chosen != nullptr && *chosen != '\0' ? chosen : fallback;
}

TemporaryDirectory::TemporaryDirectory() : TemporaryDirectory(temporary_root("/tmp")) {}

TemporaryDirectory::TemporaryDirectory(const std::string& parent) : path_(parent + "/holdfast-XXXXXX") {
  CHECK(::mkdtemp(path_.data()) != nullptr);
}

TemporaryDirectory::~TemporaryDirectory() {
  remove_tree(path_);
}

}  // namespace holdfast
