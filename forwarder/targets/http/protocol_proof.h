// What a success must look like, so that a sign-in page or a wrong server does not confirm a request. The protocols
// that holdfast knows allow less than other endpoints. Only a relayed request may get a whole page. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "forwarder/targets/http/http_options.h"

namespace holdfast {

enum class RequiredProof : std::uint8_t { none, no_html_document, no_web_page, status_204 };

// What the configuration's `expect` leaves open.
RequiredProof required_proof(const HttpTargetOptions& options, const HttpRequest& request);

// The hold that replaces a success without that proof.
std::optional<Outcome> hold_without_proof(RequiredProof proof, const HttpResponse& response);

}  // namespace holdfast
