// Compares what a NATS listener replies with what nats-server does, and tries the limits of subjects and headers.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "tests/integration/scene.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/nats_socket.h"

namespace holdfast {
namespace {

using MemberTexts = std::map<std::string, std::string>;  // by path

void collect_members(const Json& value, const std::string& path, MemberTexts& into) {
  for (const auto& [name, member] : value.fields()) collect_members(member, fmt::format("{}.{}", path, name), into);
  for (const Json& item : value.list()) collect_members(item, path + "[]", into);
  // Go writes an empty list as null.
  if (value.fields().empty() && value.list().empty()) into[path] = value.is_null() ? "[]" : json_text(value);
}

bool ends_with_any(std::string_view path, const std::set<std::string>& endings) {
  return std::ranges::any_of(endings, [path](const std::string& one) { return path.ends_with(one); });
}

// The values of the members that end as in `own` may differ, but not their presence or type.
void expect_same_members(const std::string& listener, const std::string& server, const std::set<std::string>& own) {
  SCOPED_TRACE(listener + "\n" + server);
  MemberTexts ours, theirs;
  collect_members(parse_json(listener).value_or(Json()), "", ours);
  collect_members(parse_json(server).value_or(Json()), "", theirs);
  ASSERT_GT(theirs.size(), 1U);
  // The listener announces 2.10, which has added these.
  const std::set<std::string> newer{".ts",     ".compression",     ".consumer_limits",
                                    ".leader", ".reserved_memory", ".reserved_storage"};
  for (const auto& [path, text] : ours) {
    EXPECT_TRUE(theirs.contains(path) || (!server_is_at_least(2, 10) && ends_with_any(path, newer))) << path;
  }
  for (const auto& [path, text] : theirs) {
    // Clients need none of these: one greeting serves all connections, and there is no auth callout.
    if (ends_with_any(path, {".client_id", ".client_ip", ".xkey"})) continue;
    if (ends_with_any(path, own)) {
      EXPECT_TRUE(ours.contains(path) && ours[path].starts_with('"') == text.starts_with('"')) << path;
    } else {
      EXPECT_EQ(ours[path], text) << path;
    }
  }
}

class ListenerReplies : public testing::Test {
 protected:
  void SetUp() override {
    if (server_is_at_least(2, 11)) GTEST_SKIP() << "the listener announces nats-server 2.10";
    JetStreamClient(hub_.url()).make_stream(kHubStream, {"t.>"});
    box_.start();
  }
  static NatsSocket logged_in(int port) {
    NatsSocket client(port);
    EXPECT_EQ(client.log_in(), "PONG");
    return client;
  }
  // A server sends pings of its own.
  static std::string exchange(int port, const std::string& bytes) {
    NatsSocket client = logged_in(port);
    std::string reply = client.exchange(bytes);
    while (reply == "PING") reply = client.read();
    return reply;
  }
  static std::string request(int port, const std::string& subject, const std::string& body, const std::string& head) {
    const std::string reply = exchange(port, nats_publish(subject, "_INBOX.r", body, head));
    return reply.substr(reply.find(' ') + 1);
  }
  void compare(const std::string& subject, const std::string& body, std::set<std::string> own = {},
               const std::string& headers = "") const {
    SCOPED_TRACE(subject);
    // The listener takes every subject, which a server allows only a stream that does not confirm.
    own.insert({".created", ".ts", ".leader", ".subjects[]"});
    expect_same_members(request(port_, subject, body, headers), request(server_.port(), subject, body, headers), own);
  }

  static constexpr const char* kConfig = R"({"name":"T","subjects":["t.>"],"discard":"new",)"
                                         R"("description":"A holdfast listener, which stores and forwards messages"})";
  NatsServer server_, hub_;
  const int port_ = free_port();
  Appliance box_{
      holdfast_binary(),
      {fmt::format("[[source]]\nname = 'in'\ntype = 'nats'\nlisten = '127.0.0.1:{}'\nstream = 'T'\n", port_) +
       nats_target("hub", hub_.url())}};
};

TEST_F(ListenerReplies, Greeting_IsThatOfAServer) {
  const auto greeting = [](int port) { return NatsSocket(port).greeting().substr(std::string_view("INFO ").size()); };
  expect_same_members(greeting(port_), greeting(server_.port()),
                      {".server_id", ".server_name", ".version", ".go", ".port"});
}

TEST_F(ListenerReplies, OfTheApi_AreThoseOfAServer) {
  compare("$JS.API.STREAM.CREATE.T", kConfig);
  compare("$JS.API.STREAM.UPDATE.T", kConfig);
  compare("$JS.API.INFO", "", {".api.total", ".reserved_storage"});
  for (const std::string call : {"STREAM.NAMES", "STREAM.LIST", "CONSUMER.NAMES.T", "CONSUMER.LIST.T"}) {
    for (const char* page : {"", R"({"offset":0})", R"({"offset":1})"}) compare("$JS.API." + call, page);
  }
  for (const std::string call : {"STREAM.INFO.T", "STREAM.INFO.U", "STREAM.DELETE.U", "CONSUMER.INFO.T.c",
                                 "CONSUMER.DELETE.T.c", "CONSUMER.INFO.U.c"})
    compare("$JS.API." + call, "");
  compare("$JS.API.STREAM.MSG.GET.T", R"({"seq":1})");
  compare("$JS.API.STREAM.UPDATE.U", R"({"name":"U"})");
  compare("$JS.API.STREAM.CREATE.U", R"({"name":"U","subjects":["t.a"]})", {".error.description"});
}

TEST_F(ListenerReplies, ToPublishes_AreThoseOfAServer) {
  compare("$JS.API.STREAM.CREATE.T", kConfig);
  // The listener's sequences are the spool's, and have gaps.
  for (int repeat = 0; repeat < 2; ++repeat) compare("t.a", "1", {".seq"}, "Nats-Msg-Id: 1\r\n");
  compare("t.a", "2", {".seq"}, "Nats-Expected-Stream: T\r\n");
  compare("t.a", "3", {}, "Nats-Expected-Stream: U\r\n");
  compare("t.a", "4", {}, "Long: " + std::string(70'000, 'x') + "\r\n");
}

TEST_F(ListenerReplies, ToProtocolErrors_AreThoseOfAServer) {
  for (const std::string& input :
       std::vector<std::string>{"PING\r\n", "HELLO\r\n", "PUB t.a 2000000\r\n", "SUB _INBOX..a 2\r\n",
                                nats_publish(std::string(9000, 'a'), "", ""), nats_publish("$SYS.a", "_INBOX.r", "")})
    EXPECT_EQ(exchange(port_, input), exchange(server_.port(), input)) << input.substr(0, 50);
}

TEST_F(ListenerReplies, MessagesAtTheLimits_ArriveOrAreQuarantined_AndHoldNothingBack) {
  const auto subject = [](std::size_t bytes) { return "t." + std::string(bytes - 2, 's'); };
  const auto header = [](std::size_t bytes) { return "Long: " + std::string(bytes, 'x') + "\r\n"; };
  std::string many;
  for (int number = 0; number < 5000; ++number) many += fmt::format("H{}: v\r\n", number);
  const std::vector<std::pair<std::string, std::string>> messages{{subject(3901), ""},     {subject(8000), ""},
                                                                  {"t.a", header(65'500)}, {subject(3900), ""},
                                                                  {"t.a", header(64'000)}, {"t.a", many}};
  for (const auto& [name, headers] : messages)
    EXPECT_TRUE(request(port_, name, "x", headers).starts_with(R"({"stream")"));
  EXPECT_TRUE(eventually([&] { return JetStreamClient(hub_.url()).stream(kHubStream).messages == 3; }));
  const std::vector<std::string> reasons{"oversize", "unencodable", "unencodable"};
  // A rejection is final once the target has accepted a later record.
  EXPECT_TRUE(eventually([&] {
    request(port_, "t.later", "x", "");
    return quarantine_reasons(box_) == reasons;
  })) << json_text(box_.status());
}

}  // namespace
}  // namespace holdfast
