// The lines of one file or pipe, with bounded memory. Of a file, only what it held when it was opened is read, because
// the target may be appending to it. Threads: one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "spool/fs/posix_file.h"

namespace holdfast {

class ReplayInput {
 public:
  static constexpr std::size_t kMostLineBytes = std::size_t{260} << 20;  // the largest record, with each byte escaped

  // "-" is standard input. Errors are `invalid`.
  static Result<ReplayInput> open(const std::string& path);

  // Without its ending, and cut off at kMostLineBytes. Nothing at the end.
  Result<std::optional<std::string>> next_line();
  // Of that line, as FILE:NUMBER.
  std::string location() const { return path_ + ':' + std::to_string(lines_); }

 private:
  ReplayInput(std::string path, Descriptor file, std::uint64_t bytes)
      : path_(std::move(path)), file_(std::move(file)), unread_(bytes) {}
  Result<void> refill();

  std::string path_;
  Descriptor file_;
  std::uint64_t unread_, lines_ = 0;
  std::string buffer_;
  std::size_t used_ = 0;
};

}  // namespace holdfast
