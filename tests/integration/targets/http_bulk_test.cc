// A relay in front of a search server's bulk API: a mock, or OpenSearch in tests/interop/run.sh.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>

#include "tests/integration/shell.h"
#include "tests/integration/targets/search_server.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

class BulkRelay : public testing::Test {
 protected:
  using Numbers = std::multiset<std::uint64_t>;

  static void SetUpTestSuite() { server_.emplace(); }
  static void TearDownTestSuite() { server_.reset(); }
  BulkRelay() {
    server_->create_index(first_);
    server_->create_index(second_);
    shell_.init(fmt::format("box --relay --listen 127.0.0.1:{} --to {}", port_, link_.url("")));
  }

  static std::string new_index() {
    static int count = 0;
    return fmt::format("readings-{}", ++count);
  }
  static std::string item(const std::string& index, std::uint64_t number) {
    return fmt::format("{{\"index\":{{\"_index\":\"{}\"}}}}\n{{\"n\":{}}}\n", index, number);
  }
  std::string creation(const char* id, std::uint64_t number) const {
    return fmt::format("{{\"create\":{{\"_index\":\"{}\",\"_id\":\"{}\"}}}}\n{{\"n\":{}}}\n", first_, id, number);
  }
  static Numbers up_to(std::uint64_t last) {
    Numbers numbers;
    while (last > 0) numbers.insert(last--);
    return numbers;
  }
  void edit(const std::string& script) const { shell_.ok(fmt::format("sed -i '{}' box/holdfast.toml", script)); }
  void submit(const std::string& body) const {
    EXPECT_EQ(HttpConnection(port_).exchange(post_request("/_bulk", body)).status, 200);
  }
  std::string output_of(const std::string& command) const { return shell_.run("holdfast " + command + " -c box").out; }
  bool shows(const char* text) const { return output_of("status --json").find(text) != std::string::npos; }
  std::uint64_t count_of(const char* what) const {
    return parse_json(output_of("status --json")).value_or(Json())["accounting"][what].count();
  }
  bool reaches(const char* what, std::uint64_t count) const {
    return eventually([&] { return count_of(what) == count; }, kLimit, kPause);
  }
  void drain_backlog_through_a_block(std::uint64_t requests) {
    link_.stop();
    ASSERT_NO_FATAL_FAILURE(shell_.start());
    for (std::uint64_t number = 1; number <= requests; ++number) submit(item(first_, number) + item(second_, number));
    server_->set_blocked(second_, true);
    link_.start();
    shell_.ok("holdfast target kick api -c box");
    ASSERT_TRUE(eventually([&] { return shows("throttled"); }, kLimit, kPause));
    const int at_pause = link_.requests();
    ASSERT_TRUE(eventually([&] { return link_.requests() >= at_pause + 2; }, kLimit, kPause));
    EXPECT_LT(link_.requests(), 50);
    server_->set_blocked(second_, false);
    shell_.ok("holdfast target kick api -c box");
    ASSERT_TRUE(reaches("delivered", requests)) << output_of("status");
    EXPECT_EQ(server_->numbers(first_), up_to(requests));
    EXPECT_EQ(server_->numbers(second_), up_to(requests));
  }
  void store_large_request_once() {
    ASSERT_NO_FATAL_FAILURE(shell_.start());
    std::string body;
    for (std::uint64_t number = 1; number <= 6000; ++number) body += item(first_, number);
    submit(body);
    ASSERT_TRUE(reaches("delivered", 1)) << output_of("status");
    EXPECT_GT(largest_response_, std::size_t{1} << 20);
    EXPECT_TRUE(server_->numbers(first_) == up_to(6000));
  }

  static inline std::optional<SearchServer> server_;
  const std::string first_ = new_index(), second_ = new_index();
  std::atomic<bool> loses_response_ = false;
  std::atomic<std::size_t> largest_response_ = 0;
  HttpStub link_{[this](const StubRequest& request) {
    StubAnswer answer = server_->bulk(request.body);
    largest_response_ = std::max(largest_response_.load(), answer.body.size());
    if (loses_response_.exchange(false)) answer.manner = Manner::close_unanswered;
    return answer;
  }};
  const int port_ = free_port();
  Shell shell_;
};

TEST_F(BulkRelay, BusyIndex_PausesTheBacklog_AndEachDocumentIsStoredOnce) {
  drain_backlog_through_a_block(300);
}

TEST_F(BulkRelay, BusyIndex_WithKeepOrder_StoresEachDocumentOnce) {
  edit("s/^#keep_order/keep_order/");
  drain_backlog_through_a_block(60);
}

TEST_F(BulkRelay, BadDocument_IsKeptAndReported_AndTheOthersFlow) {
  ASSERT_NO_FATAL_FAILURE(shell_.start());
  submit(item(first_, 1) + replaced(item(first_, 0), {{":0}", R"(:"many"})"}}));
  submit(item(first_, 2));
  ASSERT_TRUE(reaches("quarantined", 1) && reaches("delivered", 1));
  EXPECT_CONTAINS(output_of("quarantine list"), "number 2 of 2");
  EXPECT_EQ(server_->numbers(first_), up_to(2));
}

TEST_F(BulkRelay, LargeResponse_WithoutResponseBytes_RepeatsNothing) {
  edit("/^response_bytes/d");
  store_large_request_once();
}

TEST_F(BulkRelay, ResponseAboveResponseBytes_RepeatsNothing) {
  edit(R"(s/^response_bytes.*/response_bytes = "1KiB"/)");
  store_large_request_once();
}

TEST_F(BulkRelay, IdOfAnotherSite_RaisesDuplicateUnexpected) {
  server_->bulk(creation("taken", 1));
  ASSERT_NO_FATAL_FAILURE(shell_.start());
  submit(creation("free", 2) + creation("taken", 3));
  EXPECT_TRUE(eventually([&] { return shows("\"duplicate_unexpected\""); }, kLimit, kPause)) << output_of("status");
  EXPECT_EQ(server_->numbers(first_), up_to(2));
}

// holdfast repeats the first request. The second uses a kept connection, so libcurl repeats it.
TEST_F(BulkRelay, ConflictAfterALostResponse_RaisesNothing) {
  ASSERT_NO_FATAL_FAILURE(shell_.start());
  for (const std::uint64_t number : {1, 2}) {
    loses_response_ = true;
    submit(creation(number == 1 ? "one" : "two", number));
    ASSERT_TRUE(reaches("delivered", number)) << output_of("status");
  }
  EXPECT_EQ(link_.requests(), 4);
  const Json target = parse_json(output_of("status --json")).value_or(Json())["targets"].list().at(0);
  EXPECT_EQ(target["duplicates"].count(), 2U) << json_text(target);
  EXPECT_FALSE(shows("\"duplicate_unexpected\""));
  EXPECT_EQ(server_->numbers(first_), up_to(2));
}

}  // namespace
}  // namespace holdfast
