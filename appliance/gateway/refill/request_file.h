// The file of a site's refill requests (RULES.md, "Files"). Pure.
#pragma once

#include "appliance/gateway/refill/site_requests.h"
#include "crypto/bytes.h"

namespace holdfast {

Bytes encode_site_requests(const SiteRequests& site);
// A damaged file yields one incomplete request that says so.
SiteRequests decode_site_requests(ByteView bytes);

}  // namespace holdfast
