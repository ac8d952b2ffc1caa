// The grammar of value sources, and their text for a message and for a record.
#include "forwarder/reading/value_source.h"

#include <gtest/gtest.h>

#include "forwarder/encoding/topic_subject.h"
#include "tests/forwarder/delivered.h"

namespace holdfast {
namespace {

std::string source_text_in(const Reading& reading, const char* source, WordSpelling spelling = WordSpelling::topic) {
  std::string buffer;
  return std::string(ValueSource::parse(source).value().text(reading, buffer, spelling).value_or("none"));
}

TEST(ValueSources, MessageWithoutARecord_HasItsOwnValues) {
  Envelope message;
  message.source = "in";
  message.subject = "barn.7";
  message.headers = {{"Unit", "bar"}};
  const std::string payload = R"({"air":{"pm2.5":1.50},"temp":nan,"on":true})";
  message.payload.assign(payload.begin(), payload.end());
  const Reading reading(message, "farm");
  const char* const cases[][2] = {
      {"field:air.pm2.5", "1.5"}, {"Field:on", "true"},     {"field:temp", "none"}, {"field:air", "none"},
      {"header:unit", "bar"},     {"{site}/{2}", "farm/7"}, {"{3}", "none"},        {"source", "in"},
      {"subject", "barn.7"},      {"stream", "none"},       {"key", "none"},        {"file", "none"}};
  for (const auto& [source, expected] : cases) EXPECT_EQ(source_text_in(reading, source), expected) << source;
  EXPECT_EQ(ValueSource::parse("field:temp").value().explain_missing(reading), "`temp` is null");
}

TEST(ValueSources, WordOfATopic_HasItsSpelling_UnlessTheRecordIsUnmarked) {
  DueRecord record = made_record(1, "", subject_of_topic("home/Living Room/Tank 1.2"));
  const Delivery delivery{&record, "k"};
  const std::string site = "farm";
  const Reading reading(delivery, record.envelope.payload, site);
  EXPECT_EQ(source_text_in(reading, "{2}"), "Living%20Room");
  record.envelope.headers.push_back({std::string(kFromTopicHeader), "1"});
  EXPECT_EQ(source_text_in(reading, "{2}: {3} {key}"), "Living Room: Tank 1.2 k");
  EXPECT_EQ(source_text_in(reading, "{3}", WordSpelling::subject), "Tank%201//2");
  EXPECT_EQ(source_text_in(reading, "{subject}"), record.envelope.subject);
}

TEST(ValueSources, WrongText_IsRefused) {
  for (const char* text : {"", "filed:a", "field:", "field:$.a", "item:a..b", "header:", "header:a\nb", "{0}", "{2"}) {
    EXPECT_NE(ValueSource::rule(text), nullptr) << text;
    EXPECT_FALSE(ValueSource::parse(text).has_value()) << text;
  }
}

}  // namespace
}  // namespace holdfast
