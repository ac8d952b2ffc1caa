#include <fcntl.h>
#include <unistd.h>

#include <cstdlib>

#include "spool/fs/block_store.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

std::unique_ptr<File> open_scratch_file() {
  const std::array<const char*, 3> directories{std::getenv("TMPDIR"), "/var/tmp", "/tmp"};
  for (const char* directory : directories) {
    if (directory == nullptr || *directory == '\0') continue;
    std::string path = std::string(directory) + "/holdfast-scratch-XXXXXX";
    Descriptor file(::mkostemp(path.data(), O_CLOEXEC));
    if (!file || ::unlink(path.c_str()) != 0) continue;
    return make_posix_file({std::move(file), 0}, std::string("a file in ") + directory, Access::write,
                           std::make_shared<const Descriptor>());
  }
  return nullptr;
}

}  // namespace holdfast
