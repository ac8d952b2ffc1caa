#include "forwarder/clients/http/added_time.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <set>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/encoding/topic_subject.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"
#include "forwarder/reading/own_time.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/byte_scan.h"
#include "spool/record/identity.h"
#include "spool/record/non_finite.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kBeforeBareNumber = R"({"value":)";

// Each element of an array gains a time, so a small message could become a huge one.
constexpr std::size_t kMostArrayGrowth = std::size_t{16} << 20;

// Without the quotes. The result may point into `buffer`.
std::string_view as_json_name(std::string_view subject, std::string& buffer) {
  if (!any_byte(subject, [](std::uint8_t c) { return c < ' ' || c > '~' || c == '"' || c == '\\'; })) return subject;
  append_json_escaped(buffer, is_utf8(subject) ? std::string(subject) : escape_component(subject),
                      JsonEscapes::shortest);
  return buffer;
}

void put_text(Bytes& out, std::string_view text) {
  const ByteView bytes = as_bytes(text);
  out.insert(out.end(), bytes.data(), bytes.data() + bytes.size());
}

const char* member_name_rule(std::string_view value) {
  const bool right = !value.empty() && value.size() <= kMaxFieldPath && is_utf8(value);
  return right ? nullptr : "must be the name of a JSON field, of 1 to 256 bytes";
}

// ThingsBoard's own paths and topics name no sensor, and the first holds a token.
bool is_telemetry_subject(std::string_view subject) {
  static const std::vector<std::string> patterns{"api.v1.*.telemetry", "v1.devices.me.telemetry", "v2.t"};
  return any_pattern_matches(patterns, subject);
}

const char* plain_subject_rule(std::string_view value) {
  const bool is_one = !value.empty() && value.find_first_of("*>") == std::string_view::npos;
  return is_one ? nullptr : "must be one subject, like barn.climate";
}

// Members for the end of an object, each after a comma. A name that the object has already gains a '_'.
std::string origin_members(const Envelope& envelope, std::string_view object) {
  std::vector<OriginLabel> labels = origin_labels(envelope);
  if (labels.empty()) return {};
  std::string file;
  for (const OriginLabel& label : logger_labels(envelope)) file += label.value + '/';
  std::set<std::string> names;
  std::string members, buffer;
  if (const JsonView json(object); !json.error()) {
    json.for_each_member(json.root(), [&](const JsonField& member) {
      const std::string& name = *names.emplace(member.decoded_name(buffer)).first;
      // Two loggers have the same names and times, and only a key of its own keeps a value from being overwritten.
      if (!file.empty() && members.size() < kMostArrayGrowth)
        members.append(",").append(json_quoted(file + name, JsonEscapes::shortest)).append(":").append(member.text);
      return true;
    });
  }
  for (auto& [name, value] : labels) {
    while (!names.insert(name).second) name += '_';
    members += ',' + json_quoted(name, JsonEscapes::shortest) + ':' + json_quoted(value, JsonEscapes::shortest);
  }
  return members;
}

// A string, a boolean or a line of text as a JSON value. Empty for any other payload.
std::string word_as_json(std::string_view text) {
  constexpr std::size_t kLongestWord = 1024;
  if (text.empty() || text.size() > kLongestWord || text.front() == '{' || text.front() == '[') return {};
  if (!JsonView(text).error()) return text == "null" ? "" : std::string(text);
  const bool is_text = is_utf8(text) && !any_byte(text, [](std::uint8_t c) { return c < ' '; });
  return is_text ? json_quoted(text, JsonEscapes::shortest) : std::string();
}

// Parses the payload, or its copy in `blanked` if it has a NaN. Values have the same positions in both.
JsonView view_with_blanks(ByteView payload, std::optional<Bytes>& blanked) {
  JsonView json(bare_json_text(as_text(payload)));
  if (json.error()) blanked = with_blanked_non_finite(payload);
  if (blanked) json = JsonView(bare_json_text(as_text(*blanked)));
  return json;
}

// The milliseconds that must replace `text`, the time of a dated object. Nothing if it is right, or nothing better is
// known. The record's time counts only if its source has read it, and `is_whole_payload`.
std::optional<std::int64_t> corrected_milliseconds(const Envelope& envelope, std::string_view text,
                                                   bool is_whole_payload) {
  constexpr auto kUnit = static_cast<std::int64_t>(AddedTime::Format::unix_ms);
  const std::int64_t record_ns = timestamp_of(envelope);
  const std::optional<std::int64_t> written = parse_decimal<std::int64_t>(text.substr(0, text.find('.')));
  const Result<OwnTime> time = read_own_time({}, text, record_ns);
  std::optional<std::int64_t> stated;
  if (time && time->type == OwnTime::Type::instant) stated = time->first_ns / kUnit;
  if (written && (written == stated || written == record_ns / kUnit)) return std::nullopt;
  if (!is_whole_payload || envelope.reading.settings == 0) return stated;
  return (record_ns / kUnit) + static_cast<std::uint32_t>(envelope.reading.shift_ms);
}

// Appends an object, or an array of objects, with "ORIGIN/" before each name under `wrap`. Returns false and appends
// nothing if there is no such name.
bool append_with_name_prefix(std::string_view origin, std::string_view wrap, ByteView payload, Bytes& out) {
  std::optional<Bytes> blanked;
  const JsonView json = view_with_blanks(payload, blanked);
  if (json.error()) return false;
  const std::string_view whole = as_text(payload), parsed = blanked ? as_text(*blanked) : whole;
  std::string buffer;
  const std::string prefix = std::string(as_json_name(origin, buffer)) + '/';
  const std::size_t start = out.size();
  std::size_t copied = 0;
  const auto fits = [&] { return out.size() - start <= whole.size() + kMostArrayGrowth; };
  const auto rename = [&](const JsonField& value) {
    const auto after_quote = static_cast<std::size_t>(value.name.data() + 1 - parsed.data());
    put_text(out, whole.substr(copied, after_quote - copied));
    put_text(out, prefix);
    copied = after_quote;
    return fits();
  };
  const auto rename_values = [&](const JsonField& object) {
    if (object.type != JsonType::object) return true;
    json.for_each_member(object, [&](const JsonField& member) {
      if (member.type == JsonType::object && member.decoded_name(buffer, kMaxFieldPath) == wrap)
        json.for_each_member(member, rename);
      return fits();
    });
    return fits();
  };
  if (json.root().type == JsonType::array) json.for_each_member(json.root(), rename_values);
  rename_values(json.root());
  if (!fits()) out.resize(start);
  if (out.size() == start) return false;
  put_text(out, whole.substr(copied));
  return true;
}

}  // namespace

AddedTime::AddedTime(std::string field, Format format, std::string_view wrap, bool site_prefix)
    : field_(std::move(field)), wrap_(wrap), format_(format), site_prefix_(site_prefix) {
  const char* const quote = format == Format::rfc3339 ? "\"" : "";
  before_time_ = '{' + json_quoted(field_, JsonEscapes::shortest) + ':' + quote;
  after_time_ = quote;
  if (!wrap.empty()) after_time_ += ',' + json_quoted(wrap, JsonEscapes::shortest) + ':';
}

std::optional<AddedTime> AddedTime::read(ConfigTable& target) {
  std::optional<AddedTime> added;
  const auto read_table = [&](ConfigTable& in) {
    std::string field, wrap;
    Format format = Format::rfc3339;
    bool site_prefix = false;
    in.required_text("field", field, member_name_rule);
    in.choice<Format>("format", format,
                      {{"rfc3339", Format::rfc3339},
                       {"unix_s", Format::unix_s},
                       {"unix_ms", Format::unix_ms},
                       {"unix_us", Format::unix_us},
                       {"unix_ns", Format::unix_ns}});
    in.text("wrap", wrap, member_name_rule);
    if (field == (wrap.empty() ? "value" : wrap))
      in.complain("field", "is also the name that the message or a bare number gets; choose another");
    in.flag("site_prefix", site_prefix);
    if (site_prefix && wrap.empty()) in.complain("site_prefix", "renames the values under wrap; set wrap too");
    added.emplace(field, format, wrap, site_prefix);
    if (in.text("plain_subject", added->plain_subject_, plain_subject_rule) && wrap.empty())
      in.complain("plain_subject", "renames the values under wrap; set wrap too");
  };
  if (target.has("add_time") && !target.inner("add_time", read_table))
    target.complain("add_time", R"(must be a table, like { field = "time" })");
  return added;
}

std::size_t AddedTime::most_added_bytes() const {
  constexpr std::size_t kLongestTime = 30, kBraces = 2;
  return before_time_.size() + kLongestTime + after_time_.size() + kBeforeBareNumber.size() + kBraces;
}

bool AddedTime::is_dated(const JsonView& json, const JsonField& object) const {
  bool has_time = false, has_values = wrap_.empty();
  std::string buffer;
  json.for_each_member(object, [&](const JsonField& member) {
    const std::string_view name = member.decoded_name(buffer, kMaxFieldPath);
    has_time = has_time || name == field_;
    has_values = has_values || (name == wrap_ && member.is_container());
    return !has_time || !has_values;
  });
  return has_time && has_values;
}

void AddedTime::append_dated(const Envelope& envelope, std::string_view value, std::uint64_t position,
                             Bytes& out) const {
  const std::int64_t ns_since_1970 = timestamp_of(envelope);
  const bool wraps = !wrap_.empty(), is_bare = value.front() != '{';
  std::string escaped;
  const bool is_named = is_bare && wraps && envelope.reading.is_marked;
  const std::string_view subject = is_named ? as_json_name(envelope.subject, escaped) : "";
  const std::string bare = is_bare && envelope.reading.names_file ? "{\"value\":" + std::string(value) + '}' : "{}";
  const std::string origin = wraps ? origin_members(envelope, is_bare ? bare : value) : std::string();
  const std::size_t start = out.size();
  out.resize(start + value.size() + most_added_bytes() + subject.size() + origin.size());
  std::uint8_t* end = out.data() + start;
  const auto put = [&end](std::string_view text) { end = std::copy_n(as_bytes(text).data(), text.size(), end); };
  put(before_time_);
  if (format_ == Format::rfc3339) {
    put(format_time(ns_since_1970));
  } else {
    std::array<char, 20> digits{};
    const auto shift =
        static_cast<std::uint32_t>(wraps && format_ == Format::unix_ms ? envelope.reading.shift_ms + position : 0);
    const std::int64_t count = (ns_since_1970 / static_cast<std::int64_t>(format_)) + shift;
    put({digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), count).ptr});
  }
  put(after_time_);
  const std::size_t shared_brace = wraps ? 0 : 1;
  if (!wraps && (is_bare || bare_json_text(value.substr(1)) != "}")) *end++ = ',';
  if (is_bare) {
    put(wraps ? "{\"" : "\"");
    put(subject.empty() ? "value" : subject);
    put("\":");
  }
  put(value.substr(is_bare ? 0 : shared_brace));
  if (is_bare) *end++ = '}';
  if (!origin.empty()) {
    --end;  // the closing brace
    put(std::string_view(origin).substr(!is_bare && bare_json_text(value.substr(1)) == "}" ? 1 : 0));
    *end++ = '}';
  }
  if (wraps) *end++ = '}';
  out.resize(static_cast<std::size_t>(end - out.data()));
}

bool AddedTime::append_word(const Envelope& envelope, std::string_view text, Bytes& out) const {
  if (wrap_.empty() || !envelope.reading.is_marked) return false;
  const std::optional<Bytes> parameters = query_as_json(envelope);
  const std::string value = parameters ? std::string(as_text(*parameters)) : word_as_json(text);
  if (!value.empty()) append_dated(envelope, value, 0, out);
  return !value.empty();
}

bool AddedTime::carries_origin(const Envelope& envelope, ByteView payload) const {
  Bytes dated;
  return !wrap_.empty() && append_with_time(envelope, payload, dated);
}

bool AddedTime::append(const Envelope& envelope, std::string_view site, ByteView payload, Bytes& out) const {
  if (wrap_.empty() || is_piece(envelope)) return append_with_time(envelope, payload, out);
  std::string origin(site_prefix_ ? site : "");
  // A bare value is named after its subject already.
  if (!plain_subject_.empty() && envelope.subject != plain_subject_ && !is_telemetry_subject(envelope.subject) &&
      (bare_json_text(as_text(payload)).find_first_of("{[") == 0 || payload_is_query(envelope)))
    origin.append(origin.empty() ? "" : "/").append(topic_of_subject(envelope.subject));
  Bytes converted, dated;
  if (append_with_milliseconds(envelope, payload, converted)) payload = converted;
  if (append_with_time(envelope, payload, dated)) payload = dated;
  if (!origin.empty() && append_with_name_prefix(origin, wrap_, payload, out)) return true;
  if (converted.empty() && dated.empty()) return false;
  put_text(out, as_text(payload));
  return true;
}

// V7. ThingsBoard reads any number as milliseconds.
bool AddedTime::append_with_milliseconds(const Envelope& envelope, ByteView payload, Bytes& out) const {
  const std::string_view whole = as_text(payload);
  if (format_ != Format::unix_ms || !envelope.reading.is_marked || whole.find(wrap_) == std::string_view::npos)
    return false;
  std::optional<Bytes> blanked;
  const JsonView json = view_with_blanks(payload, blanked);
  if (json.error()) return false;
  const char* const parsed = blanked ? as_text(*blanked).data() : whole.data();
  const bool is_array = json.root().type == JsonType::array;
  std::string buffer;
  std::size_t copied = 0;
  const auto convert_time = [&](const JsonField& member) {
    if (member.decoded_name(buffer, kMaxFieldPath) != field_) return true;
    const std::string_view text = member.type == JsonType::string ? member.decoded_string(buffer) : member.text;
    const auto begin = static_cast<std::size_t>(member.text.data() - parsed);
    const bool is_blanked = member.type == JsonType::number && !whole.substr(begin).starts_with(member.text);
    if (const auto milliseconds = is_blanked ? std::nullopt : corrected_milliseconds(envelope, text, !is_array)) {
      put_text(out, whole.substr(copied, begin - copied));
      put_text(out, std::to_string(*milliseconds));
      copied = begin + member.text.size();
    }
    return false;
  };
  const auto convert = [&](const JsonField& object) {
    if (object.type == JsonType::object && is_dated(json, object)) json.for_each_member(object, convert_time);
    return true;
  };
  if (is_array) json.for_each_member(json.root(), convert);
  convert(json.root());
  if (copied != 0) put_text(out, whole.substr(copied));
  return copied != 0;
}

bool AddedTime::append_with_time(const Envelope& envelope, ByteView payload, Bytes& out) const {
  const std::string_view whole = as_text(payload), text = bare_json_text(whole);
  const bool is_array = !wrap_.empty() && text.starts_with('[');
  if (is_piece(envelope)) return false;
  if (!is_array && !has_shape_of_object_or_number(text)) return append_word(envelope, text, out);
  const std::size_t start = out.size();
  const char* copied = whole.data();
  std::uint64_t position = 0;
  const auto date = [&](std::string_view value) {
    if (value.data() != copied) put_text(out, {copied, value.data()});
    append_dated(envelope, value, position++, out);
    copied = value.data() + value.size();
  };
  const JsonView json(text);
  if (json.error()) {
    // ThingsBoard takes NaN.
    const auto finite = wrap_.empty() || is_array ? std::nullopt : without_non_finite(payload);
    if (!finite) return false;
    if (const PayloadView view(*finite); !is_dated(view.json(), view.json().root())) date(text);
  } else if (is_array) {
    json.for_each_member(json.root(), [&](const JsonField& element) {
      if (element.type == JsonType::object && !is_dated(json, element)) date(element.text);
      return out.size() - start <= whole.size() + kMostArrayGrowth;
    });
    if (out.size() - start > whole.size() + kMostArrayGrowth) out.resize(start);
  } else if (json.root().type == JsonType::number || !is_dated(json, json.root())) {
    date(text);
  }
  if (out.size() == start) return false;
  if (copied != whole.data() + whole.size()) put_text(out, {copied, whole.data() + whole.size()});
  return true;
}

}  // namespace holdfast
