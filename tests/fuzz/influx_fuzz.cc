// Any bytes as line protocol. Adding times leaves no point without one, and changes nothing if none lacks it.
#include "forwarder/encoding/influx_lines.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text = as_text(ByteView(data, size));
  Bytes once, twice;
  const InfluxTimes times{1'700'000'000'000'000'000, true, influx_precision(text).value_or(1)};
  const bool has_changed = append_with_influx_times(text, times, once);
  CHECK(has_changed || (as_text(once) == text && !lacks_influx_time(text)));
  CHECK(!append_with_influx_times(as_text(once), {}, twice) && twice == once);
  SharedPointTime shared;
  CHECK(shared.time_of(text, 1) == 1 && shared.time_of(text, 2) == 2);  // no line overwrites its own copy
  return 0;
}
