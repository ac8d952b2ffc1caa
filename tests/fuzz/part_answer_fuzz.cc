// Any bytes as the body of an authentic answer to an offer or a part. Its ranges are in order, and it survives being
// encoded again.
#include "forwarder/bundle/part.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const auto decoded = decode_part_answer({data, size});
  const auto* answer = std::get_if<PartAnswer>(&decoded);
  if (answer == nullptr) return 0;
  CHECK(gaps_between(gaps_between(answer->missing, kMaxContentBytes), kMaxContentBytes) == answer->missing);
  const auto again = std::get<PartAnswer>(decode_part_answer(encode_part_answer(*answer)));
  CHECK(again.transfer == answer->transfer && again.missing == answer->missing);
  CHECK(is_accepted(again.outcome) == is_accepted(answer->outcome));
  return 0;
}
