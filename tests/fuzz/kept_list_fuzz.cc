// Any bytes as a list of kept files, and with a valid checksum as one of its blocks. What is accepted survives a save.
#include "appliance/intake/sources/directory/kept/kept_list.h"

#include "spool/base/check.h"
#include "spool/fs/state_frame.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_file_system.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const ByteView input(data, size);
  for (const Bytes& content : {Bytes(input.begin(), input.end()), encode_state_frame("HFV1", input)}) {
    SimulatedFileSystem files;
    KeptList list(files, "camera"), again(files, "camera");
    files.plant(list.name(), content);
    CHECK(list.load().ok() && list.size() <= content.size() / 56);
    list.remember("a", {.number = UINT32_MAX, .size = 7});
    CHECK(list.save().ok() && again.load().ok());
    CHECK(again.size() == list.size() && again.damaged_blocks() == 0 && again.latest_of("a")->size == 7);
  }
  return 0;
}
