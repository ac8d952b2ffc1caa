// What a refusal of an object store means for a record: the table of RESPONSES.md. Pure.
//
// By the status, and by the Code of the error document where there is one (Amazon S3 API Reference, "Error responses").
// An answer that is not known is a retry or a hold: never a verdict on the record.
#pragma once

#include <string_view>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/outcome.h"

namespace holdfast {

// The text of Code, a child of the root Error; empty when the body is no such document. Looks at the first 4 KiB, and
// takes only letters, digits and dots, at most 64.
std::string_view s3_error_code(std::string_view body);

// The text of the first element with this name, still escaped. Empty if there is none, or if it is longer than 1 KiB or
// has more than printable ASCII.
std::string_view s3_element_text(std::string_view body, std::string_view name);

// Of a response that is no success (its status is not 2xx) and has arrived whole, or at least its head.
Outcome outcome_of_s3_refusal(const HttpResponse& response);

// The optional part of a PUT that an error document names as the cause.
enum class S3Feature : std::uint8_t { unknown, checksum, condition, encryption, storage_class };
S3Feature s3_refused_feature(std::string_view body);

}  // namespace holdfast
