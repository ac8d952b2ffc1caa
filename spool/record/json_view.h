// A JSON text, parsed once into a flat list of its values with their names and positions.
//
// The syntax is that of RFC 8259, without extensions. Nothing is converted, so a number keeps its digits. The view
// points into the text, which must outlive it. It lists at most kMostListedFields values; a text with more is parsed
// again for each question. The text is copied only if it has an exponent above 2^31. One thread; nothing is thrown.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "spool/record/reason.h"

namespace holdfast {

// Objects and arrays inside each other. The parser takes a piece of the stack for each, so deeper text is refused.
inline constexpr std::size_t kMaxJsonDepth = 256;
// More than any table has columns. The list and its index then take 256 KiB.
inline constexpr std::size_t kMostListedFields = 4096;

enum class JsonType : std::uint8_t { null, boolean, number, string, object, array };

// The outermost value, a member of an object, or an element of an array.
struct JsonField {
  std::string_view name;  // as written, with its quotes; empty unless it is a member of an object
  std::string_view text;  // the value as written
  JsonType type = JsonType::null;
  bool name_has_escapes = false, text_has_escapes = false;
  std::uint32_t depth = 0;            // the objects and arrays around it
  std::uint32_t place = 0, next = 0;  // in the view's list: its own, and the first that is not inside it

  bool is_container() const { return type == JsonType::object || type == JsonType::array; }
  // The characters of the name, and those of a string. The result may point into `buffer`. Decoding may stop once it
  // has more than `most` bytes.
  std::string_view decoded_name(std::string& buffer, std::size_t most = SIZE_MAX) const {
    return name_has_escapes ? decode(name, buffer, most) : name.substr(1, name.size() - 2);
  }
  std::string_view decoded_string(std::string& buffer, std::size_t most = SIZE_MAX) const {
    return text_has_escapes ? decode(text, buffer, most) : text.substr(1, text.size() - 2);
  }

 private:
  static std::string_view decode(std::string_view quoted, std::string& buffer, std::size_t most);
};

struct JsonError {
  enum class Kind : std::uint8_t { syntax, too_deep, extra_data, incomplete };
  Kind kind = Kind::syntax;
  std::size_t offset = 0;  // where the parser stopped
};

// The index that a key spells: a decimal number without leading zeros.
std::optional<std::size_t> json_array_index(std::string_view key);

class JsonView {
 public:
  // Returns false to end the walk.
  using Visit = std::function<bool(const JsonField&)>;

  explicit JsonView(std::string_view text);

  // Why the text is not JSON. The functions below require that it is.
  const std::optional<JsonError>& error() const { return error_; }

  const JsonField& root() const { return fields_.front(); }
  // The member of an object that has this name, or the element of an array that has this index. Otherwise
  // `field_missing`, or `field_repeated` if the object has the name twice. `holder` is a field of this view.
  std::variant<JsonField, Reason> member(const JsonField& holder, std::string_view key) const;

  // Visits the members or elements of `holder` in their order.
  template <typename Visitor>
  void for_each_member(const JsonField& holder, Visitor visit) const {
    if (!is_listed_) return parse_members(holder, std::ref(visit));
    for (std::uint32_t at = holder.place + 1; at < holder.next && visit(fields_[at]);) at = fields_[at].next;
  }
  // Visits every value in the order of the text. The `text` of an object or array may be only its opening bracket.
  template <typename Visitor>
  void for_each(Visitor visit) const {
    if (!is_listed_) return parse_all(std::ref(visit));
    for (const JsonField& field : fields_) {
      if (!visit(field)) return;
    }
  }

 private:
  std::string_view parsed_form(std::string_view part) const;
  void parse_members(const JsonField& holder, const Visit& visit) const;
  void parse_all(const Visit& visit) const;
  void build_index() const;

  std::string_view text_;
  std::string bounded_;  // if the parser cannot read an exponent: the text with smaller ones in the same positions
  std::optional<JsonError> error_;
  std::vector<JsonField> fields_;  // only the root, unless is_listed_
  bool is_listed_ = true;
  mutable std::size_t lookups_ = 0;
  mutable std::vector<std::pair<std::uint64_t, std::uint32_t>> index_;  // sorted: a hash of holder and key, and a place
};

}  // namespace holdfast
