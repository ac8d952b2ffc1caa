// Any bytes as the body of an authentic bundle, as a message, and as a request's path. What is decoded keeps its limits
// and survives being encoded again.
#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/bundle_path.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  static const KeyPair keys = KeyPair::random();
  static const Channel channel(ChannelSide::gateway, keys, keys.public_key());
  const ByteView bytes(data, size);
  CHECK(std::holds_alternative<Refusal>(open_bundle(channel, bytes)));
  if (const auto device = device_of_path(as_text(bytes))) CHECK(device_of_path(bundle_path(*device)) == device);

  const auto decoded = decode_bundle(bytes);
  const auto* bundle = std::get_if<Bundle>(&decoded);
  if (bundle == nullptr) return 0;
  std::vector<Delivery> deliveries;
  std::size_t total = 0;
  for (const DueRecord& record : bundle->records) {
    deliveries.push_back({&record, ""});
    total += bundled_size(record);
  }
  CHECK(total <= kMaxBundledRecordBytes);
  const auto again = std::get<Bundle>(decode_bundle(encode_bundle(bundle->origin, deliveries, size % 2 == 0)));
  CHECK(again.origin.key_site == bundle->origin.key_site && again.origin.health == bundle->origin.health);
  CHECK(again.origin.refill == bundle->origin.refill && again.records.size() == bundle->records.size());
  for (std::size_t i = 0; i < again.records.size(); ++i) {
    const DueRecord& first = bundle->records[i];
    const DueRecord& second = again.records[i];
    CHECK(first.key == second.key && first.envelope == second.envelope && first.sequence == second.sequence);
  }
  return 0;
}
