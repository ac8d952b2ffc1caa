// The Directory of the real FileSystem.
#pragma once

#include <memory>
#include <string>

#include "spool/fs/posix_file.h"

namespace holdfast {

// `path` and `root` are as for make_posix_file.
std::unique_ptr<Directory> make_posix_directory(Descriptor directory, std::string path,
                                                std::shared_ptr<const Descriptor> root);

}  // namespace holdfast
