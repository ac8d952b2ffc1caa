// Any bytes as the body of a Prometheus remote write 2.0 request.
#include "crypto/text.h"
#include "forwarder/encoding/remote_write.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::vector<Header> counts = written_counts(as_text(ByteView(data, size)));
  CHECK(counts.empty() || counts.size() == kWrittenCountHeaders.size());
  return 0;
}
