// The names of packs and of their members in a record directory (FORMAT.md, "Packs"). Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "spool/index/indexed_pack.h"

namespace holdfast {

// `value` is a short_name_value().
std::string short_name(std::uint64_t value);
// The same in `buffer`, which saves an allocation for each name of a directory.
const std::string& short_name(std::uint64_t value, std::string& buffer);
std::string short_record_path(const RecordId& id, Sequence sequence);

std::string pack_name(std::uint64_t pack_id);
std::string pack_path(const PackKey& pack);

ShortNames summarise_names(std::span<const std::uint64_t> values);

// A link that is about to be renamed.
inline constexpr const char* kTemporaryLink = "link.tmp";

// Those names of one directory, in no order.
struct PackNames {
  std::vector<std::uint64_t> members, packs;
  bool has_temporary = false;

  // False if the name has none of these forms.
  bool add(std::string_view name);
};

}  // namespace holdfast
