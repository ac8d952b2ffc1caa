// The table `point` of an HTTP target, and the encoder that it configures.
#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "forwarder/clients/point_encoder.h"
#include "forwarder/clients/points/point_fields.h"
#include "forwarder/clients/points/point_time_key.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/decoded_payload.h"
#include "forwarder/reading/origin.h"
#include "forwarder/reading/point_keys.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/reading/value_source.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/record/envelope.h"
#include "spool/record/identity.h"
#include "spool/record/json_view.h"

namespace holdfast {
namespace {

// A measurement can begin with a bracket, and a comment on the last line can end with one.
bool ends_in_comment(std::string_view text) {
  if (text.find('#') == std::string_view::npos) return false;
  return text[text.find_first_not_of(" \t\r", text.rfind('\n') + 1)] == '#';
}

// Several lines count even if the first is wrong, so that the server takes the others. A comment alone is a line of a
// file, or else a message like "# of visitors: 5".
bool may_be_line_protocol(const Envelope& envelope, std::string_view text) {
  const bool is_one_line = text.find('\n') == std::string_view::npos;
  if (is_one_line && text.front() == '#') return find_header(envelope, kLineHeader) && (text == "#" || text[1] == ' ');
  if (text.starts_with("# ")) return true;
  if (text.find('=', text.find(' ')) == std::string_view::npos) return false;
  if (text.front() == '"' && !JsonView(text).error()) return false;
  if (text.front() == '[' && text.back() == ']' && !ends_in_comment(text)) return false;
  // A measurement can begin with a brace.
  return !is_one_line || text.front() == '{' || is_influx_point(text);
}

// A client of InfluxDB meant it as line protocol. An MQTT topic like "plc/write" is no such path.
bool was_posted_as_lines(const Envelope& envelope) {
  const bool is_path =
      find_header(envelope, kPathHeader) || envelope.subject == "write" || envelope.subject.starts_with("api.v");
  return is_path && is_influx_write_path(producer_path(envelope));
}

// Tells a message that becomes a point from a producer's own line protocol, which is passed on. Accepts any bytes.
// `payload` is the envelope's own or its decoded form. False for all valid line protocol, also if it is empty.
bool becomes_point(const Envelope& envelope, ByteView payload) {
  const std::string_view text = bare_json_text(as_text(payload));
  if (has_shape_of_object_or_number(text) && !ends_in_comment(text)) return true;
  return !text.empty() && !was_posted_as_lines(envelope) && !may_be_line_protocol(envelope, text);
}

const char* point_tag_name_rule(std::string_view value) {
  return is_reserved_point_key(value) ? "is empty or reserved by InfluxDB; choose another name" : nullptr;
}

std::optional<ValueSource> parse_tag_source(std::string_view text) {
  using enum ColumnSource;
  constexpr std::array kOfRecord{site, subject, source, file, stream, clock};
  auto parsed = ValueSource::parse(text);
  if (parsed && !parsed->is_from_message() && std::ranges::count(kOfRecord, parsed->source) == 0) return std::nullopt;
  return parsed;
}

// Nothing if the text is a name, as "file" is.
std::optional<ValueSource> parse_measurement_source(std::string_view text) {
  auto parsed = parse_tag_source(text);
  if (parsed && parsed->source == ColumnSource::file) return std::nullopt;
  return parsed;
}

const char* point_tag_rule(std::string_view value) {
  return parse_tag_source(value) ? nullptr
                                 : R"(must be "field:PATH", "header:NAME", "site", "subject", "source", "file", )"
                                   R"("stream", "clock" or a template like "{2}")";
}

const char* point_measurement_rule(std::string_view value) {
  const bool is_name = !value.empty() && value.find_first_of(":{}") == std::string_view::npos;
  return is_name || parse_measurement_source(value) ? nullptr
                                                    : R"(must be a name, or a source like "{2}" or "field:type")";
}

const char* label_form_rule(std::string_view value) {
  return value == "tag" || value == "renamed" || value == "field" ? nullptr : R"(must be "tag", "renamed" or "field")";
}

bool has_number_named(const Reading& reading, const std::string& name) {
  const auto field = reading.payload.get().locate({name, {name}});
  const auto* found = std::get_if<JsonField>(&field);
  return found != nullptr && found->type == JsonType::number;
}

bool varies_within_subject(const ValueSource& source) {
  return source.source == ColumnSource::field || source.source == ColumnSource::header;
}

// Reads the values of a point's measurement, tags and time, and notes which of the payload's fields they have used.
class PointValues {
 public:
  explicit PointValues(const Reading& reading) : reading_(reading) {}

  // Empty if there is none. Valid until the next call.
  std::string_view get(const ValueSource& source, WordSpelling spelling = WordSpelling::topic) {
    const std::string_view text = source.text(reading_, buffer_, spelling).value_or("");
    if (source.source != ColumnSource::field) return text;
    const auto located = reading_.payload.get().locate(source.field);
    const auto* field = std::get_if<JsonField>(&located);
    if (field != nullptr && (!text.empty() || field->text == R"("")")) used_.push_back(field->text.data());
    return text;
  }
  std::string explain_missing(const ValueSource& source) const { return source.explain_missing(reading_); }
  std::span<const char* const> used_fields() const { return used_; }

 private:
  const Reading& reading_;
  std::string buffer_;
  std::vector<const char*> used_;
};

class JsonPoints final : public PointEncoder, public PointKeys {
 public:
  JsonPoints(ConfigTable& target, std::string site) : site_(std::move(site)) {
    ConfigTable::Pairs tags{{"site", "site"}, {"subject", "subject"}};
    const auto read = [&](ConfigTable& in) {
      in.text("measurement", measurement_name_, point_measurement_rule);
      if (in.has("tags")) tags.clear();
      in.pairs("tags", tags, point_tag_name_rule, point_tag_rule);
      in.pairs("labels", label_forms_, any_text_rule, label_form_rule);
      read_time(in);
    };
    if (target.has("point") && !target.inner("point", read))
      target.complain("point", R"(must be a table, like { measurement = "climate" })");
    measurement_ = parse_measurement_source(measurement_name_);
    for (const auto& [name, source] : tags) add_tag(name, source);
    // Two sites can have records with the same time and sequence.
    if (time_.empty() && std::ranges::none_of(tags_, &Tag::is_site)) {
      std::string name = "site";
      while (std::ranges::count(tag_names_, name) > 0) name += '_';
      add_tag(name, "site");
    }
    if ((measurement_ && varies_within_subject(*measurement_)) ||
        std::ranges::any_of(tags_, varies_within_subject, &Tag::source))
      times_.note_divided_subjects();
    std::ranges::sort(tags_, {}, &Tag::text);  // as InfluxDB stores them
    avoided_names_ = tag_names_;
    for (const auto& [name, form] : label_forms_) {
      if (form != "field") avoided_names_.push_back(form == "tag" ? name : name + '_');
    }
  }

  bool reads_time() const override { return !time_.empty(); }
  bool takes(const Envelope& envelope, ByteView payload) const override { return becomes_point(envelope, payload); }

  std::optional<Outcome> append(const Delivery& delivery, ByteView payload, Bytes& out) const override {
    constexpr std::size_t kUsualSeriesAndTime = 128;
    const std::optional<Bytes> parameters = query_as_json(delivery.record->envelope);
    const Reading reading(delivery, parameters ? ByteView(*parameters) : payload, site_);
    PointValues values(reading);
    std::string point;
    point.reserve(payload.size() + kUsualSeriesAndTime);
    append_measurement(values, point);
    if (measurement_ && point.empty())
      return rejected(Reason::field_missing, "the point has no measurement: " + values.explain_missing(*measurement_));
    append_tags(values, point);
    const AddedLabels labels = append_origin(reading, point);
    auto time = time_key_ ? read_time_of(*time_key_, *delivery.record, values, point)
                          : times_.of_record(*delivery.record, point);
    point.push_back(' ');
    const PointFieldRules rules{labels.names.empty() ? avoided_names_ : labels.names, values.used_fields()};
    if (auto rejection = append_point_fields(point, reading, rules)) return rejection;
    point += labels.fields;
    if (auto* failure = std::get_if<Outcome>(&time)) return std::move(*failure);
    std::array<char, 22> end{' '};
    char* const last = std::to_chars(end.data() + 1, end.data() + end.size() - 1, std::get<std::int64_t>(time)).ptr;
    *last = '\n';
    const ByteView bytes = as_bytes(point.append(end.data(), static_cast<std::size_t>(last + 1 - end.data())));
    out.insert(out.end(), bytes.data(), bytes.data() + bytes.size());
    return std::nullopt;
  }

  Values values_of(const Envelope& message, std::string_view site) const override {
    const bool has_own_time = message.reading.has_own_time || message.reading.lacks_time;
    if (has_own_time ? !times_.divides_subjects() && has_subject_tag() : !time_key_) return {};
    std::optional<Bytes> payload = query_as_json(message);
    if (!payload && !payload_encoding(message).empty()) payload = decoded_payload(message).value_or(Bytes());
    std::optional<Envelope> decoded;
    if (payload) decoded.emplace(message).payload = *std::move(payload);
    const Reading reading(decoded ? *decoded : message, site);
    if (!takes(message, reading.envelope.payload)) return {};
    PointValues values(reading);
    Values found;
    if (times_.divides_subjects()) {
      append_measurement(values, found.series);
      append_tags(values, found.series);
      append_origin(reading, found.series);
    }
    if (std::string text; time_key_ && append_time_text(values, text) == nullptr)
      found.time = time_key_->read_at_intake(message, text);
    if (!has_subject_tag()) found.rest_of_subject = rest_of_subject(values);
    return found;
  }

 private:
  struct Tag {
    std::string text;  // ",NAME="
    ValueSource source;

    bool is_site() const { return source.source == ColumnSource::site || source.source_text == "{site}"; }
    bool is_file() const {
      return source.source == ColumnSource::file || equal_ignoring_case(source.header, kPathHeader);
    }
  };

  void add_tag(const std::string& name, const std::string& source) {
    Tag& tag = tags_.emplace_back(Tag{",", ValueSource::parse(source).value_or(ValueSource())});
    append_point_name(tag.text, name, PointName::key);
    tag.text += '=';
    tag_names_.push_back(name);
  }

  bool has_subject_tag() const {
    return std::ranges::any_of(tags_, [](const Tag& tag) { return tag.source.source == ColumnSource::subject; });
  }

  std::string rest_of_subject(PointValues& values) const {
    std::string text;
    if (measurement_ && !varies_within_subject(*measurement_)) append_measurement(values, text);
    for (const Tag& tag : tags_) {
      if (!varies_within_subject(tag.source)) text.append(tag.text).append(values.get(tag.source));
    }
    return text;
  }

  void append_measurement(PointValues& values, std::string& point) const {
    append_point_name(point, measurement_ ? values.get(*measurement_, WordSpelling::subject) : measurement_name_,
                      PointName::measurement);
  }

  void append_tags(PointValues& values, std::string& point) const {
    for (const Tag& tag : tags_) {
      const std::string_view value = values.get(tag.source);
      if (!value.empty()) append_point_name(point.append(tag.text), value, PointName::key);
    }
  }

  // What the record's labels add to a point, besides its tags.
  struct AddedLabels {
    std::vector<std::string> names;  // which the payload's fields must avoid; empty if it has no labels
    std::string fields;              // each after a comma
  };

  AddedLabels append_origin(const Reading& reading, std::string& point) const {
    const Envelope& envelope = reading.envelope;
    std::vector<OriginLabel> labels = origin_labels(envelope);
    if (labels.empty()) return {};
    if (envelope.reading.names_file && std::ranges::any_of(tags_, &Tag::is_file)) labels.erase(labels.begin());
    AddedLabels added{tag_names_, ""};
    for (auto& [name, value] : labels) {
      const auto stated = std::ranges::find(label_forms_, name, &ConfigTable::Pairs::value_type::first);
      const std::string_view form = stated == label_forms_.end() ? std::string_view() : stated->second;
      // A number keeps its name, so a label gives way to it. The tag `file` has always had precedence.
      const bool may_yield = form.empty() && (!envelope.reading.names_file || name != "file");
      if (form == "renamed" || (may_yield && has_number_named(reading, name))) name += '_';
      const char* const suffix = form == "field" ? "_str" : "";
      while (is_reserved_point_key(name) || std::ranges::count(added.names, name + suffix) > 0) name += '_';
      name += suffix;
      if (form == "field") {
        append_point_name(added.fields.append(1, ','), name, PointName::field);
        append_point_string(added.fields.append("=\""), value);
        added.fields += '"';
      } else {
        append_point_name(point.append(1, ','), name, PointName::key);
        append_point_name(point.append(1, '='), value, PointName::key);
      }
      added.names.push_back(std::move(name));
    }
    added.names.insert(added.names.end(), avoided_names_.begin(), avoided_names_.end());
    return added;
  }

  void read_time(ConfigTable& in) {
    ConfigTable::Texts sources;
    in.texts("time", sources, time_source_rule, "is empty; add a source or remove the key");
    for (const std::string& source : sources) time_.push_back(ValueSource::parse(source).value_or(ValueSource()));
    TimeSyntax syntax = read_time_syntax(in);
    if (!time_.empty()) time_key_.emplace(std::move(syntax));
  }

  // Returns the first source that has no value, if there is one.
  const ValueSource* append_time_text(PointValues& values, std::string& text) const {
    for (const ValueSource& source : time_) {
      const std::string_view part = values.get(source);
      if (part.empty()) return &source;
      text.append(part).push_back(' ');
    }
    return nullptr;
  }

  std::variant<std::int64_t, Outcome> read_time_of(const PointTimeKey& key, const DueRecord& record,
                                                   PointValues& values, std::string_view series) const {
    std::string text;
    if (const ValueSource* missing = append_time_text(values, text))
      return rejected(Reason::field_missing, "the point has no time: " + values.explain_missing(*missing));
    return key.read(record, text, series, times_);
  }

  const std::string site_;
  std::string measurement_name_ = "{1}";  // as configured
  std::optional<ValueSource> measurement_;
  std::vector<Tag> tags_;
  std::vector<ValueSource> time_;  // their values are joined with spaces
  std::optional<PointTimeKey> time_key_;
  SeriesTimes times_;
  std::vector<std::string> tag_names_;
  ConfigTable::Pairs label_forms_;
  // By the fields of every point, because InfluxDB 3 allows a name as either a tag or a field of a table.
  std::vector<std::string> avoided_names_;
};

}  // namespace

std::shared_ptr<const PointEncoder> read_point_encoder(ConfigTable& target, const std::string& site) {
  return std::make_shared<JsonPoints>(target, site);
}

}  // namespace holdfast
