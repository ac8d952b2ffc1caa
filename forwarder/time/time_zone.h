// The names of time zones that have one meaning. Case is ignored. Pure.
//
// An abbreviation that several regions use for different offsets, such as CST, IST, PST, BST or AST, is in neither set.
#pragma once

#include <chrono>
#include <optional>
#include <string_view>

namespace holdfast {

// East of UTC, for a name like "UTC" or "CEST".
std::optional<std::chrono::seconds> fixed_zone_offset(std::string_view name);

// Whether PostgreSQL may look the name up, like "Europe/Berlin". It would read other text, like "GMT+2", as a POSIX
// rule with the opposite sign.
bool is_server_zone(std::string_view name);

}  // namespace holdfast
