// What a success must look like in the protocols that holdfast knows, so that a sign-in page or a wrong server does not
// confirm their requests. Any other endpoint may confirm with any body. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "forwarder/targets/http/http_options.h"

namespace holdfast {

enum class RequiredProof : std::uint8_t { none, no_web_page, status_204 };

// What the configuration's `expect` leaves open.
RequiredProof required_proof(const HttpTargetOptions& options, const HttpRequest& request);

// The hold that replaces a success without that proof.
std::optional<Outcome> hold_without_proof(RequiredProof proof, const HttpResponse& response);

}  // namespace holdfast
