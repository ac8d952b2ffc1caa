#include "forwarder/encoding/json_string.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

std::string bytes_between(int first, int last) {
  std::string bytes;
  for (int byte = first; byte <= last; ++byte) bytes += static_cast<char>(byte);
  return bytes;
}

// Earlier releases stored these spellings.
TEST(JsonString, EscapedBytes_KeepTheirReleasedSpelling) {
  const std::string text = bytes_between(0, 0x1f) + R"(a"b\)";
  const std::string low = R"("\u0000\u0001\u0002\u0003\u0004\u0005\u0006\u0007)";
  const std::string middle = R"(\u0008\u0009\u000a\u000b\u000c\u000d)";
  const std::string high = R"(\u000e\u000f\u0010\u0011\u0012\u0013\u0014\u0015\u0016)"
                           R"(\u0017\u0018\u0019\u001a\u001b\u001c\u001d\u001e\u001f)";
  EXPECT_EQ(json_quoted(text, JsonEscapes::numeric), low + middle + high + "a\\u0022b\\u005c\"");
  EXPECT_EQ(json_quoted(text, JsonEscapes::numeric_controls), low + middle + high + R"(a\"b\\")");
  EXPECT_EQ(json_quoted(text, JsonEscapes::shortest), low + "\\b\\t\\n\\u000b\\f\\r" + high + R"(a\"b\\")");
}

TEST(JsonString, OtherBytes_AreAppendedUnchanged) {
  std::string text = bytes_between(0x20, 0xff);
  std::erase_if(text, [](char c) { return c == '"' || c == '\\'; });
  for (const JsonEscapes style : {JsonEscapes::numeric, JsonEscapes::numeric_controls, JsonEscapes::shortest}) {
    std::string out = "before";
    append_json_escaped(out, text, style);
    EXPECT_EQ(out, "before" + text);
    EXPECT_EQ(json_quoted({}, style), "\"\"");
  }
}

}  // namespace
}  // namespace holdfast
