#include "forwarder/clients/mqtt/typed_pattern.h"

#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/record/subject.h"

namespace holdfast {

// A subject has a slash only beside a dot, where it stands for an MQTT topic's empty level or dot.
std::vector<std::string> patterns_of_typed(const std::string& text) {
  const bool is_filter = text.find_first_of("+#") != std::string::npos ||
                         (text.find('/') != std::string::npos && text.find('.') == std::string::npos);
  const bool is_valid = is_filter ? mqtt_filter_rule(text) == nullptr && text.find_first_of("*>") == std::string::npos
                                  : valid_pattern(text);
  if (!is_valid) return {};
  return is_filter ? patterns_of_filter(text) : std::vector{text};
}

}  // namespace holdfast
