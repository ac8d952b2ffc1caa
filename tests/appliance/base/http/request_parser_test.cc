#include "appliance/base/http/request_parser.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

TEST(RequestParser, KeepsHeadersInOrder_JoinsChunks_AndIgnoresTrailers) {
  const std::string text =
      "POST /a?b HTTP/1.1\r\nX-Tag: \t one \r\nEmpty:\r\nx-tag: two\r\n  folded\r\nTransfer-Encoding: chunked\r\n\r\n"
      "2\r\nab\r\n1;x=y\r\nc\r\n0\r\nIdempotency-Key: late\r\n\r\n";
  RequestParser parser;
  parser.eager(true);
  boost::beast::error_code error;
  ASSERT_EQ(parser.put(boost::asio::const_buffer(text.data(), text.size()), error), text.size());
  ASSERT_TRUE(!error && parser.is_done() && !parser.is_http_1_0());
  const ServerRequest& request = parser.request();
  EXPECT_EQ(request.method + ' ' + request.target, "POST /a?b");
  const std::vector<Header> expected{
      {"X-Tag", "one"}, {"Empty", ""}, {"x-tag", "two folded"}, {"Transfer-Encoding", "chunked"}};
  EXPECT_EQ(request.headers, expected);
  EXPECT_EQ(as_text(request.body), "abc");
}

}  // namespace
}  // namespace holdfast
