// The one file of this room that knows Boost.JSON.
#include "spool/record/payload_field.h"

#include <algorithm>
#include <array>
#include <boost/json/basic_parser_impl.hpp>
#include <optional>
#include <utility>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/base/text_encoding.h"
#include "spool/record/plain_decimal.h"

namespace holdfast {
namespace {

namespace json = boost::json;
using Found = std::variant<FieldValue, Reason>;
using Failure = boost::system::error_code;
using PathKeys = std::vector<std::string>;

constexpr std::size_t kMaxPathSteps = kMaxFieldPath / 2;  // each key or index takes a character and a separator

struct Lookup {
  Found found;
  std::string_view json{};  // the text that was searched
  std::size_t token = 0;    // where the field begins there, counting keys and values from 1; 0 if it is not there
};

// How far the path could be followed, for explain_missing_field().
struct Trace {
  std::size_t depth = 0;         // the keys of the path that were found
  const char* holder = nullptr;  // what they lead to, unless it is an object
  std::string similar;           // a key of that object which resembles the next one of the path
  std::string dotted;            // a key with dots which resembles several of the path
  bool in_array = false;         // the holder is an array
  std::size_t error_offset = 0;
  Failure error;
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

std::optional<std::size_t> array_index(std::string_view key) {
  return key.size() > 1 && key.front() == '0' ? std::nullopt : parse_decimal<std::size_t>(key);
}

// The keys with each trailing `[N]` as a key of its own.
PathKeys with_brackets_split(const PathKeys& keys) {
  PathKeys split;
  for (std::string_view key : keys) {
    const auto first = static_cast<std::ptrdiff_t>(split.size());
    while (key.ends_with(']') && key.find('[') != std::string_view::npos) {
      const std::size_t open = key.rfind('[');
      const std::string_view index = key.substr(open + 1, key.size() - open - 2);
      if (!array_index(index)) break;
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

// The parser reports no positions, so these three find them in text that it has accepted.
std::size_t next_json_token(std::string_view text, std::size_t at) {
  return std::min(text.find_first_not_of(" \t\r\n,:]}", at), text.size());
}

std::size_t json_token_end(std::string_view text, std::size_t at) {
  if (text[at] == '{' || text[at] == '[') return at + 1;
  if (text[at] != '"') return std::min(text.find_first_of(" \t\r\n,]}", at), text.size());
  for (++at; text[at] != '"';) at += text[at] == '\\' ? 2u : 1u;
  return at + 1;
}

std::string_view json_value_at(std::string_view text, std::size_t begin) {
  std::size_t at = json_token_end(text, begin);
  for (std::size_t depth = text[begin] == '{' || text[begin] == '[' ? 1 : 0; depth > 0;) {
    const char c = text[at];
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    at = c == '"' ? json_token_end(text, at) : at + 1;
  }
  return text.substr(begin, at - begin);
}

// Follows the path while the parser walks over the whole text. The objects that are open from the outermost one in and
// lie on the path are `on_path_`; while no other one is open inside them, keys are compared with the path's next.
// An array on the path counts as such an object, whose keys are its indexes.
class PathHandler {
 public:
  PathHandler(const PathKeys& keys, Trace* trace) : keys_(keys), trace_(trace) {}

  Lookup result() && {
    return repeated_ ? Lookup{Reason::field_repeated} : Lookup{std::move(found_), {}, field_token_};
  }

  static constexpr std::size_t max_object_size = SIZE_MAX;
  static constexpr std::size_t max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX;
  static constexpr std::size_t max_string_size = SIZE_MAX;

  bool on_document_begin(Failure&) { return true; }
  bool on_document_end(Failure&) { return true; }

  bool on_object_begin(Failure&) { return open(false); }
  bool on_object_end(std::size_t, Failure&) { return close(); }
  bool on_array_begin(Failure&) { return open(true); }
  bool on_array_end(std::size_t, Failure&) { return close(); }

  // `so_far` is the length up to the end of this part.
  bool on_key_part(json::string_view part, std::size_t so_far, Failure&) {
    if (compares_keys()) compare(part, so_far);
    return true;
  }
  bool on_key(json::string_view part, std::size_t size, Failure&) {
    ++tokens_;
    if (!compares_keys()) return true;
    compare(part, size);
    wanted_ = same_ && size == keys_[on_path_ - 1].size();
    if (wanted_ && std::exchange(steps_.at(on_path_ - 1).seen, true)) repeated_ = true;
    if (trace_ != nullptr && size == part.size()) trace_key({part.data(), part.size()});
    return true;
  }

  bool on_string_part(json::string_view part, std::size_t so_far, Failure&) {
    if (at_field()) collect(part, so_far);
    return true;
  }
  bool on_string(json::string_view part, std::size_t size, Failure&) {
    if (!at_field()) return pass_value("a string");
    collect(part, size);
    if (size > kMaxFieldText) return end_field(Reason::identity_too_long);
    if (size == 0) return end_field(Reason::field_empty);
    return end_field(FieldValue{FieldType::string, std::move(text_)});
  }

  // The text is given whole to one write, so a number comes in parts only where it breaks off.
  bool on_number_part(json::string_view, Failure&) { return true; }
  bool on_int64(std::int64_t, json::string_view text, Failure&) { return on_number(text); }
  bool on_uint64(std::uint64_t, json::string_view text, Failure&) { return on_number(text); }
  bool on_double(double, json::string_view text, Failure&) { return on_number(text); }

  bool on_bool(bool value, Failure&) {
    return at_field() ? end_field(FieldValue{FieldType::boolean, value ? "true" : "false"}) : pass_value("a boolean");
  }
  bool on_null(Failure&) { return at_field() ? end_field(Reason::field_null) : pass_value("null"); }

  bool on_comment_part(json::string_view, Failure&) { return true; }
  bool on_comment(json::string_view, Failure&) { return true; }

 private:
  // Of an object or array on the path.
  struct Step {
    bool seen;            // the key that the path wants
    bool counts;          // the element that the path wants is still to come
    std::size_t to_skip;  // elements before it
  };

  bool compares_keys() const { return open_ == on_path_; }
  // The next value is what the path leads to so far: as a whole, or one more step.
  bool on_the_way() const { return open_ == on_path_ && (open_ == 0 || wanted_); }
  bool at_field() const { return on_the_way() && on_path_ == keys_.size(); }

  bool open(bool array) {
    ++tokens_;
    if (at_field()) {
      found_ = array ? Reason::field_array : Reason::field_object;
      field_token_ = tokens_;
    } else if (on_the_way()) {
      trace_value(array ? "an array" : nullptr, array);
      const auto index = array ? array_index(keys_[on_path_]) : std::nullopt;
      steps_.at(on_path_++) = {false, index.has_value(), index.value_or(0)};
    }
    ++open_;
    return pass();
  }
  bool close() {
    if (open_ == on_path_) --on_path_;
    --open_;
    return pass();
  }
  // Called once before each element of an array.
  bool pass() {
    wanted_ = false;
    if (open_ != on_path_ || open_ == 0) return true;
    Step& step = steps_.at(on_path_ - 1);
    wanted_ = step.counts && step.to_skip == 0;
    step.counts = step.counts && !wanted_;
    if (step.counts) --step.to_skip;
    return true;
  }
  bool pass_value(const char* type) {
    ++tokens_;
    trace_value(type, false);
    return pass();
  }
  void trace_value(const char* type, bool array) {
    if (trace_ == nullptr || !on_the_way()) return;
    trace_->depth = on_path_;
    trace_->holder = type;
    trace_->in_array = array;
    trace_->similar.clear();
  }
  void trace_key(std::string_view key) {
    std::string joined = keys_[on_path_ - 1];
    if (trace_->depth == on_path_ - 1 && resembles(key, joined)) trace_->similar = key;
    for (std::size_t next = on_path_; next < keys_.size(); ++next) {
      if (resembles(key, joined.append(".").append(keys_[next]))) trace_->dotted = key;
    }
  }
  bool end_field(Found found) {
    found_ = std::move(found);
    field_token_ = ++tokens_;
    return pass();
  }

  void compare(json::string_view part, std::size_t so_far) {
    const std::string_view wanted = keys_[on_path_ - 1];
    const std::size_t from = so_far - part.size();
    same_ = (from == 0 || same_) && so_far <= wanted.size() &&
            wanted.substr(from, part.size()) == std::string_view(part.data(), part.size());
  }

  void collect(json::string_view part, std::size_t so_far) {
    if (so_far == part.size()) text_.clear();
    if (so_far <= kMaxFieldText) text_.append(part.data(), part.size());
  }

  bool on_number(json::string_view text) {
    if (!at_field()) return pass_value("a number");
    auto plain = plain_decimal({text.data(), text.size()});
    if (!plain) return end_field(Reason::field_absurd_number);
    return end_field(FieldValue{FieldType::number, std::move(*plain)});
  }

  const std::vector<std::string>& keys_;
  Trace* const trace_;
  std::size_t open_ = 0;
  std::size_t on_path_ = 0;
  std::size_t tokens_ = 0;
  std::size_t field_token_ = 0;
  std::array<Step, kMaxPathSteps> steps_{};
  bool same_ = false;                       // the key that is being read, so far
  bool wanted_ = false;                     // the next value is that of the path's next key
  bool repeated_ = false;
  std::string text_;
  Found found_ = Reason::field_missing;
};

// `failed` also where it ended before the text did.
Lookup read_json(const PathKeys& keys, std::string_view text, Failure& failed, Trace* trace) {
  json::parse_options strict;
  strict.max_depth = kMaxJsonDepth;
  json::basic_parser<PathHandler> parser(strict, keys, trace);
  const std::size_t read = parser.write_some(false, text.data(), text.size(), failed);
  if (!failed && read < text.size()) failed = json::error::extra_data;
  if (trace != nullptr) {
    trace->error = failed;
    trace->error_offset = read;
  }
  return std::move(parser.handler()).result();
}

// Where the digits that begin at `from` end. More than nine significant ones become 999,999,999 in as many characters.
std::size_t bound_exponent(std::string& text, std::size_t from) {
  constexpr std::size_t kDigits = 9;
  const std::size_t end = std::min(text.find_first_not_of("0123456789", from), text.size());
  const std::size_t significant = std::min(text.find_first_not_of('0', from), end);
  if (end - significant <= kDigits) return end;
  const auto at = [&](std::size_t place) { return text.begin() + static_cast<std::ptrdiff_t>(place); };
  std::fill(at(from), at(end - kDigits), '0');
  std::fill(at(end - kDigits), at(end), '9');
  return end;
}

// A copy in which no exponent is too large for the library, which gives up on what does not fit an int although it is a
// number all the same. No payload has the digits to make up for such an exponent, so what is absurd stays absurd. Where
// the text is no JSON, what is a string may be mistaken only behind the place where it ceases to be.
std::string with_bounded_exponents(std::string_view text) {
  std::string bounded(text);
  bool in_string = false;
  for (std::size_t at = 0; at < bounded.size(); ++at) {
    const char c = bounded[at];
    if (c == '"') {
      in_string = !in_string;
    } else if (in_string) {
      if (c == '\\') ++at;
    } else if (c == 'e' || c == 'E') {
      const bool sign = at + 1 < bounded.size() && (bounded[at + 1] == '-' || bounded[at + 1] == '+');
      at = bound_exponent(bounded, at + (sign ? 2 : 1)) - 1;
    }
  }
  return bounded;
}

std::optional<Lookup> find_by_keys(const PathKeys& keys, std::string_view text, Trace* trace = nullptr) {
  Failure failed;
  Lookup found = read_json(keys, text, failed, trace);
  if (failed == json::error::exponent_overflow) {
    failed = {};
    found = read_json(keys, with_bounded_exponents(text), failed, trace);
  }
  if (failed) return std::nullopt;
  found.json = text;
  return found;
}

// A key that has brackets in its name comes first, because it may already be part of idempotency keys.
std::optional<Lookup> find_in_json(const FieldPath& path, std::string_view text) {
  auto literal = find_by_keys(path.keys, text);
  if (!literal || literal->found != Found(Reason::field_missing) || path.text.find('[') == std::string::npos)
    return literal;
  return find_by_keys(with_brackets_split(path.keys), text);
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
  using namespace std::string_view_literals;
  text = without_bom(text);
  return text.substr(0, text.find_last_not_of("\0 \t\r\n"sv) + 1);
}

bool begins_with_container(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && (text[first] == '{' || text[first] == '[');
}

// `text` is unwrapped(payload), and `trace` is that of reading it.
std::string explain_not_json(std::string_view payload, std::string_view text, const Trace& trace) {
  if (text.empty()) return "the payload is empty";
  if (const TextEncoding encoding = detect_encoding(payload); encoding != TextEncoding::utf8)
    return std::string("the payload is ") + encoding_name(encoding) + "; JSON must be UTF-8";
  if (payload.starts_with("\x1f\x8b")) return "the payload is compressed with gzip";
  const std::size_t skipped = payload.size() - without_bom(payload).size();
  const auto at_byte = [&](std::size_t offset) { return " at byte " + std::to_string(skipped + offset); };
  if (const auto offset = find_invalid_utf8(text)) return "invalid UTF-8" + at_byte(*offset);
  // The parser may stop within the word.
  for (std::size_t at = trace.error_offset - std::min<std::size_t>(trace.error_offset, 2); at <= trace.error_offset;
       ++at) {
    for (const std::string_view word : {"NaN", "-Infinity", "Infinity", "-inf", "inf"}) {
      if (at < text.size() && equal_ignoring_case(text.substr(at, word.size()), word))
        return std::string(word) + at_byte(at) + " is not allowed in JSON";
    }
  }
  if (trace.error == json::error::too_deep)
    return "JSON nested more than " + std::to_string(kMaxJsonDepth) + " levels deep" + at_byte(trace.error_offset);
  if (trace.error == json::error::extra_data) return "more data follows the JSON value" + at_byte(trace.error_offset);
  if (trace.error == json::error::incomplete) return "the JSON ends unexpectedly" + at_byte(text.size());
  return "invalid JSON" + at_byte(trace.error_offset);
}

std::string explain_absence(const PathKeys& keys, const Trace& trace, const std::string& whole) {
  if (!trace.dotted.empty())
    return whole + " has the key `" + trace.dotted + "`, which a path must spell `" + key_in_path(trace.dotted) +
           '`';
  std::string holder;
  for (std::size_t key = 0; key < trace.depth; ++key) holder += (key == 0 ? "" : ".") + key_in_path(keys[key]);
  holder = trace.depth == 0 ? whole : '`' + holder + '`';
  const std::string& wanted = keys[trace.depth];
  if (trace.in_array && array_index(wanted)) return holder + " has no element " + wanted + "; the first is 0";
  if (trace.holder != nullptr)
    return holder + " is " + trace.holder + (array_index(wanted) ? ", not an array" : ", not an object");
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

Lookup look_up_field(const FieldPath& path, ByteView payload) {
  CHECK(!path.keys.empty() && path.keys.size() <= kMaxFieldKeys);
  if (auto found = find_in_json(path, as_text(payload))) return std::move(*found);
  // The envelope comes first: its fields already have keys, which must not change.
  Found in_envelope = find_in_envelope(path.text, payload);
  const std::string_view text = unwrapped(as_text(payload));
  if (in_envelope != Found(Reason::not_json) || text.size() == payload.size() || !begins_with_container(text))
    return {std::move(in_envelope)};
  return find_in_json(path, text).value_or(Lookup{Reason::not_json});
}

std::string_view spelling_of(const Lookup& lookup) {
  std::size_t at = next_json_token(lookup.json, 0);
  for (std::size_t token = 1; token < lookup.token; ++token)
    at = next_json_token(lookup.json, json_token_end(lookup.json, at));
  return json_value_at(lookup.json, at);
}

std::variant<JsonValue, Reason> json_value_of(Lookup lookup) {
  if (auto* field = std::get_if<FieldValue>(&lookup.found)) {
    if (field->type == FieldType::string) return JsonValue{JsonType::string, std::move(field->text)};
    return JsonValue{field->type == FieldType::number ? JsonType::number : JsonType::boolean, std::move(field->text)};
  }
  switch (const Reason reason = std::get<Reason>(lookup.found)) {
    case Reason::field_null:
      return JsonValue{JsonType::null, "null"};
    case Reason::field_empty:
      return JsonValue{JsonType::string, ""};
    case Reason::field_absurd_number:
      return JsonValue{JsonType::number, std::string(spelling_of(lookup))};
    case Reason::field_object:
      return JsonValue{JsonType::object, std::string(spelling_of(lookup))};
    case Reason::field_array:
      return JsonValue{JsonType::array, std::string(spelling_of(lookup))};
    case Reason::identity_too_long:
      return Reason::oversize;
    default:
      return reason;
  }
}

}  // namespace

std::variant<FieldValue, Reason> find_field(const FieldPath& path, ByteView payload) noexcept {
  return look_up_field(path, payload).found;
}

std::variant<JsonValue, Reason> find_json_value(const FieldPath& path, ByteView payload) {
  return json_value_of(look_up_field(path, payload));
}

std::variant<JsonValue, Reason> read_json_value(std::string_view text) {
  return json_value_of(find_by_keys({}, text).value_or(Lookup{Reason::not_json}));
}

std::optional<std::string_view> field_as_written(const FieldPath& path, ByteView payload) {
  const Lookup lookup = look_up_field(path, payload);
  return lookup.token == 0 ? std::nullopt : std::optional(spelling_of(lookup));
}

std::optional<std::string_view> payload_as_written(ByteView payload) {
  const auto lookup = find_by_keys({}, unwrapped(as_text(payload)));
  return lookup ? std::optional(spelling_of(*lookup)) : std::nullopt;
}

std::vector<std::string_view> json_elements(std::string_view array, std::size_t most) {
  std::vector<std::string_view> elements;
  for (std::size_t at = 1; elements.size() < most && (at = next_json_token(array, at)) < array.size();
       at += elements.back().size())
    elements.push_back(json_value_at(array, at));
  return elements;
}

std::string explain_missing_field(const FieldPath& path, ByteView payload, const char* whole) {
  const Found found = find_field(path, payload);
  const Reason* reason = std::get_if<Reason>(&found);
  if (reason == nullptr) return {};
  if (*reason != Reason::not_json && *reason != Reason::field_missing)
    return '`' + path.text + "` " + explain_unusable(*reason);
  Trace trace;
  const std::string_view text = unwrapped(as_text(payload));
  const PathKeys keys = with_brackets_split(path.keys);
  if (!find_by_keys(keys, text, &trace)) return explain_not_json(as_text(payload), text, trace);
  return explain_absence(keys, trace, whole);
}

bool has_similar_key(const FieldPath& path, ByteView payload) {
  Trace trace;
  const auto lookup = find_by_keys(with_brackets_split(path.keys), unwrapped(as_text(payload)), &trace);
  return lookup && lookup->found == Found(Reason::field_missing) && !(trace.similar.empty() && trace.dotted.empty());
}

}  // namespace holdfast
