// A directory as the store of a BatchTarget. A file is synced under a temporary name in the top directory and then
// renamed, so it appears only when it is complete. The directory is opened for each file. Threads: as Target.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "forwarder/readback.h"
#include "forwarder/targets/file/file_target.h"

namespace holdfast {

class BatchDirectory : public DirectoryTarget {
 public:
  // `writer` is as in FileTargetOptions.
  BatchDirectory(OpenDirectory open, std::string writer)
      : DirectoryTarget(std::move(open)), writer_(std::move(writer)) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;

 private:
  Result<Outcome> store(const Delivery& object, bool& may_have_name);

  const std::string writer_;
  bool swept_ = false;
};

std::unique_ptr<Readback> make_batch_directory_readback(OpenDirectory open);

}  // namespace holdfast
