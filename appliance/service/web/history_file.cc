#include "appliance/service/web/history_file.h"

#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/state_file.h"

namespace holdfast {

BacklogHistory load_history(const std::string& path) {
  const auto directory = open_directory_of_file(path);
  Bytes bytes = BacklogHistory().encode();
  if (!directory || !read_range(**directory, last_name(path), 0, bytes.size(), bytes)) return {};
  return BacklogHistory::decode(bytes).value_or(BacklogHistory());
}

Result<void> save_history(const std::string& path, const BacklogHistory& history) {
  const auto directory = open_directory_of_file(path);
  return directory ? overwrite_file(**directory, last_name(path), history.encode(), FileSync::none) : directory.error();
}

}  // namespace holdfast
