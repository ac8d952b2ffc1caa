// A file of written blocks that is given back when the disk is full, so that settling, which makes room, can go on.
// What is in it never matters. Where there is none, so much must be free all the same. Threads: one at a time.
#pragma once

#include <string>

#include "spool/fs/no_room.h"

namespace holdfast {

inline constexpr std::uint64_t kReserveBytes = 7 << 20;
inline constexpr const char* kReservePath = "index.reserve";

// Call before writing so many bytes of records. `full` if there is no reserve, and the write would take the space that
// settlements need in its place (R75). A fast source can fill that space between two calls of Reserve::look().
Result<void> check_space_for_settlements(FileSystem& fs, std::uint64_t bytes);

class Reserve {
 public:
  Reserve(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}

  // Whether what it stands for is there. True: it is not, and there may be room to make it.
  Result<bool> look();
  // Makes it when it is not there as a whole and twice its size is free. No room is no error.
  Result<void> make(Nanoseconds now);
  Result<void> trim();
  // False: there was none.
  Result<bool> give_back();
  // Given back, or never made, and there is no room in its place.
  bool spent() const { return spent_; }

 private:
  Result<void> write();

  FileSystem& fs_;
  std::string path_;
  bool spent_ = false;
  NoRoom no_room_;
};

}  // namespace holdfast
