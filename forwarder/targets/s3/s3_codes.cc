#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"access_denied", "the store denies it: a policy, or the account"},
    {"already_expired", "a lifecycle rule of the bucket deletes new objects at once", CodeKind::unfit},
    {"clock_skew", "the store's clock is another than the box's; requests are signed by the store's where it tells it"},
    {"condition_ignored", "the store overwrites whatever it is told; conditional = \"if_supported\" accepts that",
     CodeKind::unfit},
    {"condition_unsupported", "the store knows no condition (501); conditional = \"if_supported\" does without",
     CodeKind::unfit},
    {"no_bucket", "the bucket is not there"},
    {"not_an_object_store", "something else than an object store answers"},
    {"read_refused", "it does not show what has the name already: reading is not permitted"},
    {"setting_refused", "it does not take the storage class or the encryption"},
    {"store_full", "the store is full, or its quota"},
    {"token_expired", "the session token has expired; the file of credentials must be renewed"},
    {"upload_damaged", "what arrived is not what was sent"},
    {"wrong_region", "the bucket is in another region"},
};

}  // namespace

std::span<const Code> s3_codes() {
  return kCodes;
}

}  // namespace holdfast
