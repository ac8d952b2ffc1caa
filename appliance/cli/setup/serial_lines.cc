#include "appliance/cli/setup/serial_lines.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/file.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/clock.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

using BaudRate = std::pair<std::uint32_t, speed_t>;
constexpr auto kBaudRates = std::to_array<BaudRate>({{300, B300},
                                                     {600, B600},
                                                     {1200, B1200},
                                                     {2400, B2400},
                                                     {4800, B4800},
                                                     {9600, B9600},
                                                     {19200, B19200},
                                                     {38400, B38400},
                                                     {57600, B57600},
                                                     {115200, B115200},
                                                     {230400, B230400},
                                                     {460800, B460800},
                                                     {921600, B921600}});
constexpr Nanoseconds kReopenPortEvery = std::chrono::milliseconds(500);
constexpr int kPortSilenceMs = 1000;  // far longer than an adapter buffers, or a character takes at 300 baud
constexpr Nanoseconds kLineEndingDueAfter = std::chrono::seconds(5);  // 150 characters at 300 baud
constexpr std::size_t kLongestLineTrailer = 2;  // such as ETX and a checksum after the line ending

bool is_serial_framing(std::string_view text) {
  return text.size() == 3 && (text[0] == '7' || text[0] == '8') &&
         std::string_view("NEOneo").find(text[1]) != std::string_view::npos && (text[2] == '1' || text[2] == '2');
}

Result<Descriptor> open_serial_port(const SerialLines::Options& options) {
  const auto failed = [&](ErrorKind kind, std::string_view why) {
    return Error{kind, fmt::format("cannot read {}: {}", options.path, why)};
  };
  Descriptor port(::open(options.path.c_str(), O_RDONLY | O_NOCTTY | O_NONBLOCK | O_CLOEXEC));
  if (!port)
    return failed(ErrorKind::unavailable,
                  errno == EACCES ? "permission denied; add the user to the group dialout" : std::strerror(errno));
  termios settings{};
  if (::tcgetattr(port.get(), &settings) != 0) {
    if (errno == ENOTTY) return failed(ErrorKind::invalid, "it is not a serial port; remove --baud");
    return failed(ErrorKind::unavailable, std::strerror(errno));
  }
  if (::flock(port.get(), LOCK_EX | LOCK_NB) != 0) return failed(ErrorKind::unavailable, "another program reads it");
  // Nothing is echoed to the instrument, and a character with a wrong parity or framing is read as NUL.
  ::cfmakeraw(&settings);
  settings.c_iflag = INPCK;
  const std::string framing = in_lower_case(options.framing);
  settings.c_cflag &= ~tcflag_t{CSIZE | PARENB | PARODD | CSTOPB | CRTSCTS};
  settings.c_cflag |= tcflag_t{CLOCAL | CREAD} | (framing[0] == '7' ? tcflag_t{CS7} : tcflag_t{CS8});
  if (framing[1] != 'n') settings.c_cflag |= framing[1] == 'o' ? tcflag_t{PARENB | PARODD} : tcflag_t{PARENB};
  if (framing[2] == '2') settings.c_cflag |= tcflag_t{CSTOPB};
  // What is already buffered may have gaps, or have been read at another speed.
  if (::cfsetspeed(&settings, std::ranges::find(kBaudRates, options.baud, &BaudRate::first)->second) != 0 ||
      ::tcsetattr(port.get(), TCSANOW, &settings) != 0 || ::tcflush(port.get(), TCIFLUSH) != 0)
    return failed(ErrorKind::unavailable, fmt::format("it refuses the settings ({})", std::strerror(errno)));
  return port;
}

}  // namespace

bool is_nmea_sentence(std::string_view line) {
  // A tag block may come first.
  if (line.starts_with('\\')) line.remove_prefix(std::min(line.find('\\', 1), line.size() - 1) + 1);
  const std::size_t star = line.find_first_of("*$!", 1);
  std::array<std::uint8_t, 1> sum{};
  if (line.find_first_of("$!") != 0 || star == std::string_view::npos || line[star] != '*' ||
      !read_hex(line.substr(star + 1), sum))
    return false;
  for (const std::uint8_t byte : as_bytes(line.substr(1, star - 1))) sum[0] ^= byte;
  return sum[0] == 0;
}

std::string_view without_line_noise(std::string_view line) {
  const auto is_noise = [](char c) { return c < ' ' || c > '~'; };
  while (!line.empty() && is_noise(line.front())) line.remove_prefix(1);
  while (!line.empty() && is_noise(line.back())) line.remove_suffix(1);
  return line;
}

std::size_t SerialLineFramer::add(std::string_view bytes, const std::function<void(std::string)>& take) {
  std::size_t damaged = 0;
  for (const char c : bytes) {
    if (c != '\n' && c != '\r') {
      if (line_.size() <= kLongestLine) line_ += c;
      continue;
    }
    // A checksum does not reveal a NUL inside its sentence.
    const std::string_view line = checks_nmea_ ? without_line_noise(line_) : line_;
    if (line_.size() > kLongestLine || line.find('\0') != std::string_view::npos) {
      ++damaged;
    } else if (!is_torn_ && !line.empty()) {
      take(std::string(line));
    }
    line_.clear();
    is_torn_ = false;
  }
  return damaged;
}

// Switching an instrument on or plugging it in can leave a few bytes of noise.
void SerialLineFramer::note_silence() {
  const bool would_skip = is_torn_ || line_.find('\0') != std::string::npos;
  if (!would_skip || !without_line_noise(line_).empty()) return;
  line_.clear();
  is_torn_ = false;
}

Result<std::unique_ptr<SerialLines>> SerialLines::open(Options options, Warn warn) {
  if (std::ranges::count(kBaudRates, options.baud, &BaudRate::first) == 0)
    return Error{ErrorKind::invalid, "--baud must be one of " + join_each(kBaudRates, ", ", [](const BaudRate& rate) {
                                       return std::to_string(rate.first);
                                     })};
  if (!is_serial_framing(options.framing))
    return Error{ErrorKind::invalid, "--framing must be like 8N1 or 7E1: the data bits, the parity and the stop bits"};
  if (const auto port = open_serial_port(options); !port && port.error().kind == ErrorKind::invalid)
    return port.error();
  std::unique_ptr<SerialLines> lines(new SerialLines(std::move(options), std::move(warn)));
  lines->thread_ = std::jthread([self = lines.get()](const std::stop_token& stop) { self->run(stop); });
  return lines;
}

void SerialLines::run(const std::stop_token& stop) {
  for (std::string reported; !stop.stop_requested();) {
    std::string problem;
    if (const auto port = open_serial_port(options_)) {
      warn_("reading " + options_.path);
      reported.clear();
      problem = read_port(port->get(), stop);
    } else {
      problem = port.error().text;
    }
    if (stop.stop_requested()) return;
    if (std::exchange(reported, problem) != problem) warn_(problem + "; waiting for the port");
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, stop, kReopenPortEvery, [] { return false; });
  }
}

std::string SerialLines::read_port(int port, const std::stop_token& stop) {
  SerialLineFramer framer(options_.checks_nmea);
  std::array<char, 4096> buffer{};
  Nanoseconds ending_due_at = Nanoseconds::max();
  bool has_reported_ending = false;
  for (std::uint64_t damaged = 0, reported = 0; !stop.stop_requested();) {
    pollfd wait{port, POLLIN, 0};
    const int ready = ::poll(&wait, 1, kPortSilenceMs);
    const Nanoseconds now = system_clock().monotonic();
    const bool was_torn = framer.is_torn();
    if (framer.unended_bytes() > kLongestLineTrailer && (ready == 0 || now >= ending_due_at) &&
        !std::exchange(has_reported_ending, true))
      warn_(
          fmt::format("{} bytes arrived without CR or LF, and only whole lines are stored; make the instrument end "
                      "each line, and check --baud and --framing",
                      framer.unended_bytes()));
    if (ready == 0) framer.note_silence();
    if (was_torn && !framer.is_torn()) warn_("the port is silent; waiting for its first line");
    if (ready <= 0) continue;
    const ssize_t got = ::read(port, buffer.data(), buffer.size());
    if (got < 0 && (errno == EAGAIN || errno == EINTR) && (wait.revents & (POLLHUP | POLLERR)) == 0) continue;
    if (got <= 0) break;
    damaged += framer.add({buffer.data(), static_cast<std::size_t>(got)},
                          [this](std::string line) { enqueue(std::move(line)); });
    if (was_torn && !framer.is_torn())
      warn_("skipped the first line, because it may have begun before the port was opened");
    if (framer.unended_bytes() <= static_cast<std::size_t>(got) + kLongestLineTrailer)
      ending_due_at = now + kLineEndingDueAfter;
    if (damaged > 2 * reported)
      warn_(fmt::format("garbled lines skipped so far: {}; check --baud, --framing and the cable", reported = damaged));
  }
  return options_.path + " was disconnected";
}

void SerialLines::enqueue(std::string line) {
  const std::lock_guard lock(mutex_);
  const std::size_t bytes = sizeof(SerialLine) + line.size();
  if (waiting_bytes_ + bytes > kMostWaitingBytes) {
    if (dropped_++ == 0) warn_("too many lines wait to be stored, so new ones are dropped; see `holdfast status`");
    return;
  }
  waiting_bytes_ += bytes;
  // Timestamps are rounded to milliseconds, and a time-series database keeps only one point for each.
  latest_read_at_ = std::max(system_clock().monotonic(), latest_read_at_ + std::chrono::milliseconds(1));
  waiting_.push_back({std::move(line), latest_read_at_});
  changed_.notify_all();
}

std::uint64_t SerialLines::discard_waiting() {
  const std::lock_guard lock(mutex_);
  waiting_bytes_ = 0;
  return std::exchange(waiting_, {}).size() + std::exchange(dropped_, 0);
}

std::uint64_t SerialLines::take_dropped() {
  const std::lock_guard lock(mutex_);
  return waiting_bytes_ < kMostWaitingBytes / 2 ? std::exchange(dropped_, 0) : 0;
}

std::optional<SerialLine> SerialLines::next(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, stop, [this] { return !waiting_.empty(); });
  if (stop.stop_requested()) {
    lock.unlock();
    thread_ = {};
    lock.lock();
  }
  if (waiting_.empty()) return std::nullopt;
  SerialLine line = std::move(waiting_.front());
  waiting_.pop_front();
  waiting_bytes_ -= sizeof(SerialLine) + line.text.size();
  return line;
}

}  // namespace holdfast
