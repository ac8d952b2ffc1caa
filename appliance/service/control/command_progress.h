// Lets a client see how far its long command has got. The client passes a number of its choice as the argument
// `progress`, and polls the command `progress` with the same number on another connection.
//
// Threads: any. An entry exists only while its command runs.
#pragma once

#include <atomic>
#include <cstdint>

#include "appliance/base/json.h"
#include "spool/record_list.h"

namespace holdfast {

class CommandProgress {
 public:
  explicit CommandProgress(const Json& arguments);
  ~CommandProgress();
  CommandProgress(const CommandProgress&) = delete;
  CommandProgress& operator=(const CommandProgress&) = delete;

  void add(std::uint64_t records) { examined_ += records; }
  OnProgress callback() {
    return [this](std::uint64_t records) { add(records); };
  }

  // The number of records that the command with this token has examined; 0 if no such command is running.
  static std::uint64_t examined(std::uint64_t token);

 private:
  const std::uint64_t token_;
  std::atomic<std::uint64_t> examined_{0};
};

}  // namespace holdfast
