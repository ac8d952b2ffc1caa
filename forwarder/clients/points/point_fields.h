// Turns a payload into the fields of a point. A name carries its value's type, so that no two messages conflict at
// InfluxDB, which gives a field the type that comes first. Pure; accepts any bytes.
#pragma once

#include <optional>
#include <span>
#include <string>

#include "forwarder/outcome.h"
#include "forwarder/reading/value_source.h"

namespace holdfast {

struct PointFieldRules {
  std::span<const std::string> tags;     // a field of such a name gains a '_', like one whose name is reserved
  std::span<const char* const> omitted;  // where the values begin that are in another part of the point
};

// Appends "NAME=VALUE,NAME=VALUE". After a rejection, `out` may hold a part of that.
std::optional<Outcome> append_point_fields(std::string& out, const Reading& reading, const PointFieldRules& rules);

}  // namespace holdfast
