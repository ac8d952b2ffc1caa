// Any bytes, with a valid checksum, as the file of sent records. Whatever it says, a sent record stays sent.
#include <algorithm>

#include "crypto/digest.h"
#include "forwarder/delivery/state/sent_records.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Bytes block(4096);
  std::copy_n(data, std::min(size, block.size() - 4), block.begin() + 4);
  store_le(block.data(), crc32c(ByteView(block).subspan(4)));
  SimulatedFileSystem disk;
  const auto file = disk.open("sent-hub.state", OpenMode::create);
  CHECK(file.ok() && (*file)->write_at(0, block).ok());
  const SimulatedClock clock;
  const Mark record{7, kNormalPriority};
  for (int run = 0; run < 2; ++run) {
    SentRecords sent(disk, "hub", clock, [] { return Sequence{100}; });
    sent.add({&record, 1}, SentRecords::Reserve::none);
    CHECK(run == 0 || !sent.is_first(record));
  }
  return 0;
}
