// An open directory, for many calls about its names: the path is resolved once. Durability and errors are those of
// FileSystem, which must outlive it.
// Threads: any.
#pragma once

#include <cstdint>
#include <string>

#include "spool/base/result.h"

namespace holdfast {

class Directory {
 public:
  virtual ~Directory() = default;
  // A second name for a file. `exists`: the name is taken. `invalid`: the file system has no hard links.
  virtual Result<void> link(const std::string& from, const std::string& to) = 0;
  virtual Result<void> remove(const std::string& name) = 0;
  // Equal for two names exactly if they lead to the same file.
  virtual Result<std::uint64_t> file_number(const std::string& name) = 0;
};

}  // namespace holdfast
