// A path is read as it was meant, or refused with what is wrong.
#include "spool/record/field_path.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace holdfast {
namespace {

using std::string_literals::operator""s;

TEST(FieldPath, IsKeysWithDotsBetweenThem) {
  const std::pair<const char*, std::vector<std::string>> paths[] = {
      {"id", {"id"}},
      {"order.id", {"order", "id"}},
      {R"(order\.id)", {"order.id"}},
      {R"(a\\.b)", {"a\\", "b"}},
      {R"(a\\\.b)", {"a\\.b"}},
      {R"(\..\\)", {".", "\\"}},
      {"a b.c:%", {"a b", "c:%"}},
      {" .x", {" ", "x"}},
      {"_id.$oid", {"_id", "$oid"}},
      {"$oid", {"$oid"}},
      {"gr\xc3\xb6\xc3\x9f"
       "e",
       {"gr\xc3\xb6\xc3\x9f"
        "e"}},
  };
  for (const auto& [text, keys] : paths) {
    const auto path = parse_field_path(text);
    ASSERT_TRUE(path.ok()) << text << ": " << path.error().text;
    EXPECT_EQ(path->keys, keys) << text;
    EXPECT_EQ(path->text, text);
  }
}

TEST(FieldPath, ThatCannotBeMeant_IsRefusedWithWhatIsWrong) {
  const std::pair<std::string, std::string> paths[] = {
      {"", "is blank; must name a field, like \"order.id\""},
      {"   ", "is blank; must name a field, like \"order.id\""},
      {"a\tb", "contains a control character"},
      {"a\nb", "contains a control character"},
      {"a\0b"s, "contains a control character"},
      {"a\x7f", "contains a control character"},
      {"a\xc2\x85", "contains a control character"},
      {"\xff", "is not UTF-8"},
      {"\xed\xa0\x80", "is not UTF-8"},
      {".", "has an empty key; dots separate keys, so write \\. for a dot in a key"},
      {".a", "has an empty key; dots separate keys, so write \\. for a dot in a key"},
      {"a.", "has an empty key; dots separate keys, so write \\. for a dot in a key"},
      {"a..b", "has an empty key; dots separate keys, so write \\. for a dot in a key"},
      {"a\\", "has an invalid escape; write \\. for a dot in a key and \\\\ for a backslash"},
      {"a\\b", "has an invalid escape; write \\. for a dot in a key and \\\\ for a backslash"},
      {"a\\u0041", "has an invalid escape; write \\. for a dot in a key and \\\\ for a backslash"},
      {"$.order.id", "must not use JSONPath syntax; write the keys separated by dots, like \"order.id\""},
      {"$.id", "must not use JSONPath syntax; write the keys separated by dots, like \"id\""},
      {"$", "must not use JSONPath syntax; write the keys separated by dots, like \"order.id\""},
      {"$['id']", "must not use JSONPath syntax; write the keys separated by dots, like \"order.id\""},
      {"$.a\nb", "contains a control character"},
      {std::string(257, 'a'), "has more than 256 bytes"},
      {"a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a", "has more than 16 keys"},
  };
  for (const auto& [text, wrong] : paths) {
    const auto path = parse_field_path(text);
    ASSERT_FALSE(path.ok()) << text;
    EXPECT_EQ(path.error().kind, ErrorKind::invalid);
    EXPECT_EQ(path.error().text, wrong) << text;
  }
}

TEST(FieldPath, AtItsBounds_IsRead) {
  EXPECT_TRUE(parse_field_path(std::string(kMaxFieldPath, 'a')).ok());
  EXPECT_EQ(parse_field_path("a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a")->keys.size(), kMaxFieldKeys);
}

}  // namespace
}  // namespace holdfast
