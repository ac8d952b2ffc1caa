// What a bucket's lifecycle rules do to holdfast's objects. The store reports it in x-amz-expiration with each response
// about an object, so it costs no request and no permission. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/retention.h"

namespace holdfast {

enum class S3Expiry : std::uint8_t { never, later, on_arrival };

// Of a successful PUT, HEAD or GET. Uses only the store's clock.
S3Expiry s3_expiry(const HttpResponse& response);
std::vector<RetentionFinding> s3_retention_findings(S3Expiry expiry);

}  // namespace holdfast
