// The table `point` of an HTTP target, and the encoder that it configures.
#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "forwarder/clients/point_encoder.h"
#include "forwarder/clients/points/point_fields.h"
#include "forwarder/clients/points/point_source.h"
#include "forwarder/clients/points/point_text.h"
#include "forwarder/clients/points/point_time.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

const char* point_tag_name_rule(std::string_view value) {
  return is_reserved_point_key(value) ? "is empty or reserved by InfluxDB; choose another name" : nullptr;
}

const char* point_tag_rule(std::string_view value) {
  return PointSource::parse(value) ? nullptr
                                   : R"(must be "field:PATH", "header:NAME", "site", "subject", "source", "stream", )"
                                     R"("clock" or a template like "{2}")";
}

const char* point_measurement_rule(std::string_view value) {
  const bool is_name = !value.empty() && value.find_first_of(":{}") == std::string_view::npos;
  return is_name || PointSource::parse(value) ? nullptr : R"(must be a name, or a source like "{2}" or "field:type")";
}

const char* point_time_rule(std::string_view value) {
  const auto source = PointSource::parse(value);
  return source && source->is_from_message()
             ? nullptr
             : R"(must be "field:PATH", "header:NAME" or a template like "{2}"; remove it to use the record's time)";
}

class JsonPoints final : public PointEncoder {
 public:
  JsonPoints(ConfigTable& target, std::string site) : site_(std::move(site)) {
    std::string measurement = "{1}";
    ConfigTable::Pairs tags{{"site", "site"}, {"subject", "subject"}};
    const auto read = [&](ConfigTable& in) {
      in.text("measurement", measurement, point_measurement_rule);
      if (in.has("tags")) tags.clear();
      in.pairs("tags", tags, point_tag_name_rule, point_tag_rule);
      read_time(in);
    };
    if (target.has("point") && !target.inner("point", read))
      target.complain("point", R"(must be a table, like { measurement = "climate" })");
    measurement_ = PointSource::parse(measurement).value_or(PointSource::constant(measurement));
    for (const auto& [name, source] : tags) add_tag(name, source);
    // Two sites can have records with the same time and sequence.
    if (time_.empty() && std::ranges::none_of(tags_, [](const Tag& tag) { return tag.source.is_site(); })) {
      std::string name = "site";
      while (std::ranges::count(rules_.tags, name) > 0) name += '_';
      add_tag(name, "site");
    }
    std::ranges::sort(tags_, {}, &Tag::text);  // as InfluxDB stores them
    omit_field_of(measurement_);
  }

  bool takes(ByteView payload) const override {
    const std::string_view json = bare_json_text(as_text(payload));
    if (!has_shape_of_object_or_number(json)) return false;
    // A measurement can begin with a brace, and a comment on the last line can end with one.
    if (json.find('#') == std::string_view::npos) return true;
    return json[json.find_first_not_of(" \t\r", json.rfind('\n') + 1)] != '#';
  }

  std::optional<Outcome> append(const Delivery& delivery, ByteView payload, Bytes& out) const override {
    constexpr std::size_t kUsualSeriesAndTime = 128;
    std::string point, buffer;
    point.reserve(payload.size() + kUsualSeriesAndTime);
    append_point_name(point, measurement_.value(delivery, payload, site_, buffer), PointName::measurement);
    if (point.empty())
      return rejected(Reason::field_missing, "the point has no measurement: " + measurement_.explain_missing(payload));
    for (const Tag& tag : tags_) {
      const std::string_view value = tag.source.value(delivery, payload, site_, buffer);
      if (!value.empty()) append_point_name(point.append(tag.text), value, PointName::key);
    }
    point.push_back(' ');
    if (auto rejection = append_point_fields(point, payload, rules_)) return rejection;
    std::int64_t time = distinct_point_time(*delivery.record);
    if (reads_time()) {
      if (auto rejection = read_time_of(delivery, payload, time)) return rejection;
    }
    std::array<char, 22> end{' '};
    char* const last = std::to_chars(end.data() + 1, end.data() + end.size() - 1, time).ptr;
    *last = '\n';
    const ByteView bytes = as_bytes(point.append(end.data(), static_cast<std::size_t>(last + 1 - end.data())));
    out.insert(out.end(), bytes.data(), bytes.data() + bytes.size());
    return std::nullopt;
  }

  bool reads_time() const override { return !time_.empty(); }

 private:
  struct Tag {
    std::string text;  // ",NAME="
    PointSource source;
  };

  void omit_field_of(const PointSource& source) {
    if (auto name = source.field_name()) rules_.omitted.push_back(*std::move(name));
  }

  void add_tag(const std::string& name, const std::string& source) {
    Tag& tag = tags_.emplace_back(Tag{",", PointSource::parse(source).value_or(PointSource())});
    append_point_name(tag.text, name, PointName::key);
    tag.text += '=';
    rules_.tags.push_back(name);
    omit_field_of(tag.source);
  }

  void read_time(ConfigTable& in) {
    ConfigTable::Texts sources;
    in.texts("time", sources, point_time_rule, "is empty; add a source or remove the key");
    for (const std::string& source : sources)
      omit_field_of(time_.emplace_back(PointSource::parse(source).value_or(PointSource())));
    in.choice<std::optional<std::size_t>>("time_unit", syntax_.fraction_digits,
                                          {{"seconds", 0},
                                           {"s", 0},
                                           {"milliseconds", 3},
                                           {"ms", 3},
                                           {"microseconds", 6},
                                           {"us", 6},
                                           {"nanoseconds", 9},
                                           {"ns", 9}});
    if (std::string text; in.text("time_format", text, any_text_rule)) {
      auto format = TimeFormat::parse(text);
      if (!format.ok()) in.complain("time_format", format.error().text);
      if (format.ok()) syntax_.format = *std::move(format);
      if (in.has("time_unit")) in.complain("time_format", "conflicts with time_unit; keep one of them", "time_unit");
    }
    if (std::string name; in.text("time_zone", name, any_text_rule)) {
      const auto zone = LocalZone::load(name);
      if (zone.ok()) syntax_.zone = *zone;
      if (!zone.ok()) in.complain("time_zone", zone.error().text);
    }
    for (const char* key : {"time_unit", "time_format", "time_zone"}) {
      if (in.has(key) && !in.has("time")) in.complain(key, R"(requires time, like time = "field:ts")");
    }
  }

  std::optional<Outcome> read_time_of(const Delivery& delivery, ByteView payload, std::int64_t& time) const {
    std::string text, buffer;
    for (const PointSource& source : time_) {
      const std::string_view part = source.value(delivery, payload, site_, buffer);
      if (part.empty())
        return rejected(Reason::field_missing, "the point has no time: " + source.explain_missing(payload));
      text.append(part).push_back(' ');
    }
    const Result<std::int64_t> read = read_point_time(syntax_, text);
    if (!read.ok()) return rejected(Reason::rejected, "the value of point.time " + read.error().text);
    time = *read;
    return std::nullopt;
  }

  const std::string site_;
  PointSource measurement_;
  std::vector<Tag> tags_;
  std::vector<PointSource> time_;  // their values are joined with spaces
  PointTimeSyntax syntax_;
  PointFieldRules rules_;
};

}  // namespace

std::shared_ptr<const PointEncoder> read_point_encoder(ConfigTable& target, const std::string& site) {
  return std::make_shared<JsonPoints>(target, site);
}

}  // namespace holdfast
