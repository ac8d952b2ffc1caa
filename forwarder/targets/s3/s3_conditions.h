// What must hold for a bucket to be safe with these settings, and is not given by the store itself: for certification.
#pragma once

#include <vector>

#include "forwarder/certified_target.h"
#include "forwarder/targets/s3/s3_target.h"

namespace holdfast {

// Puts the record, to see whether the store keeps the condition. Errors: `unavailable` when it did not show.
Result<std::vector<Condition>> ask_s3_conditions(const S3TargetOptions& target, const DueRecord& record);

}  // namespace holdfast
