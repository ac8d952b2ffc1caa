#include "spool/files/pack_names.h"

#include <array>
#include <optional>

#include "spool/base/hex_digits.h"
#include "spool/files/record_files.h"

namespace holdfast {
namespace {

constexpr std::string_view kPackSuffix = ".pack";
constexpr std::uint8_t kNotADigit = 16;
constexpr auto kDigitValues = [] {
  std::array<std::uint8_t, 256> values{};
  values.fill(kNotADigit);
  for (std::uint8_t value = 0; value < 16; ++value)
    values[static_cast<std::uint8_t>("0123456789abcdef"[value])] = value;
  return values;
}();

std::optional<std::uint64_t> parse_short_name(std::string_view name) {
  if (name.size() != kDigitsOfHex64) return std::nullopt;
  std::uint64_t value = 0, all_digits = 0;
#pragma GCC unroll 16
  for (const char character : name) {
    const std::uint64_t digit = kDigitValues[static_cast<std::uint8_t>(character)];
    all_digits |= digit;
    value = value << 4U | digit;
  }
  return all_digits < kNotADigit ? std::optional(value) : std::nullopt;
}

}  // namespace

const std::string& short_name(std::uint64_t value, std::string& buffer) {
  buffer.resize(kDigitsOfHex64);
  write_hex64(value, buffer.data());
  return buffer;
}

std::string short_name(std::uint64_t value) {
  std::string name;
  short_name(value, name);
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
