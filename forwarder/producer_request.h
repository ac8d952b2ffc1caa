// The path and query of the HTTP request that produced a record, and the warning for a target that loses the query.
// They are a producer's text, and a NATS producer can put anything there.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/retention.h"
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

// The code of the finding below, and of its alert.
inline constexpr const char* kQueryDropped = "query_dropped";

// For a target that sends neither the record's headers nor its query. If that loses a query, adds a finding that stays
// for as long as the target does. `remedy` is a string literal.
void note_dropped_query(RetentionCheck& retention, const Envelope& envelope, const char* remedy);

}  // namespace holdfast
