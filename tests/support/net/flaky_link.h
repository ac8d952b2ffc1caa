// A loopback relay like a poor mobile link: it limits the rate towards the server, and drops all connections each time
// it has carried a number of bytes. Threads: any.
#pragma once

#include <atomic>
#include <cstdint>
#include <thread>

namespace holdfast {

class FlakyLink {
 public:
  // Zero means no limit, or no cuts. The server must keep reading.
  FlakyLink(int server_port, std::uint64_t bytes_per_second, std::uint64_t cut_every);
  ~FlakyLink();
  FlakyLink(const FlakyLink&) = delete;
  FlakyLink& operator=(const FlakyLink&) = delete;

  int port() const { return port_; }
  std::uint64_t bytes() const { return bytes_; }  // in both directions
  std::uint64_t cuts() const { return cuts_; }
  void cut() { must_cut_ = true; }
  void set_rate(std::uint64_t bytes_per_second) { rate_ = bytes_per_second; }

 private:
  void run(const std::stop_token& stop);

  const int server_port_, listener_;
  int port_ = 0;
  const std::uint64_t cut_every_;
  std::atomic<std::uint64_t> rate_, bytes_{0}, cuts_{0};
  std::atomic<bool> must_cut_{false};
  std::jthread thread_;
};

}  // namespace holdfast
