#include "forwarder/clients/mqtt/mqtt_topic.h"

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::string_view kSharePrefix = "$share/";

// "" has one empty part, and "a/" has two parts.
class TopicParts {
 public:
  explicit TopicParts(std::string_view text) : rest_(text) {}

  bool at_end() const { return at_end_; }
  std::string_view next() {
    const std::size_t end = rest_.find('/');
    const std::string_view part = rest_.substr(0, end);
    at_end_ = end == std::string_view::npos;
    rest_.remove_prefix(at_end_ ? rest_.size() : end + 1);
    return part;
  }

 private:
  std::string_view rest_;
  bool at_end_ = false;
};

const char* topic_text_fault(std::string_view text) {
  if (text.empty()) return "must not be empty";
  if (text.size() > kMqttMaxString) return "must not be longer than 65,535 bytes";
  return is_mqtt_text(text) ? nullptr : "must be UTF-8 without control characters";
}

bool has_wildcard(std::string_view text) {
  return text.find('+') != std::string_view::npos || text.find('#') != std::string_view::npos;
}

std::string_view without_share(std::string_view filter) {
  if (!is_shared_subscription(filter)) return filter;
  const std::size_t slash = filter.find('/', kSharePrefix.size());
  return slash == std::string_view::npos ? std::string_view() : filter.substr(slash + 1);
}

bool hides_system_topic(std::string_view filter, std::string_view other) {
  return other.starts_with('$') && has_wildcard(filter.substr(0, 1));
}

}  // namespace

bool is_mqtt_text(std::string_view text) {
  if (text.size() > kMqttMaxString) return false;
  while (!text.empty()) {
    if (text[0] >= 0x20 && text[0] < 0x7f) {
      text.remove_prefix(1);
      continue;
    }
    const std::size_t length = utf8_length(text);
    if (length < 2) return false;
    const char32_t code = code_point_of(text.substr(0, length));
    if (code <= 0x9f || (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xffffU) >= 0xfffe) return false;
    text.remove_prefix(length);
  }
  return true;
}

const char* mqtt_topic_fault(std::string_view topic) {
  return has_wildcard(topic) ? "must not contain + or #" : topic_text_fault(topic);
}

const char* mqtt_filter_rule(std::string_view filter) {
  if (const char* fault = topic_text_fault(filter)) return fault;
  if (is_shared_subscription(filter)) {
    const std::string_view group = TopicParts(filter.substr(kSharePrefix.size())).next();
    if (group.empty() || has_wildcard(group) || without_share(filter).empty())
      return "must be like \"$share/GROUP/sensors/#\"";
  }
  for (TopicParts levels(filter); !levels.at_end();) {
    const std::string_view level = levels.next();
    if (has_wildcard(level) && level != "+" && (level != "#" || !levels.at_end()))
      return "must be a topic filter like \"sensors/+/temperature\" or \"sensors/#\": + and # stand for whole levels, "
             "and # comes last";
  }
  return nullptr;
}

bool mqtt_filter_matches(std::string_view filter, std::string_view topic) {
  filter = without_share(filter);
  if (hides_system_topic(filter, topic)) return false;
  TopicParts given(topic);
  for (TopicParts wanted(filter); !wanted.at_end();) {
    const std::string_view level = wanted.next();
    if (level == "#") return true;
    if (given.at_end()) return false;
    if (const std::string_view found = given.next(); found == "#" || (level != "+" && level != found)) return false;
  }
  return given.at_end();
}

bool mqtt_filters_overlap(std::string_view a, std::string_view b) {
  a = without_share(a);
  b = without_share(b);
  if (hides_system_topic(a, b) || hides_system_topic(b, a)) return false;
  TopicParts left(a), right(b);
  while (!left.at_end() && !right.at_end()) {
    const std::string_view one = left.next(), other = right.next();
    if (one == "#" || other == "#") return true;
    if (one != "+" && other != "+" && one != other) return false;
  }
  TopicParts& longer = left.at_end() ? right : left;
  return longer.at_end() || longer.next() == "#";
}

bool mqtt_filter_covers(std::string_view wide, std::string_view narrow) {
  return mqtt_filter_matches(wide, without_share(narrow));
}

bool is_shared_subscription(std::string_view filter) {
  return filter.starts_with(kSharePrefix);
}

std::vector<std::string> patterns_of_filter(std::string_view filter) {
  std::string pattern;
  for (TopicParts levels(without_share(filter)); !levels.at_end();) {
    const std::string_view level = levels.next();
    if (level == "#") return pattern.empty() ? std::vector<std::string>{">"} : std::vector{pattern + ".>", pattern};
    if (!pattern.empty()) pattern += '.';
    if (level == "+") {
      pattern += '*';
    } else {
      append_topic_level(pattern, level);
    }
  }
  return {pattern};
}

}  // namespace holdfast
