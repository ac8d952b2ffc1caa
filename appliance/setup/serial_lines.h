// Reads whole lines from a serial port, for `holdfast send --baud`.
//
// A thread reads all the time, because the kernel's small buffer would tear lines while the service restarts. It opens
// the port again after it was unplugged. Threads: one calls next(). `warn` is called by the other.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "spool/base/result.h"

namespace holdfast {

// Whether the line is an NMEA 0183 sentence with a valid checksum.
bool is_nmea_sentence(std::string_view line);

// Finds the lines of one connection that are certainly whole. CR, LF and both end a line. Pure.
class SerialLineFramer {
 public:
  static constexpr std::size_t kLongestLine = std::size_t{64} << 10;

  // With `checks_nmea`, the first line is not taken for torn, because its checksum will tell.
  explicit SerialLineFramer(bool checks_nmea) : is_torn_(!checks_nmea) {}
  // Returns how many lines were skipped, because they were too long or had a NUL, which stands for a garbled character.
  std::size_t add(std::string_view bytes, const std::function<void(std::string)>& take);

 private:
  std::string line_;
  bool is_torn_;  // the port may have been opened in the middle of it
  bool is_damaged_ = false;
};

class SerialLines {
 public:
  struct Options {
    std::string path;
    std::uint32_t baud = 0;
    std::string framing;  // such as "8N1"
    bool checks_nmea = false;
  };
  using Warn = std::function<void(const std::string&)>;
  static constexpr std::size_t kMostWaitingBytes = std::size_t{16} << 20;

  // `invalid` for a wrong option, or a path that is no terminal. A port that is absent is waited for.
  static Result<std::unique_ptr<SerialLines>> open(Options options, Warn warn);
  // Waits without a limit.
  std::string next();

 private:
  SerialLines(Options options, Warn warn) : options_(std::move(options)), warn_(std::move(warn)) {}
  void run(const std::stop_token& stop);
  // Returns why it has ended.
  std::string read_port(int port, const std::stop_token& stop);
  void enqueue(std::string line);

  const Options options_;
  const Warn warn_;
  std::mutex mutex_;  // guards the next three members
  std::deque<std::string> waiting_;
  std::size_t waiting_bytes_ = 0;
  std::uint64_t dropped_ = 0;
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace holdfast
