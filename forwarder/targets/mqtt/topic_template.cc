#include "forwarder/targets/mqtt/topic_template.h"

#include <algorithm>

#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/encoding/hex_escape.h"

namespace holdfast {
namespace {

// Replaces each level that contains '+' by that wildcard.
std::string with_whole_wildcards(std::string_view topic) {
  std::string filter;
  for (;;) {
    const std::size_t slash = topic.find('/');
    const std::string_view level = topic.substr(0, slash);
    filter.append(level.find('+') == std::string_view::npos ? level : "+");
    if (slash == std::string_view::npos) return filter;
    filter.push_back('/');
    topic.remove_prefix(slash + 1);
  }
}

}  // namespace

std::optional<TopicTemplate::Part> TopicTemplate::parse_variable(std::string_view braced) {
  if (braced == "{topic}") return Part{Kind::topic};
  if (braced == "{key}") return Part{Kind::key};
  if (braced == "{encoded_subject}") return Part{Kind::encoded_subject};
  Part part{Kind::level, {}, SubjectTemplate::parse(braced)};
  if (!part.variable) return std::nullopt;
  if (braced == "{subject}") part.kind = Kind::subject;
  if (braced == "{site}") part.kind = Kind::site;
  if (braced == "{stream}") part.kind = Kind::stream;
  return part;
}

std::optional<TopicTemplate> TopicTemplate::parse(std::string_view text) {
  TopicTemplate parsed;
  parsed.parts_.clear();
  std::string shape;
  while (!text.empty()) {
    const std::size_t brace = std::min(text.find_first_of("{}"), text.size());
    if (brace > 0) {
      parsed.parts_.push_back({Kind::text, std::string(text.substr(0, brace))});
      shape.append(text.substr(0, brace));
      text.remove_prefix(brace);
      continue;
    }
    const std::size_t close = text.find('}');
    if (close == std::string_view::npos) return std::nullopt;
    auto part = parse_variable(text.substr(0, close + 1));
    if (!part) return std::nullopt;
    parsed.parts_.push_back(*std::move(part));
    shape.push_back('x');
    text.remove_prefix(close + 1);
  }
  if (mqtt_topic_fault(shape) != nullptr) return std::nullopt;
  return parsed;
}

std::optional<std::string> TopicTemplate::fill(const Delivery& delivery, const std::string& site,
                                               std::string_view key) const {
  std::string topic;
  for (const Part& part : parts_) {
    if (part.variable) {
      const auto value = part.variable->render(delivery, site);
      if (!value) return std::nullopt;
      topic.append(part.kind == Kind::level ? topic_of_subject(*value) : *value);
    } else if (part.kind == Kind::topic) {
      topic.append(topic_of_subject(delivery.record->envelope.subject));
    } else if (part.kind == Kind::encoded_subject) {
      topic.append(escaped_component(delivery.record->envelope.subject));
    } else {
      topic.append(part.kind == Kind::key ? key : part.text);
    }
  }
  return topic;
}

std::optional<std::string> TopicTemplate::render(const Delivery& delivery, const std::string& site) const {
  auto topic = fill(delivery, site, has_key() ? escaped_component(delivery.wire_key) : std::string());
  if (!topic || mqtt_topic_fault(*topic) != nullptr) return std::nullopt;
  return topic;
}

std::optional<std::string> TopicTemplate::filter_for_any_key(const Delivery& delivery, const std::string& site) const {
  const auto topic = fill(delivery, site, "+");
  if (!topic || !render(delivery, site)) return std::nullopt;
  return with_whole_wildcards(*topic);
}

std::string TopicTemplate::filter_for_any_record(const std::string& site) const {
  std::string filter;
  for (const Part& part : parts_) {
    if (part.kind == Kind::text) {
      filter.append(part.text);
    } else if (part.kind == Kind::site) {
      filter.append(site);
    } else if (part.kind == Kind::key || part.kind == Kind::encoded_subject) {
      filter.push_back('+');
    } else {
      filter.resize(filter.rfind('/') + 1);  // the value can have any number of levels
      return with_whole_wildcards(filter) + '#';
    }
  }
  return with_whole_wildcards(filter);
}

bool TopicTemplate::has_key() const {
  return std::ranges::any_of(parts_, [](const Part& part) { return part.kind == Kind::key; });
}

bool TopicTemplate::has_subject() const {
  return std::ranges::any_of(parts_,
                             [](const Part& part) { return part.kind == Kind::topic || part.kind == Kind::subject; });
}

}  // namespace holdfast
