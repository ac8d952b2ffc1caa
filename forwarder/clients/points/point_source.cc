#include "forwarder/clients/points/point_source.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "forwarder/settings/suggest.h"
#include "spool/base/ascii.h"
#include "spool/record/payload_field.h"

namespace holdfast {

std::optional<PointSource> PointSource::parse(std::string_view text) {
  constexpr std::array<std::string_view, 5> kWords{"site", "subject", "source", "stream", "clock"};
  constexpr std::array kTypes{Type::site, Type::subject, Type::source, Type::stream, Type::clock};
  const auto takes_prefix = [&text](std::string_view prefix) {
    if (!equal_ignoring_case(text.substr(0, prefix.size()), prefix)) return false;
    text.remove_prefix(prefix.size());
    return true;
  };
  PointSource source;
  if (takes_prefix("field:")) {
    auto path = parse_field_path(text);
    if (!path.ok()) return std::nullopt;
    source.type_ = Type::field;
    source.path_ = *std::move(path);
  } else if (takes_prefix("header:")) {
    if (text.empty()) return std::nullopt;
    source.type_ = Type::header;
  } else if (const auto word = match_word(text, kWords)) {
    source.type_ = kTypes.at(*word);
  } else {
    auto parsed = text.find('{') == std::string_view::npos ? std::nullopt : SubjectTemplate::parse(text);
    if (!parsed) return std::nullopt;
    source.type_ = Type::from_template;
    source.template_ = *std::move(parsed);
  }
  source.text_ = text;
  return source;
}

PointSource PointSource::constant(std::string_view text) {
  PointSource source;
  source.text_ = text;
  return source;
}

std::string_view PointSource::value(const Delivery& delivery, ByteView payload, const std::string& site,
                                    std::string& buffer) const {
  const Envelope& envelope = delivery.record->envelope;
  switch (type_) {
    case Type::field: {
      auto found = find_field(path_, payload);
      auto* const field = std::get_if<FieldValue>(&found);
      return buffer = field == nullptr ? std::string() : std::move(field->text);
    }
    case Type::header:
      return find_header(envelope, text_).value_or("");
    case Type::from_template:
      return buffer = template_.render(delivery, site).value_or("");
    case Type::site:
      return delivery.record->site(site);
    case Type::subject:
      return envelope.subject;
    case Type::source:
      return envelope.source;
    case Type::stream:
      return envelope.origin.stream;
    case Type::clock:
      return delivery.record->first_accepted().clock_trusted ? "trusted" : "untrusted";
    case Type::constant:
      break;
  }
  return text_;
}

std::string PointSource::explain_missing(ByteView payload) const {
  if (type_ == Type::field) return explain_missing_field(path_, payload);
  return fmt::format("the record has no {} `{}`", type_ == Type::header ? "header" : "value for", text_);
}

std::optional<std::string> PointSource::field_name() const {
  if (type_ != Type::field) return std::nullopt;
  std::vector<std::string> keys = path_.keys;
  for (std::string& key : keys) {
    // "a[0]" is "a.0", but "Temp[C]" is a name.
    const std::size_t open = key.find('[');
    if (open == std::string::npos || key.find_first_not_of("[]0123456789", open) != std::string::npos) continue;
    std::erase(key, ']');
    std::ranges::replace(key, '[', '_');
  }
  return fmt::to_string(fmt::join(keys, "_"));
}

}  // namespace holdfast
