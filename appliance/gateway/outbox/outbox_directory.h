// The outbox in a gateway's state directory. Only `outbox send` creates it.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "spool/fs/file_system.h"

namespace holdfast {

std::string outbox_path(const std::string& state_dir);

// Null if there is none.
Result<std::unique_ptr<FileSystem>> open_outbox_directory(const std::string& state_dir);
Result<void> create_outbox_directory(const std::string& state_dir);
// Refuses a user whose files the gateway could not read. Here and below, `name` selects another such directory.
Result<void> check_may_change_outbox(const std::string& state_dir, const char* name = "outbox");

// While it exists, root acts as the state directory's owner. A command under sudo then writes files that the gateway
// can read, and a link in that directory leads nowhere that its owner could not go. Only in a directory of root's does
// the outbox's owner count. It affects all threads, and does nothing for other users.
class OutboxOwnerScope {
 public:
  explicit OutboxOwnerScope(const std::string& state_dir, const char* name = "outbox");
  ~OutboxOwnerScope();
  OutboxOwnerScope(const OutboxOwnerScope&) = delete;
  OutboxOwnerScope& operator=(const OutboxOwnerScope&) = delete;

  const Result<void>& result() const { return result_; }

 private:
  gid_t former_group_;
  std::vector<gid_t> former_groups_;
  bool has_switched_ = false;
  Result<void> result_;
};

}  // namespace holdfast
