#include "appliance/base/json.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <boost/json.hpp>
#include <cmath>
#include <concepts>

#include "appliance/base/json_stream.h"
#include "forwarder/encoding/json_string.h"
#include "spool/base/byte_scan.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxDepth = 32;

const Json kNull;

template <typename T>
const T& value_or_empty(const T* value) {
  static const T kEmpty{};
  return value == nullptr ? kEmpty : *value;
}

struct FromBoost {
  Json operator()(auto scalar) const { return scalar; }
  Json operator()(std::nullptr_t) const { return {}; }
  Json operator()(const boost::json::string& text) const { return std::string(text); }
  Json operator()(const boost::json::array& array) const {
    Json::List list;
    list.reserve(array.size());
    for (const auto& entry : array) list.push_back(boost::json::visit(*this, entry));
    return list;
  }
  Json operator()(const boost::json::object& object) const {
    Json::Fields fields;
    fields.reserve(object.size());
    for (const auto& entry : object) fields.emplace_back(entry.key(), boost::json::visit(*this, entry.value()));
    return fields;
  }
};

}  // namespace

void append_json_string(std::string& out, std::string_view text) {
  constexpr std::size_t kSlack = 64;  // for the quotes and what closes the document
  out.reserve(out.size() + text.size() + kSlack);
  out += '"';
  // Most text is ASCII, base64 in particular. replace_invalid_utf8() would copy a large payload.
  const bool ascii = !any_byte(text, [](std::uint8_t byte) { return byte >= 0x80; });
  append_json_escaped(out, ascii ? text : replace_invalid_utf8(text), JsonEscapes::shortest);
  out += '"';
}

// Boost's serializer cannot indent and writes 0.5 as 5E-1.
struct JsonText {
  const bool pretty;
  std::string out{};
  std::size_t depth = 0;

  void write(const Json& json) { std::visit(*this, json.value_); }
  void write(const Json::Fields::value_type& field) {
    (*this)(field.first);
    out += pretty ? ": " : ":";
    write(field.second);
  }

  void operator()(std::monostate) { out += "null"; }
  void operator()(std::integral auto value) { out += fmt::format("{}", value); }
  void operator()(double value) { out += std::isfinite(value) ? fmt::format("{}", value) : "null"; }
  void operator()(const std::string& value) { append_json_string(out, value); }
  void operator()(const Json::List& list) { write_all('[', list, ']'); }
  void operator()(const Json::Fields& fields) { write_all('{', fields, '}'); }

  void write_all(char open, const auto& entries, char close) {
    out += open;
    ++depth;
    const char* between = "";
    for (const auto& entry : entries) {
      out += std::exchange(between, ",");
      new_line();
      write(entry);
    }
    --depth;
    if (!entries.empty()) new_line();
    out += close;
  }

  void new_line() {
    if (pretty) out.append(1, '\n').append(2 * depth, ' ');
  }
};

bool Json::flag() const {
  return value_or_empty(std::get_if<bool>(&value_));
}

std::uint64_t Json::count() const {
  if (const auto* value = std::get_if<std::int64_t>(&value_))
    return *value < 0 ? 0 : static_cast<std::uint64_t>(*value);
  return value_or_empty(std::get_if<std::uint64_t>(&value_));
}

double Json::number() const {
  if (const auto* value = std::get_if<double>(&value_)) return *value;
  if (const auto* value = std::get_if<std::int64_t>(&value_)) return static_cast<double>(*value);
  return static_cast<double>(count());
}

const std::string& Json::text() const {
  return value_or_empty(std::get_if<std::string>(&value_));
}

const Json::List& Json::list() const {
  return value_or_empty(std::get_if<List>(&value_));
}

const Json::Fields& Json::fields() const {
  return value_or_empty(std::get_if<Fields>(&value_));
}

const Json& Json::operator[](std::string_view name) const {
  for (const auto& [field, value] : fields())
    if (field == name) return value;
  return kNull;
}

void Json::set(std::string name, Json value) {
  if (!is_fields()) value_ = Fields();
  for (auto& [field, old] : std::get<Fields>(value_)) {
    if (field != name) continue;
    old = std::move(value);
    return;
  }
  std::get<Fields>(value_).emplace_back(std::move(name), std::move(value));
}

void Json::add(Json value) {
  if (!is_list()) value_ = List();
  std::get<List>(value_).push_back(std::move(value));
}

std::string json_text(const Json& value) {
  JsonText text{.pretty = false};
  text.write(value);
  return std::move(text.out);
}

std::string pretty_json_text(const Json& value) {
  JsonText text{.pretty = true};
  text.write(value);
  return std::move(text.out);
}

void stream_pretty_json(const Json::Fields& fields, const StreamedJsonList& list, const JsonTextSink& sink) {
  constexpr std::size_t kPieceBytes = 32U << 10U;  // few writes, and a piece still fits into a pipe
  JsonText text{.pretty = true, .out = "{", .depth = 1};
  for (const auto& field : fields) {
    text.new_line();
    text.write(field);
    text.out += ',';
  }
  text.new_line();
  text(list.name);
  text.out += ": [";
  ++text.depth;
  for (std::size_t index = 0; index < list.size; ++index) {
    if (index > 0) text.out += ',';
    text.new_line();
    text.write(list.item(index));
    if (text.out.size() < kPieceBytes) continue;
    sink(text.out);
    text.out.clear();
  }
  --text.depth;
  if (list.size > 0) text.new_line();
  sink(text.out + "]\n}");
}

std::optional<Json> parse_json(std::string_view text) {
  boost::json::parse_options options;
  options.max_depth = kMaxDepth;
  boost::system::error_code failed;
  std::array<unsigned char, 4096> buffer{};  // enough for most documents
  boost::json::monotonic_resource memory(buffer.data(), buffer.size());
  const boost::json::value value = boost::json::parse({text.data(), text.size()}, failed, &memory, options);
  if (failed) return std::nullopt;
  return boost::json::visit(FromBoost{}, value);
}

}  // namespace holdfast
