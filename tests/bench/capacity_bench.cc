// The real program on a default 4 GiB ext4: a year of readings at one a second fits, and all of them drain.
#include <cstdio>

#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/support/paths.h"

namespace holdfast {

void measure_capacity(const Scale& scale) {
  constexpr unsigned kCardMebibytes = 4096;
  const std::uint64_t records = scale.quick ? 100'000 : 32'000'000;
  const BenchDisk disk(scale, "card", kCardMebibytes);
  if (!disk.is_loop_disk()) {
    std::fputs("capacity_4g is skipped because it needs a loop disk; run it as root\n", stderr);
    return;
  }
  LineDevice device(holdfast_binary(), {disk.path()});
  Appliance& box = device.box();
  const std::uint64_t accepted = device.post(records);
  CHECK(box.terminate() == 0);  // moves the rest of the journal to files
  report("capacity_4g", static_cast<double>(accepted), static_cast<double>(records), "records");
  report("capacity_4g_used", static_cast<double>(disk.used().bytes) / (1 << 20), kCardMebibytes, "MiB");

  device.link_up();
  box.start();
  device.wait_until_drained();
  report("capacity_4g_drained", static_cast<double>(device.arrived()), static_cast<double>(records), "records");
  CHECK(device.has_each_arrived_once());
  const Json audit = box.audit();
  CHECK(audit["balanced"].flag() && audit["files_without_row"].count() == 0);
  CHECK(audit["taken"].count() == records && audit["delivered"].count() == records);
  CHECK(box.terminate() == 0);
}

}  // namespace holdfast
