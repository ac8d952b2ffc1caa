// Keeps a command that writes bulk data from taking space that the spool needs, which would pause the intake or evict
// records. `status` is always an answer to the command "status", so the limits are those in effect. Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "appliance/base/json.h"
#include "spool/base/result.h"

namespace holdfast {

class DiskGuard {
 public:
  // `output` is the open file, directory or pipe that is written to; it is not kept.
  DiskGuard(int output, const Json& status);

  // False if the output cannot affect the spool's disk, as far as that is known.
  bool applies() const { return kind_ != Kind::elsewhere; }
  // How much more may be written. Empty unless the output is on the spool's file system.
  std::optional<std::uint64_t> spare_bytes(const Json& status) const;
  // `out_of_reach` if `bytes` more must not be written. A pipe's destination is unknown, so a pipe is refused only when
  // something other than the spool has used up the disk's spare space since the guard was made.
  Result<void> check(std::uint64_t bytes, const Json& status) const;

 private:
  enum class Kind : std::uint8_t { elsewhere, same_disk, pipe };
  std::uint64_t spare_now(const Json& status) const;
  std::uint64_t left_by_others(const Json& status) const;

  std::string directory_;
  Kind kind_ = Kind::elsewhere;
  std::uint64_t left_at_start_ = 0;
};

}  // namespace holdfast
