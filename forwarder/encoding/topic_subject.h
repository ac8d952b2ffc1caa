// How an MQTT topic is written as a subject. Pure.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// With the value "1", it marks a message from MQTT whose subject has an escape, so that columns and tags can show the
// topic's words. A record of an earlier release lacks it, and so keeps its series. It is part of neither the key nor
// the content that is compared.
inline constexpr std::string_view kFromTopicHeader = "Holdfast-From-Topic";

// Each level becomes a token. An empty level becomes "/", and a dot becomes "//". Spaces, control characters, '*', '>',
// '%', bytes that are not UTF-8, and the first byte of a leading "$" or "_INBOX" become %XX. The result is a valid
// subject for any input.
std::string subject_of_topic(std::string_view topic);
// The exact inverse for every topic that is UTF-8. In a subject from elsewhere, a single slash and any escape that
// subject_of_topic() would not write stay as they are. Check the result with mqtt_topic_fault() before sending it.
std::string topic_of_subject(std::string_view subject);
// Appends the token of one level to the subject so far.
void append_topic_level(std::string& subject, std::string_view level);

}  // namespace holdfast
