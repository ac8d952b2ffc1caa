// Any bytes as a response of the Oracle NoSQL proxy, as a token and as a table's schema.
#include "forwarder/targets/oracle_nosql/nosql_session.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

constexpr int kDeepestVisit = 32;

// Whatever was read lies inside the input, and reads the same after it is written again.
void check_value(const NsonValue& value, std::string_view input, int depth) {
  CHECK(value.bytes.empty() || (value.bytes.begin() >= input.begin() && value.bytes.end() <= input.end()));
  NsonWriter out;
  out.value(value);
  const std::string written = out.take();
  const auto again = read_nson(written);
  CHECK(again && again->type == value.type && again->integer == value.integer && again->bytes == value.bytes);
  if (depth == kDeepestVisit) return;
  visit_nson(value, [&](std::string_view, const NsonValue& item) { check_value(item, input, depth + 1); });
}

void check_schema(std::string_view json) {
  const auto schema = read_nosql_schema(json, {});
  CHECK(!schema || schema->mismatch.size() + schema->lifetime.size() < 200);
}

void check_response(const NosqlResponse& response, std::string_view input) {
  if (response.error != 0) {
    const Outcome outcome = outcome_of_nosql_error(response);
    CHECK(!is_accepted(outcome) && outcome.words.size() <= 1024 && outcome.detail.size() < 200);
  }
  check_schema(response.schema);
  if (!response.row) return;
  CHECK(response.row->type == NsonType::map);
  Envelope envelope;
  envelope.subject = "telemetry.a";
  envelope.payload = {'2', '1', '.', '5'};
  CHECK(!nosql_row_holds(*response.row, {}, envelope) || input.find("MjEuNQ==") != std::string_view::npos);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view input = as_text(ByteView(data, size));
  if (const auto value = read_nson(input)) check_value(*value, input, 0);
  if (const auto response = read_nosql_response(input)) check_response(*response, input);
  if (const auto token = read_nosql_token(input)) CHECK(http_header_fits({"Authorization", "Bearer " + *token}));
  check_schema(input);
  return 0;
}
