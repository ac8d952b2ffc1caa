// Any bytes as a request target, a line feed and a response. Removing the query's credentials leaves none, and keeps
// the reading. Masking them ends, and does not lengthen the response.
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/record/identity.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  std::string_view text = as_text(ByteView(data, size));
  Envelope envelope;
  envelope.headers = {{std::string(kPathHeader), std::string(take_until(text, "\n"))}};
  std::string response(text);
  mask_record_credentials(response, envelope);
  mask_secret(response, envelope.headers.front().value);
  CHECK(response.size() <= text.size());
  const std::string reading = reading_query(envelope);
  remove_query_credentials(envelope);
  CHECK(query_credentials(envelope).empty() && reading_query(envelope) == reading);
  return 0;
}
