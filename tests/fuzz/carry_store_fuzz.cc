// Any lines as requests of the control command `carry store`, and as its responses. A message that is returned consists
// of exactly the pieces that were accepted under its name.
#include <map>
#include <string>

#include "appliance/gateway/service/carried_messages.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  CarriedUploads uploads;
  std::map<std::string, Bytes> accepted;
  for (std::string_view lines = as_text(ByteView(data, size)); !lines.empty();) {
    const Json json = parse_json(take_until(lines, "\n")).value_or(Json());
    const std::uint64_t records = json["records"].count();
    if (const auto outcomes = carried_outcomes(json, records)) CHECK(outcomes->size() == records);

    const auto message = uploads.assemble(json);
    Bytes& pieces = accepted[json["upload"].text()];
    if (message) {
      if (json["offset"].count() == 0) pieces.clear();  // the gateway may have dropped an unfinished upload
      CHECK(json["offset"].count() == pieces.size());
      const Bytes piece = from_base64(json["data"].text()).value_or(Bytes());
      pieces.insert(pieces.end(), piece.begin(), piece.end());
      CHECK(*message == (json["last"].flag() ? pieces : Bytes()));
    }
    if (!message || json["last"].flag()) pieces.clear();
  }
  return 0;
}
