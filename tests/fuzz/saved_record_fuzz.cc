// Any bytes as a line for `holdfast replay`. What can be read is the same after a pass through an archive, which
// leaves out only credentials.
#include "appliance/cli/replay/saved_record.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/targets/file/archive_line.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string site = "hub";
  const auto record = parse_saved_record(as_text(ByteView(data, size)), site);
  if (!record) return 0;
  Bytes line = make_archive_line(*record, record->key, 0, record->site(site)).bytes;
  line.pop_back();
  const auto again = parse_saved_record(as_text(line), site);
  CHECK(again.ok());
  CHECK(again->key == record->key && again->site(site) == record->site(site));
  const Envelope &first = record->envelope, &second = again->envelope;
  CHECK(first.subject == second.subject && first.payload == second.payload);
  CHECK(without_credentials(first.headers) == second.headers);
  CHECK(first.origin.timestamp_ns == second.origin.timestamp_ns);
  return 0;
}
