// Joins the pieces of a large file inside an object store (forwarder/clients/pieces/RULES.md).
//
// Each piece is an object. A multipart upload copies them with UploadPartCopy, so their content does not cross the link
// again. The upload is open only during the join, and is aborted if that fails.
#pragma once

#include <memory>

#include "forwarder/targets/s3/s3_target.h"

namespace holdfast {

// An S3Target, which also joins pieces if its options allow that.
std::unique_ptr<Target> make_s3_target(const S3TargetOptions& options);

// See CertifiedTarget::take_joined_file.
Result<std::optional<Bytes>> take_joined_object(S3TargetOptions options, const Delivery& end);

}  // namespace holdfast
