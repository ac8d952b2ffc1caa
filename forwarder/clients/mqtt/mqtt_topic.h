// MQTT topics and topic filters, and how filters map to subject patterns. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/encoding/topic_subject.h"

namespace holdfast {

// Whether every broker takes this as a string: at most 65,535 bytes of UTF-8 without control characters or
// noncharacters. Mosquitto closes the connection for those.
bool is_mqtt_text(std::string_view text);
// Null if a PUBLISH may have this topic; otherwise the rest of a sentence, like "must not contain + or #". It is what
// Mosquitto accepts, apart from its limit of 200 levels.
const char* mqtt_topic_fault(std::string_view topic);
// The same for a filter. It is a TextRule.
const char* mqtt_filter_rule(std::string_view filter);

// These take valid filters. "$share/GROUP/FILTER" counts as FILTER, "a/#" also matches "a", and a leading wildcard does
// not match a topic that starts with '$'.
bool mqtt_filter_matches(std::string_view filter, std::string_view topic);
bool mqtt_filters_overlap(std::string_view a, std::string_view b);
// Whether each level of `wide` matches all that the same level of `narrow` does.
bool mqtt_filter_covers(std::string_view wide, std::string_view narrow);
bool is_shared_subscription(std::string_view filter);
// Subject patterns that cover the filter's topics: "a/+" gives "a.*", and "a/#" gives "a.>" and "a".
std::vector<std::string> patterns_of_filter(std::string_view filter);

}  // namespace holdfast
