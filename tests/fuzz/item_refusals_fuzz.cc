// Any bytes as a successful response of the bulk API or of an OTLP receiver, and as a bulk request.
#include <algorithm>

#include "crypto/text.h"
#include "forwarder/clients/http/web_page.h"
#include "forwarder/targets/http/bulk_retries.h"
#include "forwarder/targets/http/item_refusals.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text = as_text(ByteView(data, size));
  const auto check_text = [](const Outcome& outcome) {
    CHECK(is_accepted(outcome) == outcome.words.empty() && outcome.words.size() <= 1024);
  };
  (void)item_api_of(text);
  CHECK(!is_web_page("", text) || is_web_page("text/html", text));
  CHECK(!is_html_document(text) || is_web_page("", text));
  CHECK(count_otlp_items(text, ItemApi::otlp_metrics) <= size);
  const BulkProgress half{{true, false, true, false}, {false, true, false, false}, "{}", true};
  const auto four = [] { return std::size_t{4}; };
  for (const bool is_cut : {false, true}) {
    check_text(
        outcome_of_otlp(text, is_cut, [&] { return count_otlp_items(text, ItemApi::otlp); }).value_or(accepted()));
    for (const bool is_first : {false, true}) {
      const BulkVerdict whole = judge_bulk_response(text, is_cut, {}, is_first, four);
      check_text(whole.outcome);
      if (whole.rest) CHECK(std::count(whole.rest->open.begin(), whole.rest->open.end(), true) > 0);
      const BulkVerdict rest = judge_bulk_response(text, is_cut, half, is_first, four);
      check_text(rest.outcome);
      CHECK(rest.outcome.reason == Reason::partly_stored);
      if (rest.rest) CHECK(!rest.rest->open[1] && !rest.rest->open[3] && rest.rest->refused[1]);
    }
  }
  for (const std::string_view item : split_bulk_request(text))
    CHECK(split_bulk_request(item) == std::vector<std::string_view>{item});
  return 0;
}
