// Any bytes as the body of an authentic receipt or time answer, as a reply, and as a message of a roll call. No reply
// without the key settles a record.
#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/bundle/roll_call.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  static const KeyPair keys = KeyPair::random();
  static const Channel channel(ChannelSide::device, keys, keys.public_key());
  const ByteView bytes(data, size);
  CHECK(std::holds_alternative<Refusal>(outcomes_of_reply(channel, bytes, {}, 1)));
  CHECK(!open_time_answer(channel, bytes, {}));
  if (const auto time = decode_time_answer(bytes))
    CHECK(time->since_1970 >= Nanoseconds(0) && decode_time_answer(encode_time_answer(*time)) == time);
  if (const auto call = read_roll_call(bytes)) CHECK(std::ranges::equal(encode_roll_call(*call), bytes));
  if (const auto answer = read_roll_answer(bytes)) CHECK(std::ranges::equal(encode_roll_answer(*answer), bytes));
  if (const auto addressed = read_addressed(bytes))
    CHECK(std::ranges::equal(address_message(addressed->to, addressed->message), bytes));

  // As a detail, which holds further fields.
  VarintWriter out;
  write_outcome(with_detail(retry("refused"), std::string(as_text(bytes))), out);
  VarintReader in(out.bytes());
  const Outcome hold = read_outcome(in);
  CHECK(in.good() && hold.relayed && hold.hub_faults.size() <= 16 && hold.detail.size() <= size);

  const auto decoded = decode_receipt(bytes);
  const auto* receipt = std::get_if<Receipt>(&decoded);
  if (receipt == nullptr) return 0;
  CHECK(receipt->outcomes.size() <= kMaxBundleRecords && (!receipt->refusal || receipt->outcomes.empty()));
  const auto again = std::get<Receipt>(decode_receipt(encode_receipt(*receipt)));
  CHECK(again.bundle == receipt->bundle && again.refusal == receipt->refusal);
  CHECK(again.outcomes.size() == receipt->outcomes.size());
  for (std::size_t i = 0; i < again.outcomes.size(); ++i)
    CHECK(again.outcomes[i].kind == receipt->outcomes[i].kind &&
          again.outcomes[i].reason == receipt->outcomes[i].reason);
  return 0;
}
