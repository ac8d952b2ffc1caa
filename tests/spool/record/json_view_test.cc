// The view of a JSON text, and the lookups of a payload that differ from those of an identity.
#include "spool/record/json_view.h"

#include <gtest/gtest.h>

#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

std::string written_at(const PayloadView& view, const std::string& path) {
  const auto located = view.locate(*parse_field_path(path));
  const auto* field = std::get_if<JsonField>(&located);
  return std::string(field != nullptr ? field->text : reason_text(std::get<Reason>(located)));
}

std::string written_at(std::string_view payload, const std::string& path) {
  return written_at(PayloadView(as_bytes(payload)), path);
}

TEST(JsonView, Fields_HaveTheirNamesDepthsAndSpelling) {
  const JsonView json(R"( {"a\u0062" : [ 1.50 , "x\"" ,{}], "":null,"c":1e99999999999} )");
  ASSERT_FALSE(json.error().has_value());
  std::string listed, buffer;
  json.for_each([&](const JsonField& field) {
    listed += std::to_string(field.depth) + std::string(field.name.empty() ? "-" : field.decoded_name(buffer));
    listed.append("=").append(field.depth == 0 ? "" : field.text).append(";");
    return true;
  });
  EXPECT_EQ(listed, R"(0-=;1ab=[ 1.50 , "x\"" ,{}];2-=1.50;2-="x\"";2-={};1=null;1c=1e99999999999;)");
}

// The sizes reach the search, the index, and the text that is not listed.
TEST(JsonView, Lookups_AreTheSameAtEverySize) {
  for (const std::size_t size : {std::size_t{1}, std::size_t{400}, kMostListedFields + 1}) {
    std::string payload = R"({"twice":1,"first":{"x":[7,"8"]})";
    for (std::size_t i = 0; i < size; ++i) payload += ",\"k" + std::to_string(i) + "\":" + std::to_string(i);
    payload += R"(,"l\u0061st":{"x":[{"y":1e99999999999}, 2]},"twice":2})";
    const PayloadView view(as_bytes(payload));
    for (int round = 0; round < 2; ++round) {
      EXPECT_EQ(written_at(view, "first.x.1"), "\"8\"") << size;
      EXPECT_EQ(written_at(view, "k" + std::to_string(size - 1)), std::to_string(size - 1));
      EXPECT_EQ(written_at(view, "last.x[0]"), R"({"y":1e99999999999})") << size;
      EXPECT_EQ(written_at(view, "last.x.2"), "field_missing") << size;
      EXPECT_EQ(written_at(view, "x"), "field_missing") << size;
      EXPECT_EQ(written_at(view, "twice"), "field_repeated") << size;
    }
  }
}

TEST(JsonView, KeyWithDots_IsFoundWithoutABackslash_ExceptForAnIdentity) {
  EXPECT_EQ(written_at(R"x({"Max. power(W)":5})x", "Max. power(W)"), "5");
  EXPECT_EQ(written_at(R"({"pm2":1,"pm2.5":12})", "pm2.5"), "12");
  EXPECT_EQ(written_at(R"({"pm2.5":12,"pm2":{"5":1}})", "pm2.5"), "1");
  EXPECT_EQ(written_at(R"({"pm2.5":12,"pm2":{"5":1}})", "pm2\\.5"), "12");
  EXPECT_EQ(written_at(R"({"air.1":{"pm2.5":[3,4]}})", "air.1.pm2.5[1]"), "4");
  EXPECT_EQ(written_at(R"({"a.b":1,"a.b":2})", "a.b"), "field_repeated");
  auto identity = find_field(*parse_field_path("pm2.5"), as_bytes(R"({"pm2.5":12})"));
  EXPECT_EQ(identity, decltype(identity)(Reason::field_missing));
}

}  // namespace
}  // namespace holdfast
