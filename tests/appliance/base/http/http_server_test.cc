#include "appliance/base/http/http_server.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <atomic>
#include <future>
#include <list>
#include <mutex>
#include <thread>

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
      if (request.path() == "/none") return respond({204, "text/plain", "not sent"});
      if (request.target.starts_with("/target") || request.target.starts_with("/?"))
        return respond({200, "text/plain", request.target});
      if (request.path() != "/held") return respond({200, "text/plain", std::string(as_text(request.body))});
      const std::lock_guard lock(mutex_);
      held_.push_back(std::move(respond));
    };
    const auto refused = [this](const ServerRefusal& refusal) {
      const std::lock_guard lock(mutex_);
      refusals_.push_back(fmt::format("{} {} {}{}", refusal.client.address, refusal.status, refusal.code,
                                      refusal.carried_data ? " data" : ""));
    };
    auto started = HttpServer::start(options_, {.handle = handle, .refused = refused});
    CHECK(started.ok());
    server_ = std::move(*started);
    return server_->port();
  }

  std::size_t held() {
    const std::lock_guard lock(mutex_);
    return held_.size();
  }

  // Waits for a refusal, and returns all since the last call.
  std::string take_refusals() {
    std::string all;
    EXPECT_TRUE(eventually([&] {
      const std::lock_guard lock(mutex_);
      for (const std::string& one : std::exchange(refusals_, {})) all.append(all.empty() ? "" : ", ").append(one);
      return !all.empty();
    }));
    return all;
  }

  void release() {
    const std::lock_guard lock(mutex_);
    for (const Respond& respond : std::exchange(held_, {})) respond({201});
  }

  ServerOptions options_{.listen = {"127.0.0.1", 0}, .max_body_bytes = 100'000, .timeout = 60s};
  std::mutex mutex_;
  std::vector<Respond> held_;
  std::vector<std::string> refusals_;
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
      {chunked + "80000000\r\nx", 413},
      {chunked + "1\r\nx\r\n186A0\r\n", 413},
      {chunked + "1\nx\n0\n\n", 400},
      {chunked + "8000\r\n" + std::string(0x8000, 'x') + "\r\n0\r\nA: " + std::string(70'000, 'a') + "\r\n\r\n", 431},
      {"POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", 501},
      {"POST / HTTP/1.1\r\nTransfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 501},
      {"POST / HTTP/1.1\nContent-Length: 1\nTransfer-Encoding: chunked\n\n0\r\n\r\n", 400},
      {"POST / HTTP/1.1\r\nContent-Length : 1\r\n\r\nx", 400},
      {"POST / HTTP/1.1\r\nA: b\rContent-Length: 1\r\n\r\nx", 400},
      {"POST /?a=1 HTTP/1.1\r\n\r\nOPEN", 411},
      {"GET /?t=21.5\r\n&h=40 HTTP/1.1\r\n\r\n", 400},
      {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 400},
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

TEST_F(HttpServerTest, EmptyLinesBetweenRequests_AreIgnored) {
  options_.timeout = 1s;
  HttpConnection client(start());
  for (const char* before : {"", "\r\n", "\n\r\n\r\n"})
    EXPECT_EQ(client.exchange(before + post_request("/", "21.5") + "\r\n").body, "21.5");
  EXPECT_TRUE(stays([&] { return !client.has_input(); }, 1400ms)) << "an empty line starts no request";
  EXPECT_EQ(client.exchange(post_request("/", "last")).body, "last");
}

TEST_F(HttpServerTest, LenientLineEnds_AreAccepted_AndTheBodyIsUnchanged) {
  HttpConnection client(start());
  for (const std::string head :
       {"POST / HTTP/1.1\nHost: a\nContent-Length: 4\n\n", "POST / HTTP/1.1\r\nContent-Length: 4\n\r\n",
        "POST / HTTP/1.1\r\r\nContent-Length: 4\r\r\n\r\r\n", "POST  /  HTTP/1.1 \nA: b\n c\nContent-Length:4\r\n\n"}) {
    const std::string request = head + "\na\n\n";
    EXPECT_EQ(client.exchange(request).body, "\na\n\n") << head;
    for (const char byte : request) client.send({&byte, 1});
    EXPECT_EQ(client.read().body, "\na\n\n") << head;
  }
}

TEST_F(HttpServerTest, TargetsOfSimpleClients_BecomeAPathAndQuery) {
  const int port = start();
  const std::vector<std::pair<std::string, std::string>> cases{
      {"/target/day 1?at=2026-01-01 10:00", "/target/day%201?at=2026-01-01%2010:00"},
      {"/target/k\xC3\xBChl?unit=\xB0", "/target/k\xC3\xBChl?unit=\xB0"},
      {"HTTP://device.example:8080/target?next=http://a/b", "/target?next=http://a/b"},
      {"https://device.example?a=/b", "/?a=/b"}};
  for (const auto& [sent, seen] : cases) {
    for (const char* version : {"1.0", "1.1", "1.2"})
      EXPECT_EQ(HttpConnection(port).exchange(fmt::format("GET {} HTTP/{}\r\n\r\n", sent, version)).body, seen);
  }
}

TEST_F(HttpServerTest, Status204_HasNoBodyAndNoLength) {
  HttpConnection client(start());
  EXPECT_EQ(client.exchange(post_request("/none", "x")).head, "HTTP/1.1 204 No Content\r\n\r\n");
  EXPECT_TRUE(client.exchange(post_request("/", "x")).head.starts_with("HTTP/1.1 200"));
}

TEST_F(HttpServerTest, Refusals_AreReportedWithTheirCause_ButSilentConnectionsAreNot) {
  const int port = start();
  HttpConnection(port).send("\r\n");
  const std::vector<std::pair<std::string, std::string>> cases{
      {"\x16\x03\x01", "400 tls_not_configured"},
      {"SSH-2.0-client\r\n", "400 malformed"},
      {"GET /?" + std::string(20'000, 'a'), "431 headers_too_large data"},
      {"PUT / HTTP/1.1\r\nContent-Length: 100001\r\n\r\n", "413 too_large data"},
      {"POST / HTTP/1.1\r\nContent-Length: 5\r\n\r\n21.5", "0 incomplete data"}};
  for (const auto& [request, refusal] : cases) {
    HttpConnection client(port);
    client.send(request);
    ::shutdown(client.descriptor(), SHUT_WR);
    EXPECT_EQ(take_refusals(), "127.0.0.1 " + refusal);
  }
}

TEST_F(HttpServerTest, LateBodyOfARequestWithoutALength_IsReported) {
  const int port = start();
  for (const char* version : {"1.0", "1.1"}) {
    HttpConnection client(port);
    EXPECT_EQ(client.exchange(fmt::format("POST /a?id=1 HTTP/{}\r\n\r\n", version)).status, 200);
    client.send("21.5\r\n");
    EXPECT_EQ(take_refusals(), "127.0.0.1 411 length_required data");
  }
}

TEST_F(HttpServerTest, SlowUploads_HoldOnlyTheMemoryForWhatHasArrived) {
  const std::string begun(20'000, 'x');
  for (const std::size_t limit : {std::size_t{1} << 20, std::size_t{128} << 20}) {
    options_.max_body_bytes = limit;
    const int port = start();
    std::list<HttpConnection> chunked, declared;
    for (int i = 0; i < 20; ++i) {
      chunked.emplace_back(port).send("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n4E20\r\n" + begun);
      declared.emplace_back(port).send(fmt::format("POST / HTTP/1.1\r\nContent-Length: {}\r\n\r\n{}", limit, begun));
    }
    EXPECT_EQ(HttpConnection(port).exchange(post_request("/", std::string(1'000'000, 'y'))).body.size(), 1'000'000U);
    for (HttpConnection& client : chunked) EXPECT_EQ(client.exchange("\r\n0\r\n\r\n").body, begun);
  }
}

TEST_F(HttpServerTest, PartlyReceivedBodiesThatExceedTheMemory_AllFinish) {
  options_.max_buffered_bytes = 250'000;
  const int port = start();
  std::list<HttpConnection> clients;
  const std::string half(45'000, 'x');
  for (int i = 0; i < 12; ++i) {
    clients.emplace_back(port).send(i % 2 == 0 ? "POST / HTTP/1.1\r\nContent-Length: 90000\r\n\r\n"
                                               : "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n15F90\r\n");
    clients.back().send(half);
  }
  std::vector<std::jthread> senders;
  senders.reserve(clients.size());
  for (HttpConnection& client : clients) {
    const char* end = senders.size() % 2 == 0 ? "" : "\r\n0\r\n\r\n";
    senders.emplace_back([&client, &half, end] { EXPECT_EQ(client.exchange(half + end).body.size(), 90'000U); });
  }
}

TEST_F(HttpServerTest, GrowingBodies_StayWithinTheMemoryLimit) {
  options_.max_buffered_bytes = 250'000;
  const int port = start();
  std::list<HttpConnection> clients;
  for (int i = 0; i < 3; ++i) {
    clients.emplace_back(port).send(post_request("/held", std::string(100'000, 'x')));
    // Limit: below the timeout, which also frees memory.
    ASSERT_TRUE(eventually([&] { return held() == std::min<std::size_t>(clients.size(), 2); }, 20s));
  }
  EXPECT_TRUE(stays([&] { return held() == 2; }, 100ms));
  release();
  // Limit: below the timeout, which also frees memory.
  EXPECT_TRUE(eventually([&] { return held() == 1; }, 20s));
  release();
  for (HttpConnection& client : clients) EXPECT_EQ(client.read().status, 201);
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
  // Limit: below the idle timeout, which also frees a connection.
  EXPECT_TRUE(eventually([&] { return HttpConnection(port).exchange(post_request("/", "x")).status == 200; }, 20s));
}

TEST_F(HttpServerTest, WithDisplacement_ANewConnectionEndsTheMostSilent_ButNoneThatAwaitsItsResponse) {
  options_.max_connections = 3;
  options_.displacement = Displacement();
  const int port = start();
  HttpConnection waiting(port);
  waiting.send(post_request("/held", "a"));
  ASSERT_TRUE(eventually([&] { return held() == 1; }));
  HttpConnection active(port), silent(port);
  EXPECT_EQ(silent.exchange(post_request("/", "b")).body, "b");
  EXPECT_EQ(active.exchange(post_request("/", "c")).body, "c");
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/", "d")).body, "d");
  EXPECT_EQ(silent.read().status, 0);
  EXPECT_EQ(active.exchange(post_request("/", "e")).body, "e");
  release();
  EXPECT_EQ(waiting.read().status, 201);
}

TEST_F(HttpServerTest, WithDisplacement_AStalledUploadGivesUpItsMemory_AndAHandledBodyHoldsNone) {
  options_.max_buffered_bytes = 120'000;
  options_.displacement = Displacement{1, 0s};
  options_.handler_drops_body = true;
  const auto memory = std::make_shared<BodyMemory>();
  const auto keep = [this](const ServerRequest&, Respond respond) {
    const std::lock_guard lock(mutex_);
    held_.push_back(std::move(respond));
  };
  server_ = *HttpServer::start(options_, {.handle = keep, .memory = memory});
  const std::string request = post_request("/", std::string(100'000, 'x'));
  HttpConnection stalled(server_->port()), prompt(server_->port());
  stalled.send(std::string_view(request).substr(0, 90'000));
  ASSERT_TRUE(eventually([&] { return memory->received == 100'000; }));
  prompt.send(request);
  EXPECT_EQ(stalled.read().status, 0);
  // Limit: below the timeout, which also frees memory.
  EXPECT_TRUE(eventually([&] { return held() == 1 && memory->received == 0; }, 20s));
  release();
  EXPECT_EQ(prompt.read().status, 201);
}

TEST_F(HttpServerTest, WithDisplacement_AClientThatDoesNotReadItsResponse_MakesWay) {
  options_.max_connections = 1;
  options_.max_body_bytes = 16U << 20;
  options_.displacement = Displacement();
  const int port = start();
  const HttpConnection deaf(port);
  deaf.send(post_request("/", std::string(options_.max_body_bytes, 'x')));
  ASSERT_TRUE(eventually([&] { return deaf.has_input(); }));
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/", "a")).body, "a");
}

TEST_F(HttpServerTest, WithDisplacement_SlowUploadsYieldToAHandlerThatIsShortOfMemory) {
  options_.displacement = Displacement{1, 0s, 100'000};
  const auto memory = std::make_shared<BodyMemory>();
  const auto answer = [](const ServerRequest&, const Respond& respond) { respond({201}); };
  server_ = *HttpServer::start(options_, {.handle = answer, .memory = memory});
  const std::string request = post_request("/", std::string(100'000, 'x'));
  HttpConnection older(server_->port()), newer(server_->port());
  older.send(std::string_view(request).substr(0, 90'000));
  ASSERT_TRUE(eventually([&] { return memory->received == 100'000; }));
  newer.send(std::string_view(request).substr(0, 90'000));
  ASSERT_TRUE(eventually([&] { return memory->received == 200'000; }));
  memory->is_short = true;
  EXPECT_EQ(older.read().status, 0);
  EXPECT_EQ(newer.exchange(std::string_view(request).substr(90'000)).status, 201);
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
  // Limit: a longer timeout must not be what cuts them off.
  EXPECT_TRUE(eventually([&] { return int{drip(slow_headers)} + int{drip(slow_body)} == 2; }, 60s, 50ms));
  EXPECT_EQ(slow_headers.read().status, 408);
  EXPECT_EQ(slow_body.read().status, 408);
  // Limit: below the fixture's timeout.
  EXPECT_TRUE(eventually([&] { return silent.has_input(); }, 20s));
  EXPECT_EQ(silent.read().status, 0);
  release();
  EXPECT_EQ(waiting.read().status, 201);
}

TEST_F(HttpServerTest, IdleConnection_IsClosedAfterItsTimeout) {
  options_.idle_timeout = 1s;
  HttpConnection client(start());
  ASSERT_EQ(client.exchange(post_request("/", "x")).status, 200);
  // Limit: below the fixture's timeout.
  ASSERT_TRUE(eventually([&] { return client.has_input(); }, 20s));
  EXPECT_EQ(client.read().status, 0);
}

TEST_F(HttpServerTest, RequestOnAnIdleConnection_HasItsOwnTimeout) {
  options_.timeout = 2s;
  options_.idle_timeout = 1h;
  HttpConnection client(start());
  ASSERT_EQ(client.exchange(post_request("/", "x")).status, 200);
  ASSERT_TRUE(stays([&] { return !client.has_input(); }, 600ms));
  client.send("POST / HTTP/1.1\r\nName: ");
  EXPECT_EQ(client.read().status, 408);
}

TEST_F(HttpServerTest, ServeUntil_HandlesOnTheCallingThread_AndTheServerContinuesWithoutIt) {
  std::atomic<std::thread::id> handled_on;
  const auto handle = [&](const ServerRequest&, const Respond& respond) {
    handled_on = std::this_thread::get_id();
    respond({200});
  };
  const auto server = HttpServer::start(options_, {handle});
  HttpConnection client((*server)->port());
  for (const bool resumes : {false, true, false}) {
    bool sent = false;
    const auto is_answered = [&] {
      sent = sent || client.send(post_request("/", "x"));
      return client.has_input();
    };
    (*server)->serve_until(is_answered, 1min);
    EXPECT_EQ(client.read().status, 200);
    EXPECT_EQ(handled_on.load(), std::this_thread::get_id());
    if (resumes) (*server)->resume();
    EXPECT_EQ(client.exchange(post_request("/", "x")).status, 200);
    EXPECT_NE(handled_on.load(), std::this_thread::get_id());
  }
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
