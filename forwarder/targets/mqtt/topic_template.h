// The topic that a record is published on, like "{site}/{topic}". Pure.
//
// It has the variables of SubjectTemplate, and {topic}: the subject as a topic (mqtt_topic.h). {1} to {99} are levels
// of that topic, and {key} and {encoded_subject} are percent-encoded, so that each stays within one level or property.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/subject_template.h"

namespace holdfast {

class TopicTemplate {
 public:
  // "{topic}".
  TopicTemplate() : parts_{{Kind::topic}} {}
  // Nothing if it has an unknown variable or an open brace, or can give no valid topic.
  static std::optional<TopicTemplate> parse(std::string_view text);

  // Nothing if a variable has no value in this record, or the result is not a valid topic.
  std::optional<std::string> render(const Delivery& delivery, const std::string& site) const;
  // A filter for the topics of all records that differ from this one only in their key.
  std::optional<std::string> filter_for_any_key(const Delivery& delivery, const std::string& site) const;
  // A filter that covers the topics of all records of `site`, and possibly more.
  std::string filter_for_any_record(const std::string& site) const;

  bool has_key() const;
  // Whether the topic has the whole subject, without percent-encoding.
  bool has_subject() const;

 private:
  enum class Kind : std::uint8_t { text, topic, subject, key, site, stream, level, encoded_subject };
  struct Part {
    Kind kind = Kind::text;
    std::string text = {};
    std::optional<SubjectTemplate> variable = {};  // for a value that SubjectTemplate provides
  };

  static std::optional<Part> parse_variable(std::string_view braced);
  std::optional<std::string> fill(const Delivery& delivery, const std::string& site, std::string_view key) const;

  std::vector<Part> parts_;
};

}  // namespace holdfast
