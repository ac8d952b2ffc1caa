// The channel between this device and its gateway, from two key files that are read again when they change.
// Errors are `unavailable` with the code "file_unusable". Threads: one.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "crypto/key_pair.h"
#include "forwarder/net/file_stamp.h"
#include "spool/base/result.h"

namespace holdfast {

class ChannelFiles {
 public:
  ChannelFiles(std::string key_file, std::string gateway_key)
      : key_file_(std::move(key_file)), gateway_key_(std::move(gateway_key)) {}

  Result<Channel> read();

 private:
  const std::string key_file_, gateway_key_;
  std::pair<FileStamp, FileStamp> stamps_;
  std::optional<Channel> channel_;
};

}  // namespace holdfast
