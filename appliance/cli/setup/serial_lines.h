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
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "spool/base/clock.h"
#include "spool/base/result.h"

namespace holdfast {

// Whether the line is an NMEA 0183 sentence with a valid checksum.
bool is_nmea_sentence(std::string_view line);
// Removes the unprintable bytes that some instruments send around a sentence.
std::string_view without_line_noise(std::string_view line);

// Finds the lines of one connection that are certainly whole. CR, LF and both end a line. Pure.
class SerialLineFramer {
 public:
  static constexpr std::size_t kLongestLine = std::size_t{64} << 10;

  // With `checks_nmea`, the first line is not taken for torn, because its checksum will tell.
  explicit SerialLineFramer(bool checks_nmea) : checks_nmea_(checks_nmea), is_torn_(!checks_nmea) {}
  // Returns how many lines were skipped, because they were too long or had a NUL, which stands for a garbled character.
  std::size_t add(std::string_view bytes, const std::function<void(std::string)>& take);
  // Nothing has arrived for a second. Unless that is a pause within a line, the next line is whole.
  void note_silence();
  // Whether the port may have been opened in the middle of the current line.
  bool is_torn() const { return is_torn_; }
  std::size_t unended_bytes() const { return line_.size(); }

 private:
  bool checks_nmea_, is_torn_;
  std::string line_;  // at most one byte more than kLongestLine
};

struct SerialLine {
  std::string text;
  Nanoseconds read_at{0};  // Clock::monotonic() at its end, but at least a millisecond after the previous line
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
  // Waits for a line. Once `stop` is requested, it closes the port, and returns only the lines that were already read.
  std::optional<SerialLine> next(const std::stop_token& stop);
  // Returns the number of lines that still waited or did not fit. Another thread may call it.
  std::uint64_t discard_waiting();
  // The lines that did not fit into memory since the last call. It is 0 while more may follow soon.
  std::uint64_t take_dropped();

 private:
  SerialLines(Options options, Warn warn) : options_(std::move(options)), warn_(std::move(warn)) {}
  void run(const std::stop_token& stop);
  // Returns why it has ended.
  std::string read_port(int port, const std::stop_token& stop);
  void enqueue(std::string line);

  const Options options_;
  const Warn warn_;
  std::mutex mutex_;  // guards the next four members
  std::deque<SerialLine> waiting_;
  Nanoseconds latest_read_at_{0};
  std::size_t waiting_bytes_ = 0;
  std::uint64_t dropped_ = 0;
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace holdfast
