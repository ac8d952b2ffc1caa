#include "forwarder/clients/points/point_fields.h"

#include <algorithm>
#include <array>
#include <boost/json/basic_parser_impl.hpp>
#include <cmath>
#include <cstdlib>
#include <unordered_set>
#include <utility>

#include "forwarder/clients/points/point_text.h"
#include "forwarder/encoding/json_text.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

// Each element of an array repeats the array's name, so a small message could make a huge point.
constexpr std::size_t kMostPointGrowth = 64, kAlwaysAllowedPointBytes = 4096;
constexpr std::size_t kMostPointBytes = std::size_t{64} << 20;

// The names so far. Most points have few, which need no allocation.
class FieldNames {
 public:
  // Of the name in `text` from `begin` on. False if it is there already.
  bool add(const std::string& text, std::size_t begin) {
    const std::size_t size = text.size() - begin;
    const char* const data = text.data();
    for (const Span *one = few_.data(), *end = one + count_; one != end; ++one) {
      if (one->size == size && std::char_traits<char>::compare(data + one->begin, data + begin, size) == 0)
        return false;
    }
    if (count_ < few_.size()) {
      few_[count_++] = {begin, size};
      return true;
    }
    if (!others_) others_.emplace();
    return others_->insert(text.substr(begin)).second;
  }

 private:
  struct Span {
    std::size_t begin, size;
  };
  std::array<Span, 32> few_{};
  std::size_t count_ = 0;
  std::optional<std::unordered_set<std::string>> others_;
};

class FieldWriter {
 public:
  using Text = boost::json::string_view;
  using Failure = boost::system::error_code;
  static constexpr std::size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
  static constexpr std::size_t max_key_size = SIZE_MAX, max_string_size = SIZE_MAX;

  FieldWriter(std::string& out, const PointFieldRules& rules, std::size_t most_bytes)
      : out_(out), rules_(rules), start_(out.size()), most_bytes_(most_bytes) {}

  std::optional<Outcome> rejection;

  bool on_object_begin(Failure&) { return open(false); }
  bool on_array_begin(Failure&) { return open(true); }
  bool on_object_end(std::size_t, Failure&) { return close(); }
  bool on_array_end(std::size_t, Failure&) { return close(); }

  // `size` counts up to the end of this part.
  bool on_key_part(Text part, std::size_t size, Failure&) {
    if (size == part.size()) name_.erase(level_.prefix);
    name_.append(part.data(), part.size());
    return true;
  }
  bool on_key(Text part, std::size_t size, Failure& failure) { return on_key_part(part, size, failure); }

  bool on_string_part(Text part, std::size_t, Failure&) {
    string_.append(part.data(), part.size());
    return true;
  }
  bool on_string(Text part, std::size_t, Failure& failure) {
    std::string_view text(part.data(), part.size());
    if (!string_.empty()) text = string_.append(text);
    if (begin_field()) {
      out_.push_back('"');
      append_point_string(out_, text);
      out_.push_back('"');
    }
    string_.clear();
    return goes_on(failure);
  }

  // A number without a suffix is a float, and JSON's spelling of it is valid. The text is given whole to one write, so
  // no number comes in parts.
  bool on_int64(std::int64_t, Text text, Failure& failure) { return write(text, failure); }
  bool on_uint64(std::uint64_t, Text text, Failure& failure) { return write(text, failure); }
  bool on_double(double rough, Text text, Failure& failure) {
    constexpr double kSurelyFinite = 1e300;
    if (!begin_field()) return goes_on(failure);
    const std::size_t begin = out_.size();
    out_.append(text.data(), text.size());
    const bool may_overflow = rough == 0 || !(std::abs(rough) < kSurelyFinite);
    if (may_overflow && std::isinf(std::strtod(&out_[begin], nullptr)))
      reject(Reason::field_absurd_number, "is a number too large for a 64-bit float");
    return goes_on(failure);
  }
  bool on_bool(bool value, Failure& failure) { return write(value ? "true" : "false", failure); }
  bool on_null(Failure&) {
    ++level_.index;
    return true;
  }

  static bool on_document_begin(Failure&) { return true; }
  static bool on_document_end(Failure&) { return true; }
  static bool on_number_part(Text, Failure&) { return true; }
  static bool on_comment_part(Text, Failure&) { return true; }
  static bool on_comment(Text, Failure&) { return true; }

 private:
  struct Level {
    std::size_t prefix = 0;  // the part of name_ that its members share
    std::size_t index = 0;
    bool is_array = false;
  };

  void name_element() {
    if (level_.is_array) name_.erase(level_.prefix).append(std::to_string(level_.index++));
  }

  bool open(bool is_array) {
    if (depth_++ == 0) return true;
    name_element();
    name_.push_back('_');
    outer_.push_back(std::exchange(level_, {name_.size(), 0, is_array}));
    return true;
  }

  bool close() {
    if (--depth_ == 0) return true;
    level_ = outer_.back();
    outer_.pop_back();
    return true;
  }

  bool is_among(const std::vector<std::string>& names) const {
    for (const std::string& name : names) {
      if (name.size() == name_.size() && name == name_) return true;
    }
    return false;
  }

  // Writes up to the equals sign. False if the value is not wanted.
  bool begin_field() {
    name_element();
    if (is_among(rules_.omitted)) {
      if (is_among(seen_omitted_)) reject_repeat();
      seen_omitted_.push_back(name_);
      return false;
    }
    while (is_reserved_point_key(name_) || is_among(rules_.tags)) name_.push_back('_');
    if (out_.size() != start_) out_.push_back(',');
    const std::size_t begin = out_.size();
    append_point_name(out_, name_, PointName::key);
    if (!names_.add(out_, begin)) reject_repeat();
    if (out_.size() - start_ > most_bytes_)
      rejection =
          rejected(Reason::oversize, "the point would exceed 64 times the payload, or 64 MiB; shorten the names");
    out_.push_back('=');
    return true;
  }

  bool write(Text value, Failure& failure) {
    if (begin_field()) out_.append(value.data(), value.size());
    return goes_on(failure);
  }

  void reject_repeat() { reject(Reason::field_repeated, "would occur twice in the point; rename one of the two"); }
  void reject(Reason reason, const char* why) {
    constexpr std::size_t kMostQuoted = 100;
    std::string words = "the field `";
    append_point_name(words, std::string_view(name_).substr(0, kMostQuoted), PointName::key);
    rejection = rejected(reason, words + "` " + why);
  }
  bool goes_on(Failure& failure) const {
    if (rejection) failure = boost::json::error::syntax;
    return !rejection;
  }

  std::string& out_;
  const PointFieldRules& rules_;
  const std::size_t start_, most_bytes_;
  std::string name_ = "value";  // of a bare number, until the first key replaces it
  std::string string_;          // the parts of a string so far
  std::size_t depth_ = 0;
  Level level_;
  std::vector<Level> outer_;
  FieldNames names_;
  std::vector<std::string> seen_omitted_;
};

}  // namespace

std::optional<Outcome> append_point_fields(std::string& out, ByteView payload, const PointFieldRules& rules) {
  const std::string_view json = bare_json_text(as_text(payload));
  const std::size_t start = out.size();
  const std::size_t most_bytes = std::min(kAlwaysAllowedPointBytes + (kMostPointGrowth * json.size()), kMostPointBytes);
  boost::json::parse_options options;
  options.max_depth = kMaxJsonDepth;
  boost::json::basic_parser<FieldWriter> parser(options, out, rules, most_bytes);
  FieldWriter::Failure failure;
  const std::size_t read = parser.write_some(false, json.data(), json.size(), failure);
  if (parser.handler().rejection) return std::move(parser.handler().rejection);
  if (failure == boost::json::error::exponent_overflow)
    return rejected(Reason::field_absurd_number, "a number's exponent is too large for a 64-bit float");
  if (failure || read < json.size())
    return rejected(Reason::not_json, explain_missing_field({"value", {"value"}}, payload));
  if (out.size() != start) return std::nullopt;
  return rejected(Reason::field_missing,
                  "a point needs a field, but the payload has no number, string or boolean besides its tags and time");
}

}  // namespace holdfast
