// Any bytes as a copy in clock.state, and with a valid checksum as its body. Whatever it says, a record keeps its time.
#include "crypto/digest.h"
#include "forwarder/delivery/clock/timekeeper.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const ByteView body(data, std::min(size, kClockCopyBytes / 2));
  (void)decode_clock_state(body);
  Bytes copy{'H', 'F', 'T', '2'};
  ByteWriter out(copy);
  out.u32(crc32c(body));
  out.u32(static_cast<std::uint32_t>(body.size()));
  out.raw(body);
  if (!decode_clock_state(copy)) copy[3] = '1';
  const auto state = decode_clock_state(copy);
  if (!state) return 0;
  CHECK(decode_clock_state(encode_clock_state(*state)) == state);

  SimulatedFileSystem disk;
  disk.plant(kClockFile, copy);
  const SimulatedClock clock;
  const auto time_in_run = [&](std::uint32_t run) {
    const auto keeper = Timekeeper::open(disk, clock, {1, run}, "boot");
    DueRecord record;
    record.accepted_in = {3, std::chrono::seconds(20)};
    CHECK(keeper.ok() && (*keeper)->stamp(TargetNumber{1}, record).ok());
    return record.accepted_wall_ns;
  };
  const std::int64_t first = time_in_run(4);
  CHECK(time_in_run(5) == first);
  return 0;
}
