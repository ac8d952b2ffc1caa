// One field of a message's payload, by its path: what the payload_field identity is made of (spool/IDENTITY.md).
//
// A payload that is not JSON, all of it and strictly, has the fields of the envelope that nats-sinks puts around such a
// payload. For any other path, a byte order mark before an object or array and NUL bytes after it are ignored.
// A decimal key also indexes an array, from 0. If a path finds nothing as it stands, `a[0]` is read as `a.0`.
// Time is linear in the payload, memory in the field; the payload is not copied, but for once where it has an
// exponent above 2^31. Pure; nothing is thrown.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/field_path.h"
#include "spool/record/reason.h"

namespace holdfast {

// Objects and arrays inside each other. Above, a payload is no JSON to us: reading takes a piece of the stack for each.
inline constexpr std::size_t kMaxJsonDepth = 256;

// Of a string, in bytes. It becomes a key, in which each byte may take three, and which is kept beside its payload:
// this is what a NATS server takes as one message where nobody told it otherwise.
inline constexpr std::size_t kMaxFieldText = 1u << 20;

enum class FieldType : std::uint8_t { string, number, boolean };

struct FieldValue {
  FieldType type = FieldType::string;
  std::string text;  // a string's own bytes; a plain decimal; true or false
  bool operator==(const FieldValue&) const = default;
};

// The field, or why there is none that could name a message.
std::variant<FieldValue, Reason> find_field(const FieldPath& path, ByteView payload) noexcept;

enum class JsonType : std::uint8_t { null, boolean, number, string, object, array };

struct JsonValue {
  JsonType type = JsonType::null;
  std::string text;  // as in FieldValue; an object, an array or a number too long for a plain decimal is as written
  bool operator==(const JsonValue&) const = default;
};

// The same lookup for a value of any type. The reasons are `not_json`, `field_missing`, `field_repeated`, and
// `oversize` for a string beyond kMaxFieldText.
std::variant<JsonValue, Reason> find_json_value(const FieldPath& path, ByteView payload);
// The value that is the whole of `text`, or `not_json` or `oversize`.
std::variant<JsonValue, Reason> read_json_value(std::string_view text);
// The part of a JSON payload that spells the field.
std::optional<std::string_view> field_as_written(const FieldPath& path, ByteView payload);
// The same for the payload's outermost value.
std::optional<std::string_view> payload_as_written(ByteView payload);
// The first `most` elements as written. `array` is the text of a JsonValue of that type. For the text of an object,
// names and values alternate.
std::vector<std::string_view> json_elements(std::string_view array, std::size_t most = SIZE_MAX);

// Why find_field() finds no value, for an operator: "invalid UTF-8 at byte 15", "the payload is an array, not an
// object". Empty if it finds one. Offsets count from 0. Of the payload it quotes only a key that resembles the path's.
std::string explain_missing_field(const FieldPath& path, ByteView payload, const char* whole = "the payload");
// Whether that explanation of a missing field suggests a key.
bool has_similar_key(const FieldPath& path, ByteView payload);

}  // namespace holdfast
