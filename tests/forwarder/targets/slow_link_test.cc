// A link that needs longer for what it is given than a deadline lasts: it takes its time, nothing fails for want of it,
// and nothing is sent twice.
#include <gtest/gtest.h>

#include "forwarder/clients/http/link_room.h"
#include "forwarder/targets/nats/nats_target.h"
#include "tests/forwarder/targets/http/worlds_http.h"
#include "tests/forwarder/targets/sql/sql_scene.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kPerSecond = 200'000;

std::vector<DueRecord> large(std::uint64_t count, std::size_t bytes) {
  std::vector<DueRecord> made;
  for (std::uint64_t n = 1; n <= count; ++n) made.push_back(made_record(n, std::string(bytes, 'x'), "s.a"));
  return made;
}

// All 32 together would need 5 s, each alone a sixth of one.
TEST(SlowLink, RequestsSideBySide_DoNotTimeEachOtherOut) {
  HttpStub stub;
  TcpRelay link(stub.port());
  link.slow_down(kPerSecond);
  HttpTargetOptions options = http_options("http://127.0.0.1:" + std::to_string(link.port()) + "/in");
  options.client.window = 32;
  options.client.deadline = 3s;
  options.client.slowest_link = 1u << 30;
  HttpTarget target(options);
  const Delivered all = deliver(target, large(32, 32u << 10));
  EXPECT_TRUE(all.result.ok());
  EXPECT_EQ(all.count(OutcomeKind::delivered), 32u);
  EXPECT_EQ(stub.requests(), 32);
}

TEST(LinkRoom, GrowsByWhatArrivesSoon_AndShrinksByWhatTakesLong) {
  constexpr std::size_t kBody = 32u << 10;
  LinkRoom room(60s);
  int going = 0;
  const auto fill = [&] {
    for (; !room.is_full(); ++going) room.begin(kBody);
  };
  fill();
  EXPECT_EQ(going, 2);
  for (int ended = 0; ended < 100; ++ended, --going) {
    room.end(kBody, 1s);
    fill();
  }
  EXPECT_GT(going, 30);
  for (; going > 0; --going) room.end(kBody, 50s);
  fill();
  EXPECT_EQ(going, 2);
}

// 8 s of the 316 that each of them has: it is the endpoint that takes its time.
TEST(LinkRoom, GrowsByWhatArrivesSoonForItsSize) {
  constexpr std::size_t kBody = 1u << 20;
  LinkRoom room(60s);
  int going = 0;
  for (int ended = 0; ended < 100 && going < 16; ++ended) {
    for (; !room.is_full(); ++going) room.begin(kBody);
    room.end(kBody, 8s);
    --going;
    for (; !room.is_full(); ++going) room.begin(kBody);
  }
  EXPECT_EQ(going, 16);
}

// Each large one has its own deadline for longer; what is small and comes behind them has not.
TEST(LinkRoom, FilledByLargeBodies_IsNoneForSmallOnesThatWouldBeLate) {
  constexpr std::size_t kLarge = 16u << 20, kSmall = 32u << 10;
  LinkRoom room(60s);
  std::size_t going = 0;
  const auto fill = [&](std::size_t body) {
    for (; !room.is_full(); ++going) room.begin(body);
  };
  const auto took = [&](std::size_t body) { return std::chrono::seconds(going * body / kPerSecond); };
  for (int ended = 0; ended < 100; ++ended, --going) {
    fill(kLarge);
    room.end(kLarge, took(kLarge));
  }
  for (; going > 0; --going) room.end(kLarge, took(kLarge));
  fill(kSmall);
  EXPECT_LT(took(kSmall), 60s);
}

TEST(SlowLink, AWindowForJetStream_GoesInOne) {
  NatsServer server;
  JetStreamClient client(server.url());
  client.make_stream("HUB", {"s.>"});
  TcpRelay link(server.port());
  link.slow_down(kPerSecond);
  NatsTargetOptions options;
  options.site = "truck-07";
  options.nats.url = "nats://127.0.0.1:" + std::to_string(link.port());
  options.nats.ping_interval = 1s;
  options.progress_limit = 1s;
  NatsTarget target(options);
  const Delivered all = deliver(target, large(32, 32u << 10));
  EXPECT_TRUE(all.result.ok()) << all.result.error().text;
  EXPECT_EQ(all.count(OutcomeKind::delivered), 32u);
}

class SlowLinkToDatabase : public SqlTest {};
HOLDFAST_BOTH_DATABASES(SlowLinkToDatabase);

// The server's own limits are for what it does, not for how long it waits for us.
TEST_P(SlowLinkToDatabase, ARowThatIsSentForLongerThanAStatementMayTake_IsThereOnce) {
  scene->options.tables = {scene->table("effects", SqlMode::inbox, {column_of("body", ColumnSource::payload)})};
  scene->options.server.statement_limit = 1s;
  scene->create();
  scene->relay().slow_down(kPerSecond);
  const auto target = scene->target();
  const Delivered all = deliver(*target, large(2, 400'000));
  EXPECT_TRUE(all.result.ok()) << all.result.error().text;
  EXPECT_EQ(all.kinds(), (Kinds{OutcomeKind::delivered, OutcomeKind::delivered}));
  EXPECT_EQ(scene->query("SELECT count(*) FROM @effects"), "2\n");
}

// The server ends its statement before we take the server for gone: then it is known which row it is.
TEST_P(SlowLinkToDatabase, ARowThatTakesTooLong_CostsNoOther) {
  scene->options.tables = {scene->table("effects", SqlMode::inbox, {column_of("body", ColumnSource::payload)})};
  scene->options.server.statement_limit = 2s;
  scene->create();
  if (scene->postgres()) {
    scene->query(
        "CREATE FUNCTION @slow() RETURNS trigger LANGUAGE plpgsql AS "
        "'BEGIN PERFORM pg_sleep(60); RETURN NEW; END'");
    scene->query(
        "CREATE TRIGGER slow BEFORE INSERT ON @effects FOR EACH ROW WHEN (octet_length(NEW.body) = 5000) "
        "EXECUTE FUNCTION @slow()");
  } else {
    scene->query(
        "CREATE TRIGGER @slow BEFORE INSERT ON @effects FOR EACH ROW "
        "SET NEW.body = IF(octet_length(NEW.body) = 5000, IF(SLEEP(60), NEW.body, NEW.body), NEW.body)");
  }
  std::vector<DueRecord> records = large(40, 4000);
  records[20] = made_record(21, std::string(5000, 'x'), "s.a");
  const Delivered all = deliver(*scene->target(), records);
  ASSERT_TRUE(all.result.ok()) << all.result.error().text;
  EXPECT_EQ(all.count(OutcomeKind::delivered), 39u);
  ASSERT_EQ(all.outcomes[20]->kind, OutcomeKind::retry);
  EXPECT_STREQ(all.outcomes[20]->state, "contended");
}

}  // namespace
}  // namespace holdfast
