// The secrets that an HTTP target's URL and headers hold. Pure.
#pragma once

#include <string>
#include <vector>

#include "forwarder/targets/http/http_options.h"

namespace holdfast {

// Whether a segment of a configured URL's path counts as a secret.
bool is_path_token(std::string_view segment);

// The credentials, the parameters `key`, `code` and `p`, the long segments of the path, and whatever came from the
// environment. `masked` is the result of with_variables_masked().
std::vector<std::string> secrets_in_options(const HttpTargetOptions& options, const HttpTargetOptions& masked);

}  // namespace holdfast
