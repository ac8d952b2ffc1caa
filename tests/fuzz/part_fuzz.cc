// Any bytes as the body of an authentic offer or part, and as a record's content. What is decoded keeps its limits, and
// a record survives being split again.
#include "forwarder/bundle/part.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  static const KeyPair keys = KeyPair::random();
  static const Channel device(ChannelSide::device, keys, keys.public_key());
  static const Channel gateway(ChannelSide::gateway, keys, keys.public_key());
  const ByteView bytes(data, size);
  CHECK(std::holds_alternative<Refusal>(open_offer_or_part(gateway, bytes)));

  for (const MessageKind kind : {MessageKind::offer, MessageKind::part}) {
    const auto decoded = decode_offer_or_part(kind, bytes);
    const auto* part = std::get_if<Part>(&decoded);
    if (part == nullptr) continue;
    const Offer& offer = part->offer;
    CHECK(offer.payload_size < offer.size && offer.size <= kMaxContentBytes && part->range().end <= offer.size);
    CHECK(part->data.empty() == (kind == MessageKind::offer) && part->data.size() <= kMaxPartBytes);
    (void)join_record(offer, part->data);
  }

  // As the fields that follow an empty payload, under the right digest.
  Bytes digests;
  for (const ByteView half : {ByteView(), bytes}) ByteWriter(digests).raw(short_digest(half));
  const auto record = join_record({"a", "a", "key", "b", size, 0, short_digest(digests)}, {bytes.begin(), bytes.end()});
  if (!record || size > kMaxPartBytes) return 0;
  const SplitRecord split({"a", "a"}, *record);
  const auto part = std::get<Part>(open_offer_or_part(gateway, split.seal_part(device, {0, split.offer().size}, true)));
  const auto again = join_record(part.offer, part.data);
  CHECK(again && again->envelope == record->envelope && again->sequence == record->sequence);
  return 0;
}
