// What a bad link does to every kind of target that has one: each time nothing is confirmed that is not there, no
// record is blamed, no call outlasts its bound, and afterwards all goes on by itself, to one copy of each.
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <set>

#include "forwarder/targets/nats/nats_target.h"
#include "tests/forwarder/targets/http/worlds_http.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/forwarder/targets/sql/sql_scene.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

constexpr auto kLimit = 2s;          // of a connect, and of an answer
constexpr auto kPatientLimit = 20s;  // for a call that has a few such waits, on a loaded machine

// An upstream behind a relay.
struct Shore {
  std::shared_ptr<void> server;
  std::shared_ptr<TcpRelay> relay;
  std::function<std::unique_ptr<Target>()> target;
  std::function<std::vector<std::string>()> held;  // what tells its records apart, once a copy
};

Shore nats_shore() {
  const auto server = std::make_shared<NatsServer>();
  JetStreamClient(server->url()).make_stream("HUB", {"telemetry.>"});
  const auto relay = std::make_shared<TcpRelay>(server->port());
  NatsTargetOptions options;
  options.site = "truck-07";
  options.nats.url = "nats://127.0.0.1:" + std::to_string(relay->port());
  options.nats.connect_limit = kLimit;
  options.progress_limit = kLimit;
  return {server, relay, [options] { return std::make_unique<NatsTarget>(options); },
          [server] {
            std::vector<std::string> ids;
            for (const auto& one : JetStreamClient(server->url()).read_all("HUB"))
              ids.push_back(one.header("Nats-Msg-Id"));
            return ids;
          }};
}

Shore http_shore() {
  const auto inbox = std::make_shared<HttpInbox>(HttpInbox::Takes::raw);
  const auto relay = std::make_shared<TcpRelay>(inbox->stub().port());
  HttpTargetOptions options = http_options("http://127.0.0.1:" + std::to_string(relay->port()) + "/in");
  options.client.connect_limit = kLimit;
  options.client.deadline = kLimit;
  return {inbox, relay, [options] { return std::make_unique<HttpTarget>(options); },
          [inbox] {
            std::vector<std::string> keys;
            for (const auto& [key, payload] : inbox->held()) keys.push_back(key);
            return keys;
          }};
}

Shore s3_shore() {
  struct Store {
    S3Stub stub;
    TemporaryDirectory directory;
  };
  const auto store = std::make_shared<Store>();
  const auto relay = std::make_shared<TcpRelay>(store->stub.stub().port());
  const std::string credentials = store->directory / "credentials";
  write_s3_credentials(credentials, "AKIDEXAMPLE", "secret");
  S3TargetOptions options = s3_options("http://127.0.0.1:" + std::to_string(relay->port()), credentials);
  options.client.connect_limit = kLimit;
  options.client.deadline = kLimit;
  return {store, relay, [options] { return std::make_unique<S3Target>(options); },
          [store] {
            std::vector<std::string> keys;
            for (const auto& [key, object] : store->stub.objects()) keys.push_back(key);
            return keys;
          }};
}

Shore sql_shore(DatabaseKind dialect) {
  const auto scene = std::make_shared<SqlScene>(dialect);
  scene->options.tables = {scene->table("effects", SqlMode::inbox, {column_of("wire_key", ColumnSource::key)})};
  scene->options.server.connect_limit = kLimit;
  scene->options.server.statement_limit = kLimit;
  scene->create();
  return {scene, std::shared_ptr<TcpRelay>(scene, &scene->relay()), [scene] { return scene->target(); },
          [scene] {
            std::istringstream lines(scene->query("SELECT wire_key FROM @effects"));
            std::vector<std::string> keys;
            for (std::string line; std::getline(lines, line);) keys.push_back(line);
            return keys;
          }};
}

struct Kind {
  std::string name;
  std::function<Shore()> make;
  std::function<std::string()> why_not = [] { return std::string(); };
};

std::vector<Kind> kinds() {
  std::vector<Kind> all{{"Nats", nats_shore}, {"Http", http_shore}, {"S3", s3_shore}};
  for (const DatabaseKind dialect : {DatabaseKind::postgres, DatabaseKind::mysql}) {
    all.push_back({dialect_name(dialect), [dialect] { return sql_shore(dialect); },
                   [dialect] { return DatabaseServer::why_none(dialect); }});
  }
  return all;
}

class BadLink : public ::testing::TestWithParam<Kind> {
 protected:
  void SetUp() override {
    if (const std::string why = GetParam().why_not(); !why.empty()) GTEST_SKIP() << why;
    shore = GetParam().make();
    target = shore.target();
  }

  static std::vector<DueRecord> numbered(std::uint64_t first, std::uint64_t count) {
    std::vector<DueRecord> made;
    for (std::uint64_t n = first; n < first + count; ++n) made.push_back(made_record(n, "payload"));
    return made;
  }
  static void expect_nobody_blamed(const Delivered& some) {
    for (const auto& outcome : some.outcomes) {
      EXPECT_TRUE(outcome || !some.result.ok()) << "not reported, and all is said to be well";
      if (!outcome || is_accepted(outcome)) continue;
      EXPECT_NE(outcome->kind, OutcomeKind::rejected);
      EXPECT_STRNE(outcome->state, "");
    }
  }
  // By tries as the forwarder makes them.
  void carry(const std::vector<DueRecord>& records) {
    std::set<std::size_t> accepted;
    EXPECT_TRUE(eventually([&] {
      const Delivered some = deliver(*target, records);
      expect_nobody_blamed(some);
      for (std::size_t place = 0; place < records.size(); ++place) {
        if (is_accepted(some.outcomes[place])) accepted.insert(place);
      }
      return accepted.size() == records.size();
    }));
  }
  void expect_one_copy_each(std::size_t count) const {
    const auto held = shore.held();
    EXPECT_EQ(held.size(), count);
    EXPECT_EQ(std::set<std::string>(held.begin(), held.end()).size(), count);
  }

  Shore shore;
  std::unique_ptr<Target> target;
};

// Neither acknowledged nor refused by anybody, as on a link that is gone: on the connection that there was, and then
// without one.
TEST_P(BadLink, PacketsThatVanish_AreGivenUpInTime_AndAllGoesWhenTheLinkIsBack) {
  ASSERT_EQ(deliver(*target, numbered(1, 5)).count(OutcomeKind::delivered), 5u);
  shore.relay->lose_packets(true);
  for (int tries = 0; tries < 2; ++tries) {
    const auto began = steady_clock::now();
    const Delivered vanished = deliver(*target, numbered(1, 40));
    EXPECT_LT(steady_clock::now() - began, kPatientLimit);
    ASSERT_FALSE(vanished.result.ok());
    EXPECT_EQ(vanished.result.error().kind, ErrorKind::unavailable);
    EXPECT_EQ(vanished.count(OutcomeKind::delivered) + vanished.count(OutcomeKind::duplicate), 0u);
    expect_nobody_blamed(vanished);
  }
  expect_one_copy_each(5);
  shore.relay->lose_packets(false);
  carry(numbered(1, 40));
  expect_one_copy_each(40);
}

TEST_P(BadLink, AnswersCutAtAnyByte_ConfirmNothingThatIsNotThere) {
  constexpr std::size_t kStep = 7;  // odd, and smaller than any answer
  std::uint64_t sent = 0;
  bool cut = true;
  for (std::size_t bytes = 0; cut; bytes += kStep) {
    SCOPED_TRACE("after " + std::to_string(bytes) + " bytes");
    carry(numbered(++sent, 1));  // so that there is a connection
    const auto records = numbered(sent + 1, 3);
    sent += 3;
    shore.relay->cut_after(bytes);
    const Delivered some = deliver(*target, records);
    expect_nobody_blamed(some);
    const std::size_t accepted = some.count(OutcomeKind::delivered) + some.count(OutcomeKind::duplicate);
    EXPECT_GE(shore.held().size(), sent - 3 + accepted);
    cut = !shore.relay->cut_is_due();
    shore.relay->cut();
    carry(records);
    ASSERT_FALSE(HasFailure());
  }
  EXPECT_GT(sent, 4 * 4u) << "it was cut in several places";
  expect_one_copy_each(sent);
}

INSTANTIATE_TEST_SUITE_P(Targets, BadLink, ::testing::ValuesIn(kinds()),
                         [](const auto& chosen) { return chosen.param.name; });

}  // namespace
}  // namespace holdfast
