// What the HTTP target makes of records: a contract with whoever runs the endpoint (docs/reference/targets/http.md,
// "Wire format"). The same record gives the same body for ever. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/encoding/file_content.h"
#include "forwarder/target.h"

namespace holdfast {

enum class HttpBody : std::uint8_t { raw, envelope, lines, influx };

inline bool has_lines(HttpBody body) {
  return body == HttpBody::lines || body == HttpBody::influx;
}

// Beside the key and what the configuration adds. A header in `kept` goes under its own name, so it is left out.
std::vector<Header> http_record_headers(const Delivery& delivery, const std::string& site, HttpBody body,
                                        std::span<const Header> kept = {});

// A line of JSON as file_content.h has it, for each. `site` is the target's own.
Bytes http_envelopes(std::span<const Delivery> records, const std::string& site, JsonForm form);

}  // namespace holdfast
