#include "forwarder/targets/s3/s3_error.h"

#include <algorithm>
#include <vector>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/retry_after.h"
#include "forwarder/encoding/hex_escape.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostBody = 4096;
constexpr std::size_t kMostCode = 64;
constexpr std::size_t kMostWords = 1024;

// Walks over a document; what does not fit makes it stand still for good.
class Scan {
 public:
  explicit Scan(std::string_view text) : rest_(text) {}

  void skip_space() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size())); }
  bool take(std::string_view text) {
    if (!rest_.starts_with(text)) return false;
    rest_.remove_prefix(text.size());
    return true;
  }
  // What stands before `end`, which is taken too; nothing when there is none.
  std::optional<std::string_view> take_until(std::string_view end) {
    const std::size_t at = rest_.find(end);
    if (at == std::string_view::npos) return std::nullopt;
    const std::string_view before = rest_.substr(0, at);
    rest_.remove_prefix(at + end.size());
    return before;
  }

 private:
  std::string_view rest_;
};

bool is_word(std::string_view text) {
  return !text.empty() && text.size() <= kMostCode && is_alphanumeric_or(text, ".");
}

// Past the declaration and the opening of the root.
bool enter_error(Scan& scan) {
  (void)scan.take("\xef\xbb\xbf");
  scan.skip_space();
  if (scan.take("<?xml") && !scan.take_until("?>")) return false;
  scan.skip_space();
  if (!scan.take("<Error")) return false;
  const auto attributes = scan.take_until(">");
  return attributes && (attributes->empty() || attributes->front() == ' ') && !attributes->ends_with('/');
}

struct Row {
  Outcome outcome;
  std::vector<std::string_view> codes;
};

// A rejection here needs a code that speaks of the record alone.
const std::vector<Row>& rows() {
  static const std::vector<Row> kRows = {
      {rejected(Reason::oversize), {"EntityTooLarge", "MaxMessageLengthExceeded"}},
      {rejected(Reason::unencodable), {"KeyTooLongError", "MetadataTooLarge"}},
      {hold_target("no_bucket"), {"NoSuchBucket", "InvalidBucketName"}},
      {hold_target("credentials_refused"),
       {"InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "InvalidSecurity"}},
      {hold_target("token_expired"), {"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"}},
      {hold_target("access_denied"),
       {"AccessDenied", "AllAccessDisabled", "AccountProblem", "InvalidPayer", "NotSignedUp", "UnauthorizedAccess"}},
      {hold_target("clock_skew"), {"RequestTimeTooSkewed", "RequestExpired"}},
      {hold_target("redirected"), {"PermanentRedirect", "Redirect", "TemporaryRedirect"}},
      {hold_target("wrong_region"), {"AuthorizationHeaderMalformed", "IllegalLocationConstraintException"}},
      {hold_target("store_full"), {"QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded"}},
      {hold_target("setting_refused"),
       {"InvalidStorageClass", "InvalidEncryptionAlgorithmError", "KMS.DisabledException", "KMS.NotFoundException",
        "KMS.InvalidKeyUsageException", "KMS.KMSInvalidStateException"}},
      {retry("upload_damaged"),
       {"BadDigest", "InvalidDigest", "IncompleteBody", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch"}},
      {retry("request_timeout"), {"RequestTimeout"}},
      {retry("in_progress"), {"ConditionalRequestConflict", "OperationAborted"}},
      {retry("throttled"),
       {"SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "TooManyRequests"}},
  };
  return kRows;
}

Outcome classify(const HttpResponse& response) {
  const std::string_view code = s3_error_code(response.body);
  for (const Row& row : rows()) {
    if (std::ranges::count(row.codes, code) > 0) return row.outcome;
  }
  return outcome_of_status(response.status, {{{404, 405, 410, 501}, hold_target("not_an_object_store")},
                                             {{409}, retry("in_progress")},
                                             {{507}, hold_target("store_full")}});
}

// Empty unless the response names the bucket's region, in characters that are safe to show.
std::string_view bucket_region(const HttpResponse& response) {
  Scan scan(std::string_view(response.body).substr(0, kMostBody));
  const std::string_view in_body = scan.take_until("<Region>") ? scan.take_until("</Region>").value_or("") : "";
  const std::string_view region = response.header("x-amz-bucket-region").value_or(in_body);
  return is_alphanumeric_or(region, "-_") && region.size() <= kMostCode ? region : "";
}

// For a redirect or a wrong region. Empty if the response adds nothing to the code's own text.
std::string relocation_detail(const HttpResponse& response) {
  if (const std::string_view region = bucket_region(response); !region.empty())
    return "the bucket is in region " + std::string(region) + "; set region to that, and endpoint to that region's URL";
  return s3_error_code(response.body) == "PermanentRedirect"
             ? "the bucket is served by another endpoint; correct endpoint and region"
             : "";
}

}  // namespace

std::string_view s3_error_code(std::string_view body) {
  Scan scan(body.substr(0, kMostBody));
  if (!enter_error(scan)) return {};
  for (;;) {
    scan.skip_space();
    if (!scan.take("<")) return {};
    const auto name = scan.take_until(">");
    if (!name) return {};
    if (name->ends_with('/') && is_word(name->substr(0, name->size() - 1))) continue;
    if (!is_word(*name)) return {};
    const auto text = scan.take_until("</" + std::string(*name) + ">");
    if (!text) return {};
    if (*name == "Code") return is_word(*text) ? *text : std::string_view();
  }
}

std::string_view s3_element_text(std::string_view body, std::string_view name) {
  Scan scan(body);
  if (!scan.take_until('<' + std::string(name) + '>')) return {};
  const std::string_view text = scan.take_until("</" + std::string(name) + '>').value_or("");
  const bool is_plain = std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~' && c != '<'; });
  return is_plain && text.size() <= kMostWords ? text : std::string_view();
}

Outcome outcome_of_s3_refusal(const HttpResponse& response) {
  Outcome outcome = classify(response);
  if (outcome.kind == OutcomeKind::retry) outcome.retry_after = retry_after(response);
  if (outcome.kind == OutcomeKind::rejected) outcome.words = response.body.substr(0, kMostWords);
  if (const std::string_view code = outcome.state; code == "redirected" || code == "wrong_region")
    outcome.detail = relocation_detail(response);
  return outcome;
}

S3Feature s3_refused_feature(std::string_view body) {
  // Other elements repeat the object's name, which may contain any of these words.
  std::string text;
  for (const std::string_view element : {"<Message>", "<Header>", "<ArgumentName>"}) {
    Scan scan(body.substr(0, kMostBody));
    if (scan.take_until(element)) text.append(scan.take_until("<").value_or("")).append(" ");
  }
  for (char& c : text) c = ascii_lower(c);
  const auto names = [&](std::string_view word) { return text.find(word) != std::string::npos; };
  if (names("checksum")) return S3Feature::checksum;
  if (names("if-none-match") || names("conditional")) return S3Feature::condition;
  if (names("encrypt") || names("kms")) return S3Feature::encryption;
  if (names("storage-class") || names("storage class")) return S3Feature::storage_class;
  return S3Feature::unknown;
}

}  // namespace holdfast
