// The outbox in a gateway's state directory. Only `outbox send` creates it.
#pragma once

#include <memory>
#include <string>

#include "spool/fs/file_system.h"

namespace holdfast {

std::string outbox_path(const std::string& state_dir);

// Null if there is none.
Result<std::unique_ptr<FileSystem>> open_outbox_directory(const std::string& state_dir);
Result<void> create_outbox_directory(const std::string& state_dir);

// While it exists, root acts as the outbox's owner, so that a command under sudo writes files that the gateway can
// read. It affects all threads, and does nothing for other users.
class OutboxOwnerScope {
 public:
  explicit OutboxOwnerScope(const std::string& state_dir);
  ~OutboxOwnerScope();
  OutboxOwnerScope(const OutboxOwnerScope&) = delete;
  OutboxOwnerScope& operator=(const OutboxOwnerScope&) = delete;

  const Result<void>& result() const { return result_; }

 private:
  unsigned former_group_;
  bool has_switched_ = false;
  Result<void> result_;
};

}  // namespace holdfast
