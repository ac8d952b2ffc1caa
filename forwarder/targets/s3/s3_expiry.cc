#include "forwarder/targets/s3/s3_expiry.h"

#include "forwarder/clients/http/retry_after.h"

namespace holdfast {

S3Expiry s3_expiry(const HttpResponse& response) {
  constexpr std::string_view kField = "expiry-date=\"";
  std::string_view text = response.header("x-amz-expiration").value_or("");
  const std::size_t field = text.find(kField);
  if (field == std::string_view::npos) return S3Expiry::never;
  text.remove_prefix(field + kField.size());
  const auto expires = parse_http_date(text.substr(0, text.find('"')));
  const auto stored = parse_http_date(response.header("Last-Modified").value_or(response.header("Date").value_or("")));
  return expires && stored && *expires <= *stored ? S3Expiry::on_arrival : S3Expiry::later;
}

std::vector<RetentionFinding> s3_retention_findings(S3Expiry expiry) {
  if (expiry == S3Expiry::never) return {};
  if (expiry == S3Expiry::later)
    return {{Risk::note, "expiration",
             "a lifecycle rule of the bucket deletes these objects; read them before they expire"}};
  return {{Risk::discards, "already_expired",
           "a lifecycle rule of the bucket has an expiration date in the past, so new objects are deleted; change the "
           "rule"}};
}

}  // namespace holdfast
