// Names and values as InfluxDB's line protocol spells them. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

// A key is a tag's name or value.
enum class PointName : std::uint8_t { measurement, key, field };

// What the protocol cannot carry becomes %XX: control characters, text that is not UTF-8, a measurement's leading '#',
// and a backslash that would escape what follows it.
void append_point_name(std::string& out, std::string_view name, PointName type);
// The content of a string field, without its quotes. A line feed becomes a backslash and an 'n', because
// VictoriaMetrics would end the point there.
void append_point_string(std::string& out, std::string_view text);
// Whether InfluxDB refuses or drops a tag or field of this name.
bool is_reserved_point_key(std::string_view name);

}  // namespace holdfast
