// Turns a payload into the fields of a point. A name carries its value's type, so that no two messages conflict at
// InfluxDB, which gives a field the type that comes first. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "forwarder/outcome.h"
#include "forwarder/reading/value_source.h"

namespace holdfast {

// Names and values as InfluxDB's line protocol spells them. Pure; accepts any bytes.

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

struct PointFieldRules {
  std::span<const std::string> tags;     // a field of such a name gains a '_', like one whose name is reserved
  std::span<const char* const> omitted;  // where the values begin that are in another part of the point
};

// Appends "NAME=VALUE,NAME=VALUE". After a rejection, `out` may hold a part of that.
std::optional<Outcome> append_point_fields(std::string& out, const Reading& reading, const PointFieldRules& rules);

}  // namespace holdfast
