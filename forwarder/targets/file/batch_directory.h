// A directory as the store of a BatchTarget. A file is synced under a temporary name in the top directory and then
// renamed, so it appears only when it is complete. The directory is opened for each file. Threads: as Target.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "forwarder/readback.h"
#include "forwarder/targets/file/file_target.h"

namespace holdfast {

class BatchDirectory : public Target {
 public:
  // `writer` is as in FileTargetOptions.
  BatchDirectory(OpenDirectory open, std::string writer) : open_(std::move(open)), writer_(std::move(writer)) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> contact() override;
  // Ends the delivery before its next file.
  void interrupt() override { interrupted_ = true; }

 private:
  Result<Outcome> store(const Delivery& object, bool& may_have_name);

  const OpenDirectory open_;
  const std::string writer_;
  bool swept_ = false;
  std::atomic<bool> interrupted_ = false;
};

std::unique_ptr<Readback> make_batch_directory_readback(OpenDirectory open);

}  // namespace holdfast
