// The whole program between an HTTP producer of lines and an HTTP endpoint that takes them in batches. This is the
// quickest way to pass millions of readings through it. A failed step aborts the benchmark.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "appliance/cli/demo/readings.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {

// The next readings, separated by spaces and cut to that size.
std::string readings_as_text(Readings& readings, std::size_t bytes);

struct LineSetup {
  std::string state_dir = {};
  std::string target = "body = \"lines\"\nbatch = 1000\nwindow = 4096";  // further keys of the target
  Nanoseconds response_time{0};
  std::size_t line_bytes = 0;  // 0: one reading
  std::string edge_url = {};   // of a server with the stream EDGE, which is then a second source
  std::string appliance = {};  // further keys of [appliance]
};

class LineDevice {
 public:
  // Starts the program with the link down, and waits for its whole journal. The spool has default limits,
  // and an older program gets the same `max_records`.
  LineDevice(const std::string& program, LineSetup setup);

  Appliance& box() { return box_; }
  // Returns how many lines were accepted before the first refusal.
  std::uint64_t post(std::uint64_t lines);
  // The same for readings through the edge server, until the intake pauses.
  std::uint64_t publish(std::uint64_t readings);
  void link_up();
  void link_down() { hub_.stop(); }
  // Until the last record file is removed. It does not ask the program, which would cost CPU time.
  void wait_until_drained();

  std::uint64_t arrived() const { return arrived_; }
  // By the count and a checksum of the lines.
  bool has_each_arrived_once() const { return arrived_ == posted_ && arrived_sum_ == posted_sum_; }

 private:
  StubAnswer receive(const StubRequest& request);

  const LineSetup setup_;
  const int port_ = free_port();
  Readings readings_{std::chrono::seconds(1)};
  std::uint64_t posted_ = 0, posted_sum_ = 0;
  std::atomic<std::uint64_t> arrived_{0}, arrived_sum_{0};
  HttpStub hub_;
  Appliance box_;
};

}  // namespace holdfast
