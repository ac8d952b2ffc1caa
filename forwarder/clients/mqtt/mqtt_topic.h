// MQTT topics and topic filters, and how they map to subjects and patterns. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

// Each level becomes a token. An empty level becomes "/", and a dot becomes "//". Spaces, control characters, '*', '>',
// '%', bytes that are not UTF-8, and the first byte of a leading "$" or "_INBOX" become %XX. The result is a valid
// subject for any input.
std::string subject_of_topic(std::string_view topic);
// The exact inverse for every topic that is UTF-8. In a subject from elsewhere, a single slash and any escape that
// subject_of_topic() would not write stay as they are. Check the result with mqtt_topic_fault() before sending it.
std::string topic_of_subject(std::string_view subject);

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
