// The places in a request where a producer can put its token (docs/reference/sources/http.md, "Tokens"). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/http/http_message.h"
#include "appliance/intake/listener/token_file.h"

namespace holdfast {

// Everything that could be a token. A client may also send a login that is meant for another server, so any one may
// match. `parameter` is the source's `token_parameter`, or empty.
std::vector<OfferedToken> offered_tokens(const ServerRequest& request, std::string_view parameter);

// The 401 response, which names the accepted forms.
ServerResponse token_challenge(std::string_view parameter);

}  // namespace holdfast
