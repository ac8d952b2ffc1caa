#include "spool/files/pack_names.h"

#include <optional>

#include "spool/files/record_files.h"

namespace holdfast {
namespace {

constexpr std::string_view kPackSuffix = ".pack";
constexpr std::size_t kShortNameDigits = 16;

std::optional<std::uint64_t> parse_short_name(std::string_view name) {
  if (name.size() != kShortNameDigits) return std::nullopt;
  std::uint64_t value = 0;
  for (const char digit : name) {
    const bool is_letter = digit >= 'a' && digit <= 'f';
    if (!is_letter && (digit < '0' || digit > '9')) return std::nullopt;
    value = value << 4U | static_cast<std::uint64_t>(is_letter ? digit - 'a' + 10 : digit - '0');
  }
  return value;
}

}  // namespace

std::string short_name(std::uint64_t value) {
  std::string name(kShortNameDigits, '0');
  for (auto digit = name.rbegin(); digit != name.rend(); ++digit, value >>= 4U) *digit = "0123456789abcdef"[value % 16];
  return name;
}

std::string short_record_path(const RecordId& id, Sequence sequence) {
  return record_directory(sequence) + "/" + short_name(short_name_value(id));
}

std::string pack_name(std::uint64_t pack_id) {
  return short_name(pack_id).append(kPackSuffix);
}

std::string pack_path(const PackKey& pack) {
  return record_directory(pack.directory) + "/" + pack_name(pack.id);
}

ShortNames summarise_names(std::span<const std::uint64_t> values) {
  std::uint64_t checksum = 0;
  for (const std::uint64_t value : values) checksum ^= value;
  return {values.size(), checksum};
}

bool PackNames::add(std::string_view name) {
  if (name == kTemporaryLink) {
    has_temporary = true;
    return true;
  }
  const bool is_pack = name.ends_with(kPackSuffix);
  if (is_pack) name.remove_suffix(kPackSuffix.size());
  const auto value = parse_short_name(name);
  if (!value || (is_pack && *value == 0)) return false;
  (is_pack ? packs : members).push_back(*value);
  return true;
}

}  // namespace holdfast
