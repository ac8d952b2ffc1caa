#include "forwarder/targets/s3/s3_factory.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"access_denied", "access denied; check the account, the bucket policy and s3:PutObject"},
    {"already_expired", "a lifecycle rule deletes new objects at once; change the rule", CodeKind::unfit},
    {"clock_skew", "the local clock differs from the store's; if this persists, correct the clock"},
    {"condition_ignored", "the store ignores conditional writes; to allow that, set conditional = \"if_supported\"",
     CodeKind::unfit},
    {"condition_unsupported", "the store lacks conditional writes; to allow that, set conditional = \"if_supported\"",
     CodeKind::unfit},
    {"no_bucket", "bucket not found; create it or correct its name"},
    {"not_an_object_store", "the response is not from an S3 store; correct endpoint, or check for a captive portal"},
    {"read_refused", "permission to check for an existing object denied; grant s3:GetObject and s3:ListBucket"},
    {"setting_refused", "the store refuses a setting; check storage_class, encryption and kms_key"},
    {"store_full", "the store is full or over quota; free some space or raise the quota"},
    {"token_expired", "the session token has expired; renew it in credentials_file"},
    {"upload_damaged", "the upload was corrupted in transit; check the network and any proxy"},
    {"wrong_region", "the bucket is in another region; correct region and endpoint"},
};

}  // namespace

std::span<const Code> s3_codes() {
  return kCodes;
}

}  // namespace holdfast
