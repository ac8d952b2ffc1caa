// Any bytes as the response of an OAuth2 token endpoint.
#include "forwarder/targets/http/oauth2_token.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const TokenResponse response = parse_token_response(as_text(ByteView(data, size)));
  CHECK(response.token.empty() || http_header_fits({"Authorization", "Bearer " + response.token}));
  if (response.lifetime) CHECK(*response.lifetime > Nanoseconds(0) && *response.lifetime <= std::chrono::days(365));
  return 0;
}
