#include "appliance/http/http_server.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <list>
#include <mutex>

#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// Echoes the body, except that requests for /held are answered by release().
class HttpServerTest : public ::testing::Test {
 protected:
  int start() {
    const auto handle = [this](ServerRequest request, Respond respond) {
      if (request.path() != "/held") return respond({200, "text/plain", std::string(as_text(request.body))});
      const std::lock_guard lock(mutex_);
      held_.push_back(std::move(respond));
    };
    auto started = HttpServer::start(options_, {handle});
    CHECK(started.ok());
    server_ = std::move(*started);
    return server_->port();
  }

  std::size_t held() {
    const std::lock_guard lock(mutex_);
    return held_.size();
  }

  void release() {
    const std::lock_guard lock(mutex_);
    for (const Respond& respond : std::exchange(held_, {})) respond({201});
  }

  ServerOptions options_{.listen = {"127.0.0.1", 0}, .max_body_bytes = 100'000, .timeout = 60s};
  std::mutex mutex_;
  std::vector<Respond> held_;
  std::unique_ptr<HttpServer> server_;
};

TEST_F(HttpServerTest, PipelinedChunkedAndEmptyRequests_AreAnsweredInOrder) {
  HttpConnection client(start());
  client.send(post_request("/", "one") +
              "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\ntw\r\n1\r\no\r\n0\r\n\r\n" +
              "POST / HTTP/1.1\r\n\r\n" + post_request("/", std::string(100'000, 'x')));
  for (const std::string& body : {std::string("one"), std::string("two"), std::string(), std::string(100'000, 'x')}) {
    const HttpReply reply = client.read();
    EXPECT_EQ(reply.status, 200);
    EXPECT_EQ(reply.body, body);
  }
}

TEST_F(HttpServerTest, Http10_ClosesUnlessAskedToKeepAlive) {
  HttpConnection client(start());
  EXPECT_NE(client.exchange("POST / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n").head.find("keep-alive"),
            std::string::npos);
  EXPECT_EQ(client.exchange("POST / HTTP/1.0\r\nContent-Length: 1\r\n\r\nx").body, "x");
  EXPECT_EQ(client.read().status, 0);
}

TEST_F(HttpServerTest, ExpectContinue_IsGrantedOnlyWithinTheLimit) {
  HttpConnection client(start());
  EXPECT_EQ(client.exchange("POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 50000\r\n\r\n").status, 100);
  EXPECT_EQ(client.exchange(std::string(50'000, 'x')).body.size(), 50'000U);
  EXPECT_EQ(client.exchange("POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 100001\r\n\r\n").status, 413);
}

TEST_F(HttpServerTest, RequestsBeyondALimitOrMalformed_AreRefusedWithTheirStatus) {
  const int port = start();
  const std::string chunked = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
  std::string many_headers, many_chunks;
  for (int i = 0; i < 2000; ++i) many_headers += "Name: value\r\n";
  for (int i = 0; i < 30; ++i) many_chunks += "1000\r\n" + std::string(4096, 'x') + "\r\n";
  const std::vector<std::pair<std::string, int>> cases{
      {post_request("/", std::string(4'000'000, 'x')), 413},
      {"POST / HTTP/1.1\r\nContent-Length: 999999999999999\r\n\r\n", 413},
      {chunked + many_chunks, 413},
      {post_request("/", "", many_headers), 431},
      {post_request("/" + std::string(20'000, 'a'), ""), 431},
      {chunked + "1;" + std::string(40'000, 'a'), 431},
      {chunked + "zz\r\n", 400},
      {"POST / HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400},
      {"POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx", 400},
      {"POST / HTTP/1.1\r\nTransfer-Encoding: gzip\r\n\r\nxx", 400},
      {"\x16\x03\x01 not HTTP\r\n\r\n", 400}};
  for (const auto& [request, status] : cases) {
    HttpConnection client(port);
    EXPECT_EQ(client.exchange(request).status, status) << request.substr(0, 70);
    EXPECT_EQ(client.read().status, 0) << request.substr(0, 70);
  }
}

TEST_F(HttpServerTest, ConnectionBeyondTheLimit_Gets429_UntilAnotherCloses) {
  options_.max_connections = 2;
  const int port = start();
  std::list<HttpConnection> clients;
  for (int i = 0; i < 2; ++i) ASSERT_EQ(clients.emplace_back(port).exchange(post_request("/", "x")).status, 200);
  const HttpReply refused = HttpConnection(port).exchange(post_request("/", "x"));
  EXPECT_EQ(refused.status, 429);
  EXPECT_NE(refused.head.find("Retry-After: "), std::string::npos);
  clients.pop_back();
  EXPECT_TRUE(eventually([&] { return HttpConnection(port).exchange(post_request("/", "x")).status == 200; }));
}

TEST_F(HttpServerTest, SlowClients_AreCutOff_ButASlowHandlerIsNot) {
  options_.timeout = 1s;
  const int port = start();
  HttpConnection waiting(port);
  waiting.send(post_request("/held", "x"));
  HttpConnection silent(port), slow_headers(port), slow_body(port);
  slow_headers.send("POST / HTTP/1.1\r\nName: ");
  slow_body.send("POST / HTTP/1.1\r\nContent-Length: 9000\r\n\r\n");
  // Both keep sending, at 20 bytes a second.
  const auto drip = [](const HttpConnection& client) { return client.has_input() || !client.send("x"); };
  EXPECT_TRUE(eventually([&] { return int{drip(slow_headers)} + int{drip(slow_body)} == 2; }, 60s, 50ms));
  EXPECT_EQ(slow_headers.read().status, 408);
  EXPECT_EQ(slow_body.read().status, 408);
  EXPECT_TRUE(eventually([&] { return silent.has_input(); }));
  EXPECT_EQ(silent.read().status, 0);
  release();
  EXPECT_EQ(waiting.read().status, 201);
}

TEST_F(HttpServerTest, LargeBodies_WaitForMemory_WhileSmallOnesPass) {
  options_.max_buffered_bytes = 50'000;
  const int port = start();
  HttpConnection first(port), second(port);
  first.send(post_request("/held", std::string(60'000, 'x')));
  ASSERT_TRUE(eventually([&] { return held() == 1; }));
  second.send(post_request("/", std::string(20'000, 'x')));
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/", "small")).body, "small");
  EXPECT_TRUE(stays([&] { return !second.has_input(); }, 100ms));
  release();
  EXPECT_EQ(first.read().status, 201);
  EXPECT_EQ(second.read().body.size(), 20'000U);
}

TEST_F(HttpServerTest, Stopping_SendsGivenResponses_AndFreesThePort) {
  const int port = start();
  HttpConnection idle(port), answered(port), abandoned(port);
  answered.send(post_request("/held", ""));
  ASSERT_TRUE(eventually([&] { return held() == 1; }));
  release();
  abandoned.send(post_request("/held", ""));
  ASSERT_TRUE(eventually([&] { return held() == 1; }));
  const ListenAddress address{"127.0.0.1", server_->port()};
  EXPECT_NE(can_listen(address).error().text.find("stop the program that uses the port"), std::string::npos);
  server_.reset();
  release();
  EXPECT_EQ(answered.read().status, 201);
  EXPECT_EQ(abandoned.read().status, 0);
  EXPECT_EQ(idle.read().status, 0);
  EXPECT_TRUE(can_listen(address).ok());
}

TEST(ListenAddress, EveryUnambiguousSpelling_IsAccepted) {
  const auto parsed = [](std::string_view text) { return parse_listen_address(text).value_or(ListenAddress()); };
  for (const char* text : {"127.0.0.1:8080", "8080", "LocalHost:8080", " 127.0.0.1:8080 "})
    EXPECT_EQ(parsed(text).text(), "127.0.0.1:8080") << text;
  EXPECT_EQ(parsed("[0:0::1]:80").text(), "[::1]:80");
  EXPECT_TRUE(parsed("[::1]:80").is_loopback());
  EXPECT_FALSE(parsed(":80").is_loopback());
  EXPECT_TRUE(parsed(":80").overlaps(parsed("80")));
  EXPECT_FALSE(parsed("[::1]:80").overlaps(parsed("80")));
  for (const char* text : {"", "127.0.0.1", "::1:80", "host:80", "127.0.0.1:0", "127.0.0.1:65536", "127.1:80"})
    EXPECT_FALSE(parse_listen_address(text)) << text;
}

}  // namespace
}  // namespace holdfast
