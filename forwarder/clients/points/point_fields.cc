#include "forwarder/clients/points/point_fields.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <unordered_set>
#include <utility>
#include <vector>

#include "crypto/text.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/encoding/row_remarks.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kTextSuffix = "_str", kBooleanSuffix = "_bool";

// Each element of an array repeats the array's name, so a small message could make a huge point.
constexpr std::size_t kMostPointGrowth = 64, kAlwaysAllowedPointBytes = 4096;
constexpr std::size_t kMostPointBytes = std::size_t{64} << 20;

constexpr std::array<bool, 256> kIsPlainInPoint = [] {
  std::array<bool, 256> plain{};
  for (std::size_t c = '!'; c <= '~'; ++c) plain[c] = c != ',' && c != '=' && c != '\\' && c != '"' && c != '#';
  return plain;
}();

bool is_plain_in_point(std::string_view text) {
  const bool* const plain = kIsPlainInPoint.data();
  return std::all_of(text.begin(), text.end(), [plain](char c) { return plain[static_cast<std::uint8_t>(c)]; });
}

[[gnu::noinline]] void append_escaped_point_name(std::string& out, std::string_view name, PointName type) {
  const bool is_text = is_utf8(name);
  for (std::size_t at = 0; at < name.size(); ++at) {
    const auto c = static_cast<std::uint8_t>(name[at]);
    const bool would_escape = c == '\\' && (at + 1 == name.size() || !is_plain_in_point(name.substr(at + 1, 1)));
    const bool begins_comment = c == '#' && at == 0 && type == PointName::measurement;
    if (c < ' ' || c == 0x7f || (c > 0x7f && !is_text) || would_escape || begins_comment) {
      out += fmt::format("%{:02X}", c);
      continue;
    }
    // VictoriaMetrics would take a quote in a field's name for the start of a string.
    if (c == ',' || c == ' ' || (c == '=' && type != PointName::measurement) || (c == '"' && type == PointName::field))
      out.push_back('\\');
    out.push_back(name[at]);
  }
}

// The names so far. Most points have few, which need no allocation.
class FieldNames {
 public:
  // Of the name in `text` from `begin` on, which is not empty. False if it is there already.
  bool add(const std::string& text, std::size_t begin) {
    const std::size_t size = text.size() - begin;
    const char* const data = text.data();
    const std::uint64_t bit = std::uint64_t{1} << ((size + (5 * std::size_t{as_bytes(text)[begin + (size / 2)]})) % 64);
    const bool may_be_known = (std::exchange(seen_bits_, seen_bits_ | bit) & bit) != 0;
    for (const Span *one = few_.data(), *end = one + count_; may_be_known && one != end; ++one) {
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
  std::uint64_t seen_bits_ = 0;  // a Bloom filter, which spares most searches
  std::optional<std::unordered_set<std::string>> others_;
};

// Beyond 2^53, a float has other digits than most whole numbers.
bool is_large_whole_number(std::string_view number) {
  constexpr std::string_view kLargestExact = "9007199254740992";
  if (number.size() < kLargestExact.size()) return false;
  if (number.starts_with('-')) number.remove_prefix(1);
  const std::string_view whole = number.substr(0, number.find_first_of(".eE"));
  if (whole.size() < kLargestExact.size() || (whole.size() == kLargestExact.size() && whole <= kLargestExact))
    return false;
  return number.find_first_not_of(".0", whole.size()) == std::string_view::npos;
}

bool overflows_float(std::string_view number) {
  constexpr std::size_t kSurelyFiniteDigits = 200;
  // Such a number has hundreds of digits, or an exponent of three.
  if (number.size() < kSurelyFiniteDigits &&
      (number.size() < 5 || std::ranges::none_of(number, [](char c) { return c > '9'; })))
    return false;
  return std::isinf(std::strtod(std::string(number).c_str(), nullptr));
}

// The functions that return a bool return false after a rejection.
class FieldWriter {
 public:
  FieldWriter(std::string& out, const PointFieldRules& rules, std::size_t most_bytes)
      : out_(out), rules_(rules), start_(out.size()), most_bytes_(most_bytes) {}

  std::optional<Outcome> rejection;

  bool is_empty() const { return out_.size() == start_; }

  // Takes the payload's values in their order.
  bool add(const JsonField& field) {
    if (field.depth > 0) name_ = name_of(field);
    if (field.is_container()) {
      if (field.depth > 0 || field.type == JsonType::array) open(field.depth);
      return true;
    }
    if (field.type == JsonType::null || std::ranges::count(rules_.omitted, field.text.data()) > 0) return true;
    if (field.type == JsonType::number) return add_number(field.text);
    const std::string_view text = field.type == JsonType::string ? field.decoded_string(text_buffer_) : field.text;
    if (field.depth == 0 && !add_state(text)) return false;
    return field.type == JsonType::string ? add_text(text) : add_plain(kBooleanSuffix, text);
  }

  // For a payload that gives no other field.
  bool add_whole(std::string_view text) {
    name_ = kBareName;
    return add_state(text) && add_text(text);
  }

  void add_remarks(std::string_view text) {
    name_ = kRemarksField;
    if (!text.empty() && !rejection) add_text(text);
  }

 private:
  static constexpr std::string_view kBareName = "value";

  // Of an open object or array.
  struct Level {
    std::size_t prefix = 0;  // the part of path_ that its members share
    std::size_t index = 0;
  };

  void open(std::size_t depth) {
    if (name_.data() != path_.data()) path_ = name_;
    path_.push_back('_');
    levels_.resize(depth + 1);
    levels_.back() = {path_.size(), 0};
  }

  // Nested names are joined with '_'.
  std::string_view name_of(const JsonField& field) {
    if (field.depth == 1 && !field.name.empty()) return field.decoded_name(name_buffer_);
    Level& level = levels_[field.depth - 1];
    path_.erase(level.prefix);
    if (field.name.empty()) return path_.append(std::to_string(level.index++));
    return path_.append(field.decoded_name(name_buffer_));
  }

  // VictoriaMetrics stores only numbers.
  bool add_state(std::string_view word) {
    const bool is_on = equal_ignoring_case(word, "on") || equal_ignoring_case(word, "true");
    const bool is_off = equal_ignoring_case(word, "off") || equal_ignoring_case(word, "false");
    return is_on == is_off || add_plain("", is_on ? "1" : "0");
  }

  // Line protocol reads a number as a float, and JSON's spelling of it is valid.
  bool add_number(std::string_view number) {
    if (overflows_float(number)) return add_text(number);
    return add_plain("", number) && (!is_large_whole_number(number) || add_text(number));
  }

  bool add_plain(std::string_view suffix, std::string_view value) {
    const bool is_added = begin_field(suffix);
    out_.append(value);
    return is_added;
  }

  bool add_text(std::string_view text) {
    const bool is_added = begin_field(kTextSuffix);
    out_.push_back('"');
    append_point_string(out_, text);
    out_.push_back('"');
    return is_added;
  }

  bool is_name_taken(std::string_view name, std::string_view suffix) const {
    if (suffix.empty() &&
        (is_reserved_point_key(name) || name.ends_with(kTextSuffix) || name.ends_with(kBooleanSuffix)))
      return true;
    for (const std::string& tag : rules_.tags) {
      if (tag.size() == name.size() + suffix.size() && tag.starts_with(name) && tag.ends_with(suffix)) return true;
    }
    return false;
  }

  // Writes up to the equals sign. An added '_' goes before the suffix, so that the end of a name always shows its type.
  bool begin_field(std::string_view suffix) {
    std::string_view name = name_;
    while (is_name_taken(name, suffix)) name = renamed_ = std::string(name) + '_';
    if (!is_empty()) out_.push_back(',');
    const std::size_t begin = out_.size();
    append_point_name(out_, name, PointName::field);
    if (!suffix.empty()) out_.append(suffix);
    if (!names_.add(out_, begin) || out_.size() - start_ > most_bytes_) return reject(begin);
    out_.push_back('=');
    return true;
  }

  // The field's name is in `out_` from `begin` on.
  bool reject(std::size_t begin) {
    constexpr std::size_t kMostQuoted = 100;
    rejection =
        out_.size() - start_ > most_bytes_
            ? rejected(Reason::oversize, "the point would exceed 64 times the payload, or 64 MiB; shorten the names")
            : rejected(Reason::field_repeated, "the field `" + out_.substr(begin, kMostQuoted) +
                                                   "` would occur twice in the point; rename one of the two");
    return false;
  }

  std::string& out_;
  const PointFieldRules& rules_;
  const std::size_t start_, most_bytes_;
  std::string_view name_ = kBareName;  // of the present value, without escapes
  std::string path_, renamed_, name_buffer_, text_buffer_;
  std::vector<Level> levels_;  // by depth; an outermost object needs none
  FieldNames names_;
};

// As one string, these payloads would hide their readings.
std::optional<Outcome> rejection_of_text(const Reading& reading, std::string_view text) {
  const bool opens_object =
      text.starts_with('{') || (text.starts_with('[') && bare_json_text(text.substr(1)).starts_with('{'));
  if (opens_object) return rejected(Reason::not_json, reading.payload.get().explain_missing({"value", {"value"}}));
  if (!is_utf8(text) || text.find('\0') != std::string_view::npos)
    return rejected(Reason::unencodable,
                    "the payload is no line protocol, JSON or UTF-8 text; ignore its subject, or "
                    "route it to another target");
  if (text.find('\n') != std::string_view::npos && is_whole_file(reading.envelope))
    return rejected(Reason::not_json,
                    "the file has several lines, and is no line protocol or JSON; set the source's "
                    "`split`");
  return std::nullopt;
}

}  // namespace

void append_point_name(std::string& out, std::string_view name, PointName type) {
  if (!is_plain_in_point(name)) return append_escaped_point_name(out, name, type);
  out.append(name.data(), name.size());
}

void append_point_string(std::string& out, std::string_view text) {
  if (is_plain_in_point(text)) {
    out.append(text.data(), text.size());
    return;
  }
  for (const char c : text) {
    if (c == '"' || c == '\\' || c == '\n') out.push_back('\\');
    out.push_back(c == '\n' ? 'n' : c);
  }
}

bool is_reserved_point_key(std::string_view name) {
  if (name.empty()) return true;
  return name.front() == '_' ? name == "_field" || name == "_measurement" || name == "_time"
                             : name.front() == 't' && name == "time";
}

std::optional<Outcome> append_point_fields(std::string& out, const Reading& reading, const PointFieldRules& rules) {
  const PayloadView& payload = reading.payload.get();
  const std::size_t most_bytes = kAlwaysAllowedPointBytes + (kMostPointGrowth * payload.bytes().size());
  FieldWriter writer(out, rules, std::min(most_bytes, kMostPointBytes));
  const JsonView& json = payload.json();
  if (!json.error()) json.for_each([&writer](const JsonField& field) { return writer.add(field); });
  if (writer.is_empty()) {
    const std::string_view text = bare_json_text(as_text(payload.bytes()));
    if (auto rejection = json.error() ? rejection_of_text(reading, text) : std::nullopt) return rejection;
    writer.add_whole(text);
  }
  writer.add_remarks(remarks_of(reading.envelope));
  return std::move(writer.rejection);
}

}  // namespace holdfast
