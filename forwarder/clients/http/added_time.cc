#include "forwarder/clients/http/added_time.h"

#include <algorithm>
#include <array>
#include <boost/json/basic_parser_impl.hpp>
#include <charconv>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/config_table.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

constexpr std::string_view kBeforeBareNumber = R"({"value":)";

// Stops the parser at a member of the outermost object that has the name.
class MemberFinder {
 public:
  using Text = boost::json::string_view;
  using Failure = boost::system::error_code;
  static constexpr std::size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX, max_string_size = SIZE_MAX;

  explicit MemberFinder(std::string_view name) : name_(name) {}
  bool has_members() const { return has_members_; }

  bool on_object_begin(Failure&) {
    ++depth_;
    return true;
  }
  bool on_object_end(std::size_t members, Failure&) {
    --depth_;
    has_members_ = members > 0;
    return true;
  }
  // A name with escapes comes in parts. `size` counts up to the end of this one.
  bool on_key_part(Text part, std::size_t size, Failure&) {
    matches_ = (matches_ || size == part.size()) && size <= name_.size() &&
               name_.substr(size - part.size(), part.size()) == std::string_view(part.data(), part.size());
    return true;
  }
  bool on_key(Text part, std::size_t size, Failure& failure) {
    if (depth_ != 1 || size != name_.size()) return true;
    on_key_part(part, size, failure);
    if (matches_) failure = boost::json::error::syntax;
    return !matches_;
  }

  static bool on_document_begin(Failure&) { return true; }
  static bool on_document_end(Failure&) { return true; }
  static bool on_array_begin(Failure&) { return true; }
  static bool on_array_end(std::size_t, Failure&) { return true; }
  static bool on_string_part(Text, std::size_t, Failure&) { return true; }
  static bool on_string(Text, std::size_t, Failure&) { return true; }
  static bool on_number_part(Text, Failure&) { return true; }
  static bool on_int64(std::int64_t, Text, Failure&) { return true; }
  static bool on_uint64(std::uint64_t, Text, Failure&) { return true; }
  static bool on_double(double, Text, Failure&) { return true; }
  static bool on_bool(bool, Failure&) { return true; }
  static bool on_null(Failure&) { return true; }
  static bool on_comment_part(Text, Failure&) { return true; }
  static bool on_comment(Text, Failure&) { return true; }

 private:
  std::string_view name_;
  std::size_t depth_ = 0;
  bool matches_ = false, has_members_ = false;
};

const char* member_name_rule(std::string_view value) {
  const bool right = !value.empty() && value.size() <= kMaxFieldPath && is_utf8(value);
  return right ? nullptr : "must be the name of a JSON field, of 1 to 256 bytes";
}

}  // namespace

AddedTime::AddedTime(std::string field, Format format, std::string_view wrap)
    : field_(std::move(field)), format_(format), wraps_(!wrap.empty()) {
  const char* const quote = format == Format::rfc3339 ? "\"" : "";
  before_time_ = '{' + json_quoted(field_, JsonEscapes::shortest) + ':' + quote;
  after_time_ = quote;
  if (wraps_) after_time_ += ',' + json_quoted(wrap, JsonEscapes::shortest) + ':';
}

std::optional<AddedTime> AddedTime::read(ConfigTable& target) {
  std::optional<AddedTime> added;
  const auto read_table = [&](ConfigTable& in) {
    std::string field, wrap;
    Format format = Format::rfc3339;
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
    added.emplace(field, format, wrap);
  };
  if (target.has("add_time") && !target.inner("add_time", read_table))
    target.complain("add_time", R"(must be a table, like { field = "time" })");
  return added;
}

std::size_t AddedTime::most_added_bytes() const {
  constexpr std::size_t kLongestTime = 30, kBraces = 2;
  return before_time_.size() + kLongestTime + after_time_.size() + kBeforeBareNumber.size() + kBraces;
}

bool AddedTime::append(const Envelope& envelope, ByteView payload, Bytes& out) const {
  const std::string_view whole = as_text(payload), json = bare_json_text(whole);
  if (!has_shape_of_object_or_number(json) || is_piece(envelope)) return false;
  boost::json::parse_options options;
  options.max_depth = kMaxJsonDepth;
  boost::json::basic_parser<MemberFinder> parser(options, field_);
  MemberFinder::Failure failure;
  if (parser.write_some(false, json.data(), json.size(), failure) < json.size() || failure) return false;

  const std::int64_t ns_since_1970 = envelope.origin.timestamp_ns;
  const std::size_t start = out.size();
  out.resize(start + whole.size() + most_added_bytes());
  std::uint8_t* end = out.data() + start;
  const auto put = [&end](std::string_view text) { end = std::copy_n(as_bytes(text).data(), text.size(), end); };
  if (json.data() != whole.data()) put({whole.data(), json.data()});
  put(before_time_);
  if (format_ == Format::rfc3339) {
    put(format_time(ns_since_1970));
  } else {
    std::array<char, 20> digits{};
    const std::int64_t count = ns_since_1970 / static_cast<std::int64_t>(format_);
    put({digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), count).ptr});
  }
  put(after_time_);
  const bool is_number = json.front() != '{';
  const std::size_t shared_brace = wraps_ ? 0 : 1;
  if (!wraps_ && (is_number || parser.handler().has_members())) *end++ = ',';
  if (is_number) put(kBeforeBareNumber.substr(shared_brace));
  put(json.substr(is_number ? 0 : shared_brace));
  if (is_number) *end++ = '}';
  if (wraps_) *end++ = '}';
  if (json.size() != whole.size()) put({json.data() + json.size(), whole.data() + whole.size()});
  out.resize(static_cast<std::size_t>(end - out.data()));
  return true;
}

}  // namespace holdfast
