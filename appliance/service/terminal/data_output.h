// Where a command writes records' data: standard output, or a file that is either complete or absent.
//
// A new file has mode 0600, and gets its name only when it is synced. It never replaces another. A file that exists
// must be empty, and is emptied again after a failure; so is the part written to redirected standard output. The same
// happens at SIGINT, SIGTERM and SIGHUP. Only where the file system has no unnamed files, as on FAT, can SIGKILL or a
// power cut leave FILE.partial-XXXXXX behind.
//
// The process may switch to the spool's owner after open(). One instance at a time, on one thread.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <string>
#include <string_view>

#include "spool/fs/posix_file.h"

namespace holdfast {

class DataOutput {
 public:
  DataOutput();  // standard output
  ~DataOutput();
  DataOutput(const DataOutput&) = delete;
  DataOutput& operator=(const DataOutput&) = delete;

  // An empty name or "-" keeps standard output.
  Result<void> open(const std::string& file);
  Result<void> write(std::string_view data);
  // Makes a file durable under its name, because the operator may delete the records next.
  Result<void> finish();
  // Takes back what an unfinished output has written. False if some of it stays, as in a pipe. Async-signal-safe.
  bool discard();

  const std::string& name() const { return name_; }
  int descriptor() const;
  bool is_terminal() const;
  // As after `| head`, which is not worth a message.
  bool reader_left() const { return reader_left_; }

 private:
  std::string open_directory();  // returns its path
  Result<void> create();
  Result<void> publish();
  Error write_error();

  const uid_t caller_;
  std::string name_ = "standard output";
  std::string temporary_;  // the new file's present name, if it has one
  Descriptor file_, directory_;
  bool is_new_ = false;
  bool needs_sync_ = false;
  bool reader_left_ = false;
  volatile std::sig_atomic_t finished_ = 0;
  off_t start_ = -1;  // the size of a regular file before the first write
  off_t end_ = 0;     // the most that it can have reached by these writes
  bool wrote_ = false;
};

}  // namespace holdfast
