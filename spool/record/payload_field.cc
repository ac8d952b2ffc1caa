#include "spool/record/payload_field.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/base/text_encoding.h"
#include "spool/record/plain_decimal.h"

namespace holdfast {
namespace {

using Found = std::variant<FieldValue, Reason>;
using Located = std::variant<JsonField, Reason>;
using PathKeys = std::vector<std::string>;

// How far the path could be followed, for explain_missing_field().
struct Trace {
  std::size_t depth = 0;  // the keys of the path that were found
  JsonType holder{};      // what they lead to
  std::string similar;    // a key of that object which resembles the next one of the path
  std::string dotted;     // a key with dots which resembles several of the path
};

// Whether two keys differ only in case and word separators, like "orderId" and "order_id".
bool resembles(std::string_view key, std::string_view wanted) {
  const auto letters = [](std::string_view text) {
    std::string kept;
    for (const char c : text) {
      if (c != '_' && c != '-' && c != ' ') kept.push_back(ascii_lower(c));
    }
    return kept;
  };
  return key.size() <= kMaxFieldPath && letters(key) == letters(wanted);
}

// The keys with each trailing `[N]` as a key of its own.
PathKeys with_brackets_split(const PathKeys& keys) {
  PathKeys split;
  for (std::string_view key : keys) {
    const auto first = static_cast<std::ptrdiff_t>(split.size());
    while (key.ends_with(']') && key.find('[') != std::string_view::npos) {
      const std::size_t open = key.rfind('[');
      const std::string_view index = key.substr(open + 1, key.size() - open - 2);
      if (!json_array_index(index)) break;
      split.emplace(split.begin() + first, index);
      key = key.substr(0, open);
    }
    if (!key.empty()) split.emplace(split.begin() + first, key);
  }
  return split;
}

std::string key_in_path(std::string_view key) {
  std::string escaped;
  for (const char c : key) escaped.append(c == '.' || c == '\\' ? "\\" : "").push_back(c);
  return escaped;
}

bool is_missing(const Located& located) {
  const Reason* reason = std::get_if<Reason>(&located);
  return reason != nullptr && *reason == Reason::field_missing;
}

// Shorter keys come first, so that a nested value wins. No field is visited twice.
Located follow_keys(const JsonView& json, const JsonField& from, std::span<const std::string> keys, PathMatch match) {
  if (keys.empty()) return from;
  std::string joined;
  for (std::size_t used = 1;; ++used) {
    Located next = json.member(from, used == 1 ? keys[0] : joined);
    if (const auto* field = std::get_if<JsonField>(&next); field != nullptr && used < keys.size())
      next = follow_keys(json, *field, keys.subspan(used), match);
    if (!is_missing(next) || match == PathMatch::exact || used == keys.size()) return next;
    joined.append(used == 1 ? keys[0] : "").append(".").append(keys[used]);
  }
}

// A key that has brackets in its name comes first, because it may already be part of idempotency keys.
Located follow_path(const JsonView& json, const FieldPath& path, PathMatch match) {
  if (match == PathMatch::dotted) {
    if (Located exact = follow_path(json, path, PathMatch::exact); !is_missing(exact)) return exact;
  }
  Located literal = follow_keys(json, json.root(), path.keys, match);
  if (!is_missing(literal) || path.text.find('[') == std::string::npos) return literal;
  return follow_keys(json, json.root(), with_brackets_split(path.keys), match);
}

Trace trace_keys(const JsonView& json, const PathKeys& keys) {
  Trace trace;
  std::string buffer;
  for (JsonField holder = json.root();; ++trace.depth) {
    trace.holder = holder.type;
    trace.similar.clear();
    const auto compare = [&](const JsonField& field) {
      const std::string_view key = field.decoded_name(buffer, kMaxFieldPath);
      std::string joined = keys[trace.depth];
      if (resembles(key, joined)) trace.similar = key;
      for (std::size_t next = trace.depth + 1; next < keys.size(); ++next) {
        if (resembles(key, joined.append(".").append(keys[next]))) trace.dotted = key;
      }
      return true;
    };
    if (holder.type == JsonType::object) json.for_each_member(holder, compare);
    const Located next = json.member(holder, keys[trace.depth]);
    if (std::holds_alternative<Reason>(next) || trace.depth + 1 == keys.size()) return trace;
    holder = std::get<JsonField>(next);
  }
}

std::variant<JsonValue, Reason> json_value_of(const JsonField& field) {
  if (field.type == JsonType::number) {
    if (auto plain = plain_decimal(field.text)) return JsonValue{field.type, *std::move(plain)};
  }
  if (field.type != JsonType::string) return JsonValue{field.type, std::string(field.text)};
  std::string buffer;
  const std::string_view text = field.decoded_string(buffer, kMaxFieldText);
  if (text.size() > kMaxFieldText) return Reason::oversize;
  return JsonValue{field.type, std::string(text)};
}

Found field_value_of(const JsonField& field) {
  switch (field.type) {
    case JsonType::null:
      return Reason::field_null;
    case JsonType::object:
      return Reason::field_object;
    case JsonType::array:
      return Reason::field_array;
    case JsonType::boolean:
      return FieldValue{FieldType::boolean, std::string(field.text)};
    case JsonType::number: {
      auto plain = plain_decimal(field.text);
      return plain ? Found(FieldValue{FieldType::number, *std::move(plain)}) : Reason::field_absurd_number;
    }
    case JsonType::string:
      break;
  }
  auto value = json_value_of(field);
  auto* const string = std::get_if<JsonValue>(&value);
  if (string == nullptr) return Reason::identity_too_long;
  return string->text.empty() ? Found(Reason::field_empty) : FieldValue{FieldType::string, std::move(string->text)};
}

Found find_whole(ByteView payload, bool is_text) {
  if (payload.empty()) return Reason::field_empty;
  const std::size_t size = is_text ? payload.size() : (payload.size() + 2) / 3 * 4;
  if (size > kMaxFieldText) return Reason::identity_too_long;
  return FieldValue{FieldType::string, is_text ? std::string(as_text(payload)) : to_base64(payload)};
}

// The names of the envelope are nats-sinks', version 1 of it.
Found find_in_envelope(const std::string& path, ByteView payload) {
  const auto string = [](std::string text) { return FieldValue{FieldType::string, std::move(text)}; };
  const auto number = [](std::size_t count) { return FieldValue{FieldType::number, std::to_string(count)}; };
  const auto is_text = [&] { return is_utf8(as_text(payload)); };
  if (path == "payload") return find_whole(payload, is_text());
  if (path == "_nats_sinks.payload_format") return string(is_text() ? "text" : "bytes");
  if (path == "_nats_sinks.payload_encoding") return string(is_text() ? "utf-8" : "base64");
  if (path == "_nats_sinks.sha256") return string(to_hex(sha256(payload)));
  if (path == "_nats_sinks.size_bytes") return number(payload.size());
  if (path == "_nats_sinks.payload_envelope_version") return number(1);
  return Reason::not_json;
}

// Without the byte order mark of a Windows program and the terminator of a C string.
std::string_view unwrapped(std::string_view text) {
  const auto is_padding = [](char c) { return c == '\0' || c == ' ' || c == '\t' || c == '\r' || c == '\n'; };
  if (text.starts_with(kUtf8Bom.front())) text = without_bom(text);
  while (!text.empty() && is_padding(text.back())) text.remove_suffix(1);
  return text;
}

// `text` is unwrapped(payload).
std::string explain_not_json(std::string_view payload, std::string_view text, const JsonError& error) {
  if (text.empty()) return "the payload is empty";
  if (const TextEncoding encoding = detect_encoding(payload); encoding != TextEncoding::utf8)
    return std::string("the payload is ") + encoding_name(encoding) + "; JSON must be UTF-8";
  if (payload.starts_with("\x1f\x8b")) return "the payload is compressed with gzip";
  const std::size_t skipped = payload.size() - without_bom(payload).size();
  const auto at_byte = [&](std::size_t offset) { return " at byte " + std::to_string(skipped + offset); };
  if (const auto offset = find_invalid_utf8(text)) return "invalid UTF-8" + at_byte(*offset);
  // The parser may stop within the word.
  for (std::size_t at = error.offset - std::min<std::size_t>(error.offset, 2); at <= error.offset; ++at) {
    for (const std::string_view word : {"NaN", "-Infinity", "Infinity", "-inf", "inf"}) {
      if (at < text.size() && equal_ignoring_case(text.substr(at, word.size()), word))
        return std::string(word) + at_byte(at) + " is not allowed in JSON";
    }
  }
  if (error.kind == JsonError::Kind::too_deep)
    return "JSON nested more than " + std::to_string(kMaxJsonDepth) + " levels deep" + at_byte(error.offset);
  if (error.kind == JsonError::Kind::extra_data) return "more data follows the JSON value" + at_byte(error.offset);
  if (error.kind == JsonError::Kind::incomplete) return "the JSON ends unexpectedly" + at_byte(text.size());
  return "invalid JSON" + at_byte(error.offset);
}

const char* json_type_words(JsonType type) {
  constexpr std::array kWords{"null", "a boolean", "a number", "a string", "an object", "an array"};
  return kWords.at(static_cast<std::size_t>(type));
}

std::string explain_absence(const PathKeys& keys, const Trace& trace, const std::string& whole) {
  if (!trace.dotted.empty())
    return whole + " has the key `" + trace.dotted + "`, which a path must spell `" + key_in_path(trace.dotted) + '`';
  std::string holder;
  for (std::size_t key = 0; key < trace.depth; ++key) holder += (key == 0 ? "" : ".") + key_in_path(keys[key]);
  holder = trace.depth == 0 ? whole : '`' + holder + '`';
  const std::string& wanted = keys[trace.depth];
  if (trace.holder == JsonType::array && json_array_index(wanted))
    return holder + " has no element " + wanted + "; the first is 0";
  if (trace.holder != JsonType::object)
    return holder + " is " + json_type_words(trace.holder) +
           (json_array_index(wanted) ? ", not an array" : ", not an object");
  return holder + " has no field `" + key_in_path(wanted) + '`' +
         (trace.similar.empty() ? "" : "; found `" + key_in_path(trace.similar) + '`');
}

// The rest of a sentence about a field that is there.
const char* explain_unusable(Reason reason) {
  switch (reason) {
    case Reason::field_repeated:
      return "is ambiguous: a key on its path occurs twice";
    case Reason::field_null:
      return "is null";
    case Reason::field_object:
      return "is an object; it must be a string, a number or a boolean";
    case Reason::field_array:
      return "is an array; it must be a string, a number or a boolean";
    case Reason::field_absurd_number:
      return "is a number of more than 100 characters in plain decimal";
    case Reason::identity_too_long:
      return "is longer than 1 MiB";
    default:
      return "is empty";
  }
}

}  // namespace

const JsonView& PayloadView::json() const {
  if (!json_) json_.emplace(unwrapped(as_text(payload_)));
  return *json_;
}

bool PayloadView::is_strict_json() const {
  if (json().error()) return false;
  const std::string_view whole = as_text(payload_), root = json().root().text;
  const std::string_view after(root.data() + root.size(), whole.data() + whole.size());
  return whole.front() != kUtf8Bom.front() && after.find('\0') == std::string_view::npos;
}

std::variant<JsonField, Reason> PayloadView::locate(const FieldPath& path, PathMatch match) const {
  CHECK(path.keys.size() <= kMaxFieldKeys);
  if (json().error()) return Reason::not_json;
  // The envelope comes first: its fields already have keys, which must not change.
  const bool has_fields =
      is_strict_json() || path.keys.empty() ||
      (json().root().is_container() && find_in_envelope(path.text, payload_) == Found(Reason::not_json));
  return has_fields ? follow_path(json(), path, match) : Reason::not_json;
}

std::variant<FieldValue, Reason> PayloadView::field(const FieldPath& path, PathMatch match) const {
  const Located located = locate(path, match);
  if (const auto* found = std::get_if<JsonField>(&located)) return field_value_of(*found);
  const Reason reason = std::get<Reason>(located);
  return reason == Reason::not_json ? find_in_envelope(path.text, payload_) : reason;
}

std::variant<JsonValue, Reason> PayloadView::value(const FieldPath& path) const {
  const Located located = locate(path);
  if (const auto* found = std::get_if<JsonField>(&located)) return json_value_of(*found);
  if (std::get<Reason>(located) != Reason::not_json) return std::get<Reason>(located);
  Found in_envelope = find_in_envelope(path.text, payload_);
  if (auto* found = std::get_if<FieldValue>(&in_envelope))
    return JsonValue{found->type == FieldType::number ? JsonType::number : JsonType::string, std::move(found->text)};
  const Reason reason = std::get<Reason>(in_envelope);
  if (reason == Reason::field_empty) return JsonValue{JsonType::string, ""};
  return reason == Reason::identity_too_long ? Reason::oversize : reason;
}

std::optional<std::string_view> PayloadView::as_written(const FieldPath& path) const {
  const Located located = locate(path);
  const auto* found = std::get_if<JsonField>(&located);
  return found == nullptr ? std::nullopt : std::optional(found->text);
}

std::string PayloadView::explain_missing(const FieldPath& path, PathMatch match, const char* whole) const {
  const Found found = field(path, match);
  const Reason* reason = std::get_if<Reason>(&found);
  if (reason == nullptr) return {};
  if (*reason != Reason::not_json && *reason != Reason::field_missing)
    return '`' + path.text + "` " + explain_unusable(*reason);
  if (const auto& error = json().error())
    return explain_not_json(as_text(payload_), unwrapped(as_text(payload_)), *error);
  const PathKeys keys = with_brackets_split(path.keys);
  return explain_absence(keys, trace_keys(json(), keys), whole);
}

std::variant<FieldValue, Reason> find_field(const FieldPath& path, ByteView payload) noexcept {
  CHECK(!path.keys.empty());
  return PayloadView(payload).field(path, PathMatch::exact);
}

std::variant<JsonValue, Reason> find_json_value(const FieldPath& path, ByteView payload) {
  return PayloadView(payload).value(path);
}

std::variant<JsonValue, Reason> read_json_value(std::string_view text) {
  const JsonView json(text);
  if (json.error()) return Reason::not_json;
  return json_value_of(json.root());
}

std::optional<std::string_view> field_as_written(const FieldPath& path, ByteView payload) {
  return PayloadView(payload).as_written(path);
}

std::optional<std::string_view> payload_as_written(ByteView payload) {
  return PayloadView(payload).as_written({});
}

std::vector<std::string_view> json_elements(std::string_view array, std::size_t most) {
  std::vector<std::string_view> elements;
  if (most == 0) return elements;
  const JsonView json(array);
  if (json.error()) return elements;
  json.for_each_member(json.root(), [&](const JsonField& field) {
    if (!field.name.empty()) elements.push_back(field.name);
    if (elements.size() < most) elements.push_back(field.text);
    return elements.size() < most;
  });
  return elements;
}

std::string explain_missing_field(const FieldPath& path, ByteView payload) {
  return PayloadView(payload).explain_missing(path, PathMatch::exact);
}

bool has_similar_key(const FieldPath& path, ByteView payload) {
  const PayloadView view(payload);
  if (!is_missing(view.locate(path))) return false;
  const Trace trace = trace_keys(view.json(), with_brackets_split(path.keys));
  return !trace.similar.empty() || !trace.dotted.empty();
}

}  // namespace holdfast
