// The path and query of the HTTP request that produced a record.
// They are a producer's text, and a NATS producer can put anything there.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "spool/record/envelope.h"

namespace holdfast {

// From Holdfast-Path. Without that header it is "/" and the subject, with each dot replaced by a slash.
std::string producer_path(const Envelope& envelope);
// Without the '?'. Empty if there is none.
std::string_view producer_query(const Envelope& envelope);
// Whether the request had a query and no body, so that the query became the payload.
bool payload_is_query(const Envelope& envelope);
// For a payload that came from a request's body. Adds a header if payload_is_query() would otherwise be true.
void mark_payload_as_body(Envelope& envelope);

// Whether InfluxDB 1, 2 or 3 takes points at this path.
bool is_influx_write_path(std::string_view path);
// Whether that is evident from the URL, which may end in {query}. Other servers have a path "/write" too.
bool is_influx_write_url(std::string_view url);

// The parameters that belong to the reading, still encoded (O2 in forwarder/reading/RULES.md). Credentials, InfluxDB's
// write parameters and a query that is the payload do not.
std::string reading_query(const Envelope& envelope);
// The same for a query that is the payload, and otherwise empty.
std::string payload_parameters(const Envelope& envelope);
// Leaves only the other parameters.
void remove_reading_query(Envelope& envelope);

// The values of the credentials in the query, still encoded: those of spool/record/credential_rule.h, and InfluxDB's
// login. They point into the envelope.
std::vector<std::string_view> query_credentials(const Envelope& envelope);
// Also in the payload, if that is the query. An empty replacement removes the parameters.
void replace_query_credentials(Envelope& envelope, std::string_view replacement);
inline void remove_query_credentials(Envelope& envelope) {
  replace_query_credentials(envelope, "");
}

}  // namespace holdfast
