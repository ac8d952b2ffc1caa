// What the HTTP target makes of records: a contract with whoever runs the endpoint (docs/targets/http.md, "Wire
// format"). The same record gives the same body for ever. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/target.h"

namespace holdfast {

enum class HttpBody : std::uint8_t { raw, envelope };

// Beside the key and what the configuration adds.
std::vector<Header> http_record_headers(const Delivery& delivery, const std::string& site, HttpBody body);

// A line of JSON as file_content.h has it, for each.
Bytes http_envelopes(std::span<const Delivery> records);

}  // namespace holdfast
