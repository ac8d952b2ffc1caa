#include "forwarder/clients/mqtt/typed_pattern.h"

#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// In the subject of a topic, "//" stands for a dot and the token "/" for an empty level. It has no other slash.
bool has_slash_of_topic(const std::string& text) {
  const std::string dotted = '.' + text + '.';
  for (std::size_t at = dotted.find('/'); at != std::string::npos; at = dotted.find('/', at + 2)) {
    if (dotted[at + 1] != '/' && dotted.compare(at - 1, 3, "./.") != 0) return true;
  }
  return false;
}

}  // namespace

std::vector<std::string> patterns_of_typed(const std::string& text) {
  const auto has = [&](const char* signs) { return text.find_first_of(signs) != std::string::npos; };
  const bool is_filter = has("+#") || (has(".") ? has_slash_of_topic(text) && !has("*>") : has("/"));
  if (!is_filter) return valid_pattern(text) ? std::vector{text} : std::vector<std::string>();
  if (mqtt_filter_rule(text) != nullptr || has("*>")) return {};
  std::vector<std::string> patterns = patterns_of_filter(text);
  // Such as plant.flow.m3/h, which may be a topic or a subject from NATS.
  if (!has("+#") && text.find('.') < text.find('/') && valid_pattern(text)) patterns.push_back(text);
  return patterns;
}

}  // namespace holdfast
