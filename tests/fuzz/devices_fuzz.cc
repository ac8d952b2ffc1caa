// Any bytes as a gateway's devices file. A device gets only former names that the file spells out.
#include "appliance/gateway/devices/device_table.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  const std::string_view text = as_text(ByteView(data, size));
  const DeviceTable table = DeviceTable::parse(text);
  for (const EnrolledDevice& device : table.devices()) {
    CHECK(!device.subjects.empty() && table.find(device.key.id()) == &device);
    for (const std::string& former : device.former_sites)
      CHECK(!former.empty() && text.find(former, text.find("formerly")) != std::string_view::npos);
  }
  return 0;
}
