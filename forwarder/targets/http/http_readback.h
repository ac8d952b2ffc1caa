// How certification learns what an HTTP endpoint holds, from the endpoint itself. The requests are specified in
// docs/reference/targets/http.md, "Certification".
#pragma once

#include <memory>
#include <string>

#include "forwarder/readback.h"
#include "forwarder/targets/http/http_target.h"

namespace holdfast {

// Reached and let in as the target is.
std::unique_ptr<Readback> make_http_readback(std::string verify_url, const HttpTargetOptions& target);

// The answer to the question; nothing: it is none.
std::optional<Held> parse_held(std::string_view document);

}  // namespace holdfast
