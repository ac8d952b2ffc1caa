// Any bytes as a slot of the plan file, as its body with a valid checksum, and as a record in a batched object.
#include "crypto/digest.h"
#include "forwarder/clients/batches/plan_format.h"
#include "spool/base/check.h"
#include "spool/record/payload_field.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const ByteView input(data, size);
  (void)decode_plan_slot(input);
  Bytes slot{'H', 'F', 'N', '1'};
  ByteWriter out(slot);
  out.u32(crc32c(input));
  out.prefixed(input);
  if (const auto decoded = decode_plan_slot(slot)) {
    CHECK(encode_plan_slot(decoded->generation, decoded->plans) == slot);
    CHECK(plan_slot_bytes(decoded->plans) == slot.size());
    for (const BatchPlan& plan : decoded->plans)
      CHECK(plan.name.text().find('/') == std::string_view("date=2026-03-01").size());
  }

  const std::string text(as_text(input).substr(0, kMaxJsonDepth));  // too short to reach the reader's limit of depth
  DueRecord record;
  record.envelope.subject = text;
  record.envelope.headers = {{text, text}, {text, text}};
  record.envelope.payload.assign(text.begin(), text.end());
  std::string line;
  append_batch_line(line, {&record, text}, text);
  CHECK(line.find_first_of("\r\n") == line.size() - 1);
  CHECK(std::holds_alternative<JsonValue>(read_json_value(line)));
  return 0;
}
