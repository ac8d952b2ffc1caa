// Any bytes, with a valid checksum, as a slot of the loss file. The store opens it, and reads back what it saves.
#include "appliance/service/status/loss_store.h"
#include "crypto/digest.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Bytes bytes;
  ByteWriter out(bytes);
  out.u32(crc32c(ByteView(data, size)));
  out.prefixed(ByteView(data, size));
  bytes.resize(8192);
  SimulatedFileSystem files;
  files.plant(kLossFile, bytes);
  const SimulatedClock clock;
  const auto alerts = [&] { return LossStore(files, clock, {"hub"}, {}).update({}, clock.monotonic()).size(); };
  const std::size_t first = alerts();
  CHECK(alerts() == first);
  return 0;
}
