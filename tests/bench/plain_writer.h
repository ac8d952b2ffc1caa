// The limit that the spool is measured against: the same bytes, sealed and brought to the medium by straight code that
// keeps no promise beyond that.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "crypto/bytes.h"
#include "spool/base/crew.h"

namespace holdfast {

// One file of written zeros, written again from the front when it is full; each append is followed by fdatasync.
class PlainLog {
 public:
  PlainLog(const std::string& path, std::uint64_t size);
  ~PlainLog();
  void append(Bytes& batch);  // to the next 4 KiB, in batch too

 private:
  int fd_ = -1;
  std::uint64_t size_ = 0;
  std::uint64_t offset_ = 0;
};

// XChaCha20-Poly1305 by libsodium, one call a record.
class PlainSealer {
 public:
  // Without helpers one record is sealed behind the other.
  explicit PlainSealer(unsigned helpers);
  // The same `count` times, in place of what `out` holds.
  void seal(ByteView plain, std::size_t count, Bytes& out);

 private:
  std::vector<std::uint8_t> key_;
  std::uint64_t nonce_ = 0;
  Crew crew_;
};

// One record durable by itself, as it is done without a journal: a temporary file, fsync, link, unlink, fsync of the
// directory.
void write_alone(const std::string& directory, std::uint64_t number, ByteView bytes);

// Files, each created and written, a directory for 16,384 of them; sync_all makes what was written so far durable.
class PlainFiles {
 public:
  explicit PlainFiles(const std::string& directory);
  ~PlainFiles();
  void write(ByteView bytes);
  void sync_all();

 private:
  std::string directory_;
  int fd_ = -1;
  std::uint64_t written_ = 0;
};

}  // namespace holdfast
