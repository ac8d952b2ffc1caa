// Flattens a JSON object or number into the fields of a point. Pure; accepts any bytes.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/outcome.h"

namespace holdfast {

// Nested names are joined with '_' here, and none is escaped.
struct PointFieldRules {
  std::vector<std::string> omitted;  // they are in another part of the point
  std::vector<std::string> tags;     // a field of such a name gains a '_', like one whose name is reserved
};

// Appends "NAME=VALUE,NAME=VALUE". After a rejection, `out` may hold a part of that.
std::optional<Outcome> append_point_fields(std::string& out, ByteView payload, const PointFieldRules& rules);

}  // namespace holdfast
