// Any bytes as a Holdfast-Provenance header, plain and in base64. A restored record can be stored, and is published
// with the same header again. Any other message stays unchanged for the quarantine.
#include "crypto/text.h"
#include "forwarder/targets/nats/provenance_header.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const ByteView bytes(data, size);
  for (const std::string& value : {to_base64(bytes), std::string(as_text(bytes))}) {
    Envelope message;
    message.headers = {{std::string(kProvenanceHeader), value}};
    message.payload.resize(size % 2);
    message.origin = {"FLEET", 1, 2};
    DueRecord record;
    record.envelope = message;
    const auto restored = restore_from_provenance(record.envelope);
    if (!restored) {
      CHECK(record.envelope == message);
      continue;
    }
    record.key = restored->key;
    record.priority = restored->priority;
    CHECK(record.priority < kPriorities && local_origin(record.envelope) == message.origin);
    CHECK(from_base64(provenance_header(record, "reader")) == from_base64(value));
    Bytes stored;
    encode_body(record.key, record.envelope, stored);
    CHECK(decode_body(stored).value_or(RecordBody()).envelope == record.envelope);
  }
  return 0;
}
