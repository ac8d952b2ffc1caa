#include "spool/record/json_view.h"

#include <algorithm>
#include <boost/json/basic_parser_impl.hpp>

#include "crypto/text.h"

namespace holdfast {
namespace {

using JsonFailure = boost::system::error_code;

// Each function returns false to stop the parser.
class JsonSink {
 public:
  virtual ~JsonSink() = default;
  // Of an object or array, `text` is only the opening bracket.
  virtual bool add(const JsonField& field) = 0;
  virtual bool close(std::uint32_t /*depth*/, const char* /*end*/) { return true; }
  // A piece of a decoded string.
  virtual bool add_characters(std::string_view /*part*/) { return true; }
};

// Boost.JSON reports no positions, so this handler keeps its own in the text that the parser has accepted.
class JsonLocator {
 public:
  using Text = boost::json::string_view;
  static constexpr std::size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX, max_string_size = SIZE_MAX;

  JsonLocator(const char* text, JsonSink& sink) : at_(text), sink_(sink) {}

  bool on_object_begin(JsonFailure& failure) { return open(JsonType::object, failure); }
  bool on_array_begin(JsonFailure& failure) { return open(JsonType::array, failure); }
  bool on_object_end(std::size_t, JsonFailure& failure) { return close(failure); }
  bool on_array_end(std::size_t, JsonFailure& failure) { return close(failure); }

  bool on_key(Text part, std::size_t, JsonFailure&) {
    field_.name = take_string(part, field_.name_has_escapes);
    return true;
  }
  bool on_string_part(Text part, std::size_t, JsonFailure& failure) {
    return goes_on(sink_.add_characters({part.data(), part.size()}), failure);
  }
  bool on_string(Text part, std::size_t size, JsonFailure& failure) {
    const std::string_view text = take_string(part, field_.text_has_escapes);
    return (!field_.text_has_escapes || on_string_part(part, size, failure)) && add(JsonType::string, text, failure);
  }
  // The text is given whole to one write, so a number comes in parts only where it breaks off.
  bool on_int64(std::int64_t, Text text, JsonFailure& failure) { return on_double(0, text, failure); }
  bool on_uint64(std::uint64_t, Text text, JsonFailure& failure) { return on_double(0, text, failure); }
  bool on_double(double, Text text, JsonFailure& failure) { return add(JsonType::number, take(text.size()), failure); }
  bool on_bool(bool value, JsonFailure& failure) { return add(JsonType::boolean, take(value ? 4 : 5), failure); }
  bool on_null(JsonFailure& failure) { return add(JsonType::null, take(4), failure); }

  static bool on_document_begin(JsonFailure&) { return true; }
  static bool on_document_end(JsonFailure&) { return true; }
  static bool on_key_part(Text, std::size_t, JsonFailure&) { return true; }
  static bool on_number_part(Text, JsonFailure&) { return true; }
  static bool on_comment_part(Text, JsonFailure&) { return true; }
  static bool on_comment(Text, JsonFailure&) { return true; }

 private:
  std::string_view take(std::size_t size) {
    while (*at_ <= ' ' || *at_ == ',' || *at_ == ':') ++at_;
    return {std::exchange(at_, at_ + size), size};
  }

  // The parser passes a string without escapes in place.
  std::string_view take_string(Text last_part, bool& has_escapes) {
    const char* const begin = take(1).data();
    has_escapes = last_part.data() != at_;
    if (!has_escapes) at_ += last_part.size();
    while (*at_ != '"') at_ += *at_ == '\\' ? 2 : 1;
    return {begin, ++at_};
  }

  bool add(JsonType type, std::string_view text, JsonFailure& failure) {
    field_.type = type;
    field_.text = text;
    const bool is_wanted = sink_.add(field_);
    field_.name = {};
    return goes_on(is_wanted, failure);
  }
  bool open(JsonType type, JsonFailure& failure) {
    const bool is_wanted = add(type, take(1), failure);
    ++field_.depth;
    return is_wanted;
  }
  bool close(JsonFailure& failure) {
    take(1);
    return goes_on(sink_.close(--field_.depth, at_), failure);
  }
  static bool goes_on(bool is_wanted, JsonFailure& failure) {
    if (!is_wanted) failure = boost::json::error::syntax;
    return is_wanted;
  }

  const char* at_;
  JsonSink& sink_;
  JsonField field_;
};

// Returns where the parser stopped.
std::size_t locate_json_fields(std::string_view text, JsonSink& sink, JsonFailure& failure) {
  boost::json::parse_options strict;
  strict.max_depth = kMaxJsonDepth;
  boost::json::basic_parser<JsonLocator> parser(strict, text.data(), sink);
  const std::size_t read = parser.write_some(false, text.data(), text.size(), failure);
  if (!failure && read < text.size()) failure = boost::json::error::extra_data;
  return read;
}

// For a text that is known to be JSON.
void locate_json_fields(std::string_view text, JsonSink&& sink) {
  JsonFailure stopped;
  locate_json_fields(text, sink, stopped);
}

class JsonLister final : public JsonSink {
 public:
  explicit JsonLister(std::vector<JsonField>& fields) : fields_(fields) {}
  bool is_complete() const { return count_ <= kMostListedFields; }

  // While an object or array is open, its `next` is the place of its holder.
  bool add(const JsonField& field) override {
    if (++count_ > kMostListedFields) return true;
    JsonField& added = fields_.emplace_back(field);
    added.place = static_cast<std::uint32_t>(count_ - 1);
    added.next = added.is_container() ? std::exchange(open_, added.place) : added.place + 1;
    return true;
  }
  bool close(std::uint32_t depth, const char* end) override {
    if (depth > 0 && !is_complete()) return true;
    JsonField& closed = fields_[depth == 0 ? 0 : open_];
    closed.text = {closed.text.data(), end};
    open_ = std::exchange(closed.next, static_cast<std::uint32_t>(count_));
    return true;
  }

 private:
  std::vector<JsonField>& fields_;
  std::size_t count_ = 0;
  std::uint32_t open_ = 0;
};

// Visits either all fields, or the members of the outermost value with their whole text.
class JsonStreamer final : public JsonSink {
 public:
  JsonStreamer(JsonView::Visit visit, bool only_members) : visit_(std::move(visit)), only_members_(only_members) {}

  bool add(const JsonField& field) override {
    if (!only_members_) return visit_(field);
    if (field.depth != 1) return true;
    member_ = field;
    return field.is_container() || visit_(field);
  }
  bool close(std::uint32_t depth, const char* end) override {
    if (!only_members_ || depth != 1) return true;
    member_.text = {member_.text.data(), end};
    return visit_(member_);
  }

 private:
  JsonView::Visit visit_;
  bool only_members_;
  JsonField member_;
};

class JsonStringDecoder final : public JsonSink {
 public:
  JsonStringDecoder(std::string& out, std::size_t most) : out_(out), most_(most) {}

  bool add(const JsonField& /*field*/) override { return true; }
  bool add_characters(std::string_view part) override {
    const std::size_t room = most_ - out_.size();
    out_.append(part.size() > room ? part.substr(0, room + 1) : part);
    return out_.size() <= most_;
  }

 private:
  std::string& out_;
  std::size_t most_;
};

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

// The field of a copy that begins at `from`, as a field of the original at `to`.
JsonField in_original(JsonField field, const char* from, const char* to) {
  if (!field.name.empty()) field.name = {to + (field.name.data() - from), field.name.size()};
  field.text = {to + (field.text.data() - from), field.text.size()};
  return field;
}

JsonError::Kind json_error_kind(const JsonFailure& failure) {
  if (failure == boost::json::error::too_deep) return JsonError::Kind::too_deep;
  if (failure == boost::json::error::extra_data) return JsonError::Kind::extra_data;
  return failure == boost::json::error::incomplete ? JsonError::Kind::incomplete : JsonError::Kind::syntax;
}

// `key` is an index, or the hash of a name.
std::uint64_t member_hash(const JsonField& holder, std::size_t key) {
  return (std::uint64_t{key} * kMostListedFields) + holder.place;
}

}  // namespace

std::string_view JsonField::decode(std::string_view quoted, std::string& buffer, std::size_t most) {
  buffer.clear();
  locate_json_fields(quoted, JsonStringDecoder(buffer, most));
  return buffer;
}

std::optional<std::size_t> json_array_index(std::string_view key) {
  return key.size() > 1 && key.front() == '0' ? std::nullopt : parse_decimal<std::size_t>(key);
}

JsonView::JsonView(std::string_view text) : text_(text) {
  constexpr std::size_t kUsualFields = 20;
  fields_.reserve(kUsualFields);
  JsonFailure failure;
  const auto list = [&](std::string_view parsed) {
    JsonLister lister(fields_);
    const std::size_t read = locate_json_fields(parsed, lister, failure);
    is_listed_ = lister.is_complete();
    return read;
  };
  std::size_t read = list(text);
  if (failure && failure == boost::json::error::exponent_overflow) {
    failure = {};
    fields_.clear();
    bounded_ = with_bounded_exponents(text);
    read = list(bounded_);
    for (JsonField& field : fields_) field = in_original(field, bounded_.data(), text.data());
  }
  if (failure) error_ = {json_error_kind(failure), read};
  if (!is_listed_) fields_.resize(1);
}

std::variant<JsonField, Reason> JsonView::member(const JsonField& holder, std::string_view key) const {
  constexpr std::size_t kLookupsBeforeIndex = 4, kFewFields = 12;  // below these, a search is cheaper
  std::variant<JsonField, Reason> found = Reason::field_missing;
  const std::optional<std::size_t> index = holder.type == JsonType::array ? json_array_index(key) : std::nullopt;
  if (holder.type != JsonType::object && !index) return found;
  std::string buffer;
  std::size_t to_skip = index.value_or(0);
  const auto check = [&](const JsonField& field) {
    if (index ? to_skip-- > 0 : field.decoded_name(buffer, key.size()) != key) return true;
    const bool is_first = std::holds_alternative<Reason>(found);
    found = is_first ? decltype(found)(field) : Reason::field_repeated;
    return is_first && !index;
  };
  if (fields_.size() <= kFewFields || ++lookups_ <= kLookupsBeforeIndex || to_skip >= kMostListedFields) {
    for_each_member(holder, check);
    return found;
  }
  if (index_.empty()) build_index();
  const std::uint64_t hash =
      member_hash(holder, index ? std::exchange(to_skip, 0) : std::hash<std::string_view>()(key));
  auto entry = std::ranges::lower_bound(index_, hash, {}, &decltype(index_)::value_type::first);
  while (entry != index_.end() && entry->first == hash && check(fields_[entry->second])) ++entry;
  return found;
}

void JsonView::build_index() const {
  index_.reserve(fields_.size());
  std::string buffer;
  for (const JsonField& holder : fields_) {
    std::size_t position = 0;
    for_each_member(holder, [&](const JsonField& field) {
      const bool is_element = holder.type == JsonType::array;
      const std::size_t key = is_element ? position++ : std::hash<std::string_view>()(field.decoded_name(buffer));
      index_.emplace_back(member_hash(holder, key), field.place);
      return true;
    });
  }
  std::ranges::sort(index_, {}, &decltype(index_)::value_type::first);
}

std::string_view JsonView::parsed_form(std::string_view part) const {
  return bounded_.empty() ? part : std::string_view(bounded_.data() + (part.data() - text_.data()), part.size());
}

void JsonView::parse_members(const JsonField& holder, const Visit& visit) const {
  const std::string_view parsed = parsed_form(holder.text);
  const auto visit_member = [&](JsonField field) {
    field.depth += holder.depth;
    return visit(in_original(field, parsed.data(), holder.text.data()));
  };
  locate_json_fields(parsed, JsonStreamer(visit_member, true));
}

void JsonView::parse_all(const Visit& visit) const {
  const std::string_view parsed = parsed_form(text_);
  const auto visit_field = [&](const JsonField& field) {
    return visit(in_original(field, parsed.data(), text_.data()));
  };
  locate_json_fields(parsed, JsonStreamer(visit_field, false));
}

}  // namespace holdfast
