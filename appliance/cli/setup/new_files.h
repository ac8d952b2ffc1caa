// Creates a set of files and directories, or none of them: the destructor removes whatever was created unless keep()
// was called. Nothing that existed before is changed. Each step is synced.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

class NewFiles {
 public:
  NewFiles() = default;
  ~NewFiles();
  NewFiles(const NewFiles&) = delete;
  NewFiles& operator=(const NewFiles&) = delete;

  // Creates an absolute path and its missing parents. An existing directory is accepted.
  Result<void> add_directory(const std::filesystem::path& path);
  Result<void> add_file(const std::filesystem::path& path, std::string_view content, mode_t mode);
  // Creates a spool key and returns its id.
  Result<std::string> add_key(const std::filesystem::path& path);
  const std::vector<std::filesystem::path>& created() const { return created_; }
  void keep() { created_.clear(); }

 private:
  std::vector<std::filesystem::path> created_;
};

// Also true for a symbolic link without a target.
bool name_exists(const std::filesystem::path& path);
// False also if the file cannot be read.
bool has_content(const std::filesystem::path& path, std::string_view content);
// With its name. An interrupted run may have written it without syncing.
Result<void> sync_existing_file(const std::filesystem::path& path);
// Of a file or a directory. It follows no symbolic link.
Result<void> set_owner_durably(const std::filesystem::path& path, uid_t user, gid_t group, mode_t mode);
// "cannot VERB PATH", with the cause in errno.
Error file_error(const char* verb, const std::filesystem::path& path);

}  // namespace holdfast
