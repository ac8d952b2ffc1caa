// Keeps the bytes of a row that is not valid in its source's encoding, until that key is corrected. Pure.
//
// The payload of such a CSV row is its JSON object with U+FFFD for each invalid byte, and with a first member
// "Holdfast-Undecoded". That is base64 of the delimiter, the decimal mark, '0' for padded numbers or else '-', and the
// row. The payload of such a line is its bytes.
#pragma once

#include <optional>
#include <string_view>

#include "appliance/intake/rows/charset.h"
#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_value.h"
#include "spool/base/result.h"

namespace holdfast {

// `object` has the row's cells as they are.
Bytes undecoded_row_payload(ByteView object, std::string_view row, char delimiter, CsvNumberStyle style);

// The payload that the row would have got with the present settings. Nothing if `payload` needs no change.
Result<std::optional<Bytes>> decode_stored_row(const CsvOptions& options, ByteView payload);
Result<std::optional<Bytes>> decode_stored_line(const Charset& encoding, ByteView payload);

}  // namespace holdfast
