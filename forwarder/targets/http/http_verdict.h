// What an HTTP answer means for a record: the table of RESPONSES.md. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/outcome.h"

namespace holdfast {

// What an answer must be for its status to count as success: a captive portal and a wrong server say 200, too.
struct HttpExpect {
  std::vector<int> statuses = {200, 201, 202, 204};
  std::string header;        // its name; none: not looked at
  std::string header_value;  // a pattern (matches_wildcard); none: it need only be there
  std::string body;          // a pattern of the whole body; none: not looked at
};

// Responses that the configuration declares final for a record: duplicate_on and reject_on.
struct HttpRules {
  std::vector<HttpExpect> duplicate;
  std::vector<HttpExpect> reject;
};

// Nothing if no rule matches or the response is incomplete. A rule with a header or body takes precedence over one with
// statuses alone. Among equals a rejection wins, because it keeps the record.
std::optional<Outcome> outcome_of_rules(const HttpResponse& response, const HttpRules& rules);

// Matches the whole text. '*' stands for any bytes, none included; time is bounded by the product of the two lengths.
bool matches_wildcard(std::string_view pattern, std::string_view text);
// Whether it is a success by its status, and is what was expected.
bool is_expected(const HttpResponse& response, const HttpExpect& expect);

// The server's own explanation, for `spool list`.
std::string words_of_response(const HttpResponse& response);

// If InfluxDB has rejected a point for a tag, adds the `point.labels` that settles it to the detail and the words.
void advise_on_refused_tag(Outcome& outcome);

// Of an exchange that brought a status. What is not known is a hold, with its code.
Outcome outcome_of_response(const HttpResponse& response, const HttpExpect& expect);

// One record of a batch, as the answer has it.
struct HttpVerdict {
  std::string key;
  Outcome outcome;
};
struct HttpVerdicts {
  bool present = false;  // the answer has verdicts, or should have had: it is JSON that cannot be read
  std::vector<HttpVerdict> verdicts;
};
// {"verdicts":[{"key":..,"verdict":..,"retry_after":<seconds>},..]}; verdicts: accepted, duplicate, conflict, rejected,
// too_large, retry. Another word is a hold, `unknown_verdict`.
HttpVerdicts parse_http_verdicts(const HttpResponse& response);

}  // namespace holdfast
