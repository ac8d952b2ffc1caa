// The Holdfast-* headers that describe a record (docs/reference/targets/http.md, "Wire format"). The MQTT target sends
// them as user properties. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/target.h"

namespace holdfast {

// Where and when the record was accepted. `site` is the target's own.
void append_custody_headers(const Delivery& delivery, const std::string& site, std::vector<Header>& headers);

// What a bare payload does not tell about its message. A header in `kept` goes under its own name, so it is left out.
void append_message_headers(const Envelope& envelope, std::span<const Header> kept, std::vector<Header>& headers);

}  // namespace holdfast
