// One field of a message's payload, by its path: what the payload_field identity is made of (spool/IDENTITY.md).
//
// A payload that is not JSON, all of it and strictly, has the fields of the envelope that nats-sinks puts around such a
// payload. For any other path, a byte order mark before an object or array and NUL bytes after it are ignored.
// A decimal key also indexes an array, from 0. If a path finds nothing as it stands, `a[0]` is read as `a.0`.
// Time is linear in the payload, and memory is bounded as for JsonView. Pure; nothing is thrown.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/field_path.h"
#include "spool/record/json_view.h"
#include "spool/record/reason.h"

namespace holdfast {

// Of a string, in bytes. It becomes a key, in which each byte may take three, and which is kept beside its payload:
// this is what a NATS server takes as one message where nobody told it otherwise.
inline constexpr std::size_t kMaxFieldText = 1u << 20;

enum class FieldType : std::uint8_t { string, number, boolean };

struct FieldValue {
  FieldType type = FieldType::string;
  std::string text;  // a string's own bytes; a plain decimal; true or false
  bool operator==(const FieldValue&) const = default;
};

struct JsonValue {
  JsonType type = JsonType::null;
  std::string text;  // as in FieldValue; an object, an array or a number too long for a plain decimal is as written
  bool operator==(const JsonValue&) const = default;
};

enum class PathMatch : std::uint8_t {
  exact,   // for identities and effect keys, which must never change
  dotted,  // if that finds nothing, one key may also spell several steps of the path: "pm2.5"
};

// A payload with its fields. It is parsed once, at the first question. The payload must outlive the view. One thread.
class PayloadView {
 public:
  explicit PayloadView(ByteView payload) : payload_(payload) {}

  ByteView bytes() const { return payload_; }
  // Of the payload without a byte order mark and trailing NUL bytes.
  const JsonView& json() const;
  // Whether it is JSON without the removal of those.
  bool is_strict_json() const;

  // The JSON value at the path, or `not_json`, `field_missing` or `field_repeated`. It knows no field of the envelope.
  // Here and in value() and as_written(), a path without keys is the outermost value.
  std::variant<JsonField, Reason> locate(const FieldPath& path, PathMatch match = PathMatch::dotted) const;
  // A string that is not empty, a number or a boolean; or why the field is none of these.
  std::variant<FieldValue, Reason> field(const FieldPath& path, PathMatch match = PathMatch::dotted) const;
  // A value of any type. The reasons are those of locate(), and `oversize` for a string beyond kMaxFieldText.
  std::variant<JsonValue, Reason> value(const FieldPath& path) const;
  // The part of a JSON payload that spells the field.
  std::optional<std::string_view> as_written(const FieldPath& path) const;
  // Why field() finds no value, for an operator: "invalid UTF-8 at byte 15", "the payload is an array, not an object".
  // Empty if it finds one. Offsets count from 0. Of the payload it quotes only a key that resembles the path's.
  std::string explain_missing(const FieldPath& path, PathMatch match = PathMatch::dotted,
                              const char* whole = "the payload") const;

 private:
  ByteView payload_;
  mutable std::optional<JsonView> json_;
};

// The functions below parse the payload for one question.

// The field that names a message, by its exact path; or why there is none.
std::variant<FieldValue, Reason> find_field(const FieldPath& path, ByteView payload) noexcept;
// See PayloadView::value().
std::variant<JsonValue, Reason> find_json_value(const FieldPath& path, ByteView payload);
// The value that is the whole of `text`, or `not_json` or `oversize`.
std::variant<JsonValue, Reason> read_json_value(std::string_view text);
// See PayloadView::as_written().
std::optional<std::string_view> field_as_written(const FieldPath& path, ByteView payload);
// The same for the payload's outermost value.
std::optional<std::string_view> payload_as_written(ByteView payload);
// The first `most` elements as written. `array` is the text of a JsonValue of that type. For the text of an object,
// names and values alternate.
std::vector<std::string_view> json_elements(std::string_view array, std::size_t most = SIZE_MAX);

// Why find_field() finds no value; see PayloadView::explain_missing().
std::string explain_missing_field(const FieldPath& path, ByteView payload);
// Whether find_json_value() misses the field, and the explanation suggests a key.
bool has_similar_key(const FieldPath& path, ByteView payload);

}  // namespace holdfast
