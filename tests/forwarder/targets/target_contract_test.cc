// One contract for every target (forwarder/target.h).
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <random>
#include <set>
#include <thread>

#include "forwarder/targets/file/file_name.h"
#include "forwarder/targets/file/file_target.h"
#include "forwarder/targets/nats/nats_target.h"
#include "forwarder/targets/registry.h"
#include "tests/forwarder/clients/batches/batch_worlds.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/coherence/coherence_world.h"
#include "tests/forwarder/targets/file/file_worlds.h"
#include "tests/forwarder/targets/gateway/gateway_world.h"
#include "tests/forwarder/targets/growing_call.h"
#include "tests/forwarder/targets/http/worlds_http.h"
#include "tests/forwarder/targets/mqtt/mqtt_world.h"
#include "tests/forwarder/targets/nats/nats_bucket_world.h"
#include "tests/forwarder/targets/oracle_nosql/nosql_proxy.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/forwarder/targets/sql/odbc_worlds.h"
#include "tests/forwarder/targets/sql/sql_worlds.h"
#include "tests/forwarder/targets/target_worlds.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

// --- The worlds

// Two scripted targets over one upstream would need shared state: this world has one, which outlives its processes.
class ScriptedWorld : public TargetWorld {
 public:
  std::unique_ptr<Target> target() override { return std::make_unique<Way>(upstream_); }
  std::multimap<std::string, std::string> upstream() override {
    std::multimap<std::string, std::string> copies;
    for (const auto& [key, record] : upstream_.taken()) copies.emplace(key, as_text(record.payload));
    return copies;
  }
  void break_upstream() override { upstream_.cut_off(true); }
  void repair_upstream() override { upstream_.cut_off(false); }
  bool hang(Target&) override {
    upstream_.hang();
    return true;
  }
  bool uses_network() const override { return false; }

 private:
  class Way : public Target {
   public:
    explicit Way(ScriptedTarget& to) : to_(to) {}
    Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
      return to_.deliver(window, report);
    }
    Result<void> probe() override { return to_.probe(); }
    void interrupt() override { to_.interrupt(); }

   private:
    ScriptedTarget& to_;
  };
  ScriptedTarget upstream_;
};

class FileWorld : public TargetWorld {
 public:
  explicit FileWorld(FileFormat format) : format_(format) { repair_upstream(); }

  bool uses_network() const override { return false; }
  std::unique_ptr<Target> target() override {
    return std::make_unique<FileTarget>([this] { return open_posix_file_system(path()); },
                                        FileTargetOptions{format_, "contract"});
  }
  // By the names that are asked for in the tests: the wire keys msg:<number>.
  std::multimap<std::string, std::string> upstream() override {
    std::multimap<std::string, std::string> copies;
    auto fs = open_posix_file_system(path());
    if (!fs.ok()) return copies;
    EXPECT_TRUE((*fs)
                    ->list("",
                           [&](std::string_view name, NameType) {
                             EXPECT_NE(name.front(), '.');
                             const auto bytes = read_file(**fs, std::string(name), 64 << 20);
                             EXPECT_TRUE(bytes.ok());
                             const std::string key = "msg:" + std::string(name.substr(6, name.find('.') - 6));
                             if (bytes.ok()) copies.emplace(key, payload(as_text(*bytes)));
                             return true;
                           })
                    .ok());
    return copies;
  }
  void break_upstream() override { ASSERT_EQ(std::rename(path().c_str(), (path() + ".away").c_str()), 0); }
  void repair_upstream() override {
    if (std::rename((path() + ".away").c_str(), path().c_str()) != 0) {
      ASSERT_EQ(::mkdir(path().c_str(), 0700), 0);
    }
  }

 private:
  std::string path() const { return directory_ / "out"; }
  // Of the JSON only that it is there: what is in it is a matter of file_target_test.
  std::string payload(std::string_view content) const {
    if (format_ == FileFormat::raw) return std::string(content);
    const std::size_t begin = content.find("\"payload\":\"") + 11;
    return "base64:" + std::string(content.substr(begin, content.find('"', begin) - begin));
  }

  const FileFormat format_;
  const TemporaryDirectory directory_;
};

// A stream of a real server. It knows records by their message ids, and looks at nothing else.
class NatsWorld : public TargetWorld {
 public:
  NatsWorld() { JetStreamClient(server_.url()).make_stream("HUB", {"telemetry.>"}); }

  std::unique_ptr<Target> target() override {
    NatsTargetOptions options;
    options.site = "truck-07";
    options.nats.url = server_.url();
    options.nats.connect_limit = std::chrono::minutes(2);  // a test that waits for it has failed
    options.progress_limit = timeout();
    return std::make_unique<NatsTarget>(std::move(options));
  }
  std::multimap<std::string, std::string> upstream() override {
    std::multimap<std::string, std::string> copies;
    for (const SeenMessage& message : JetStreamClient(server_.url()).read_all("HUB")) {
      copies.emplace(message.header("Nats-Msg-Id"), message.payload);
    }
    return copies;
  }
  bool tells_conflicts() const override { return false; }
  void break_upstream() override { server_.stop(); }
  void repair_upstream() override { server_.start(); }
  bool hang(Target&) override {
    server_.freeze();
    return true;
  }
  // A subscriber that is no stream keeps the server from saying that nobody listens.
  bool hang_on_subject() override {
    NatsOptions nats;
    nats.url = server_.url();
    auto connection = NatsConnection::connect(nats);
    CHECK(connection.ok());
    listener_ = *std::move(connection);
    return listener_->subscribe(kHangingSubject, [](const NatsMessage&) {}).ok() &&
           listener_->flush(std::chrono::seconds(20)).ok();
  }

 private:
  NatsServer server_;
  std::unique_ptr<NatsConnection> listener_;
};

}  // namespace

std::vector<TargetCase> all_targets() {
  std::vector<TargetCase> all{
      {"Scripted", [] { return std::make_unique<ScriptedWorld>(); }},
      {"RawFiles", [] { return std::make_unique<FileWorld>(FileFormat::raw); }},
      {"JsonFiles", [] { return std::make_unique<FileWorld>(FileFormat::json); }},
      {"BySubject", [] { return std::make_unique<LayoutWorld>(FileLayout::subject, Compression::none); }},
      {"ByDateInGzip", [] { return std::make_unique<LayoutWorld>(FileLayout::date, Compression::gzip); }},
      {"Zstd", [] { return std::make_unique<LayoutWorld>(FileLayout::flat, Compression::zstd); }},
      {"Archive", [] { return std::make_unique<ArchiveWorld>(); }},
      {"Nats", [] { return std::make_unique<NatsWorld>(); }},
      {"HttpRaw", [] { return std::make_unique<HttpWorld>(HttpInbox::Takes::raw); }},
      {"HttpEnvelope", [] { return std::make_unique<HttpWorld>(HttpInbox::Takes::envelope); }},
      {"HttpBatch", [] { return std::make_unique<HttpWorld>(HttpInbox::Takes::batch); }},
      {"Coherence", [] { return std::make_unique<CoherenceWorld>(); }, why_no_coherence},
      {"NatsBucket", [] { return std::make_unique<NatsBucketWorld>(); }},
      {"Gateway", [] { return std::make_unique<GatewayWorld>(); }},
      {"GatewayOverHttp", [] { return std::make_unique<GatewayWorld>(Transport::http); }},
      {"Mqtt5", [] { return std::make_unique<MqttWorld>(MqttVersion::v5); }},
      {"Mqtt311", [] { return std::make_unique<MqttWorld>(MqttVersion::v3_1_1); }},
      {"OracleNosql", [] { return std::make_unique<NosqlWorld>(); }},
      {"S3", [] { return std::make_unique<S3StubWorld>(S3Stub::Condition::kept); }},
      {"S3InGzip", [] { return std::make_unique<S3StubWorld>(S3Stub::Condition::kept, Compression::gzip); }},
      {"S3WithoutConditions", [] { return std::make_unique<S3StubWorld>(S3Stub::Condition::ignored); }},
      {"FileBatches", [] { return std::make_unique<FileBatchWorld>(); }},
      {"S3Batches", [] { return std::make_unique<S3BatchWorld>(); }},
      {"S3Swift", [] { return std::make_unique<SwiftWorld>(); }, why_no_swift},
  };
  for (TargetCase& one : sql_worlds()) all.push_back(std::move(one));
  for (TargetCase& one : odbc_worlds()) all.push_back(std::move(one));
  return all;
}

namespace {

TEST(Registry, EveryTargetType_HasAContractFixture) {
  for (const TargetType& type : target_types()) {
    std::string name(type.name == "mysql" ? "mariadb" : type.name);  // those fixtures are named after the server
    if (type.name == "oracle") name = "OracleOnH2";
    std::erase(name, '_');
    const auto covers = [&](const TargetCase& fixture) {
      return ::strcasestr(std::string(fixture.name).c_str(), name.c_str()) != nullptr;
    };
    EXPECT_TRUE(std::ranges::any_of(all_targets(), covers)) << "all_targets() has no fixture named after " << type.name;
  }
}

// --- The contract

class TargetContract : public ::testing::TestWithParam<TargetCase> {
 protected:
  void SetUp() override {
    const std::string why = GetParam().why_not ? GetParam().why_not() : "";
    if (!why.empty()) GTEST_SKIP() << why;
    world = GetParam().make();
  }

  static std::vector<DueRecord> records(std::uint64_t count) {
    std::vector<DueRecord> made;
    for (std::uint64_t n = 1; n <= count; ++n) made.push_back(made_record(n, "payload " + std::to_string(n)));
    return made;
  }
  // Everything was reported, as one of the two.
  static void expect_all(const Delivered& delivered, std::size_t count, OutcomeKind kind) {
    ASSERT_TRUE(delivered.result.ok()) << delivered.result.error().text;
    EXPECT_EQ(delivered.count(kind), count);
    for (const auto& outcome : delivered.outcomes) {
      if (outcome && outcome->kind != kind) ADD_FAILURE() << static_cast<int>(outcome->kind) << ' ' << outcome->state;
    }
    EXPECT_EQ(delivered.kinds().size(), count);
  }
  std::set<std::string> keys() {
    std::set<std::string> found;
    for (const auto& [key, payload] : world->upstream()) {
      EXPECT_TRUE(found.insert(key).second || !world->deduplicates()) << key << " is there twice";
    }
    return found;
  }
  OutcomeKind outcome_of_repeat() const {
    return world->deduplicates() ? OutcomeKind::duplicate : OutcomeKind::delivered;
  }

  std::unique_ptr<TargetWorld> world;
};

TEST_P(TargetContract, EveryRecordIsReportedOnce_AndIsUpstream) {
  const auto target = world->target();
  expect_all(deliver(*target, records(300)), 300, OutcomeKind::delivered);
  EXPECT_EQ(keys().size(), 300U);
}

// Those that ask for more get it until there is no more; whoever asks reports all that he was given.
TEST_P(TargetContract, AWindowThatGrows_IsReportedToItsEnd) {
  const auto target = world->target();
  const auto made = records(200);
  std::vector<Delivery> window;
  window.reserve(made.size());
  const auto grow = [&](std::size_t count) {
    for (; count > 0 && window.size() < made.size(); --count)
      window.push_back({&made[window.size()], wire_key(made[window.size()].key)});
    return std::span<const Delivery>(window);
  };
  target->let_grow([&] { return grow(20); });
  std::multiset<std::size_t> reported;
  const auto result = target->deliver(grow(30), [&](std::size_t place, const Outcome& outcome) {
    EXPECT_EQ(outcome.kind, OutcomeKind::delivered);
    reported.insert(place);
  });
  ASSERT_TRUE(result.ok()) << result.error().text;
  EXPECT_TRUE(window.size() == 30 || window.size() == made.size()) << window.size();
  EXPECT_EQ(reported.size(), window.size());
  EXPECT_EQ(std::set(reported.begin(), reported.end()).size(), window.size());
  EXPECT_EQ(keys().size(), window.size());
}

TEST_P(TargetContract, AnEmptyWindowIsWell) {
  const auto target = world->target();
  EXPECT_TRUE(deliver(*target, {}).result.ok());
}

TEST_P(TargetContract, DeliveredAgain_IsADuplicate_AndThereIsOneCopy) {
  const auto target = world->target();
  expect_all(deliver(*target, records(50)), 50, OutcomeKind::delivered);
  expect_all(deliver(*target, records(50)), 50, outcome_of_repeat());
  EXPECT_EQ(keys().size(), 50U);
}

TEST_P(TargetContract, DeliveredAgainByAnotherProcess_IsADuplicate_AndThereIsOneCopy) {
  expect_all(deliver(*world->target(), records(50)), 50, OutcomeKind::delivered);
  const auto target = world->target();
  const Delivered again = deliver(*target, records(80));
  ASSERT_TRUE(again.result.ok()) << again.result.error().text;
  EXPECT_EQ(again.count(OutcomeKind::duplicate), world->deduplicates() ? 50U : 0U);
  EXPECT_EQ(again.count(OutcomeKind::delivered), world->deduplicates() ? 30U : 80U);
  EXPECT_EQ(keys().size(), 80U);
}

TEST_P(TargetContract, OtherContentUnderAKeyItHas_IsNeverTakenForTheRecord) {
  const auto target = world->target();
  expect_all(deliver(*target, {made_record(1, "first")}), 1, OutcomeKind::delivered);
  const auto before = world->upstream();
  const Delivered other = deliver(*target, {made_record(1, "second")});
  if (!world->deduplicates() || world->writes_batches()) {
    EXPECT_EQ(other.kinds(), (Kinds{OutcomeKind::delivered}));
    EXPECT_EQ(world->upstream(), (std::multimap<std::string, std::string>{{"msg:1", "first"}, {"msg:1", "second"}}));
    return;
  }
  EXPECT_EQ(world->upstream(), before);
  if (!world->tells_conflicts()) GTEST_SKIP() << "not applicable: this target knows keys alone";
  EXPECT_EQ(other.kinds(), (Kinds{OutcomeKind::rejected}));
  EXPECT_EQ(other.outcomes[0]->reason, Reason::exists_otherwise);
}

TEST_P(TargetContract, PayloadsOfAllKinds_ArriveAsTheyAre) {
  const auto target = world->target();
  std::vector<DueRecord> made{made_record(1, ""), made_record(2, std::string(1, '\0')),
                              made_record(3, std::string(200'000, 'x')), made_record(4, "\xff\xfe\r\n\r\n")};
  expect_all(deliver(*target, made), made.size(), OutcomeKind::delivered);
  const auto upstream = world->upstream();
  for (const DueRecord& record : made) {
    const auto found = upstream.find(wire_key(record.key));
    ASSERT_NE(found, upstream.end()) << record.key;
    if (found->second.starts_with("base64:")) continue;
    EXPECT_EQ(found->second, as_text(record.envelope.payload));
  }
}

TEST_P(TargetContract, LongKeys_AreKeptApart) {
  const auto target = world->target();
  std::vector<DueRecord> made{made_record(1, "a"), made_record(2, "b"), made_record(3, "c")};
  for (DueRecord& record : made) record.key = "msg:" + std::string(400, 'K') + std::to_string(record.sequence);
  expect_all(deliver(*target, made), 3, OutcomeKind::delivered);
  expect_all(deliver(*target, made), 3, outcome_of_repeat());
  if (!world->deduplicates()) {
    EXPECT_EQ(keys().size(), 3U);
  }
}

TEST_P(TargetContract, ABrokenUpstream_RejectsNothing_AndTakesEverythingWhenItIsBack) {
  const auto target = world->target();
  expect_all(deliver(*target, records(5)), 5, OutcomeKind::delivered);
  world->break_upstream();
  std::vector<DueRecord> offered = records(20);
  if (world->writes_batches()) offered.erase(offered.begin(), offered.begin() + 5);
  const Delivered broken = deliver(*target, offered);
  for (const auto& outcome : broken.outcomes) {
    EXPECT_TRUE(outcome || !broken.result.ok()) << "not reported, and all is said to be well";
    if (!outcome) continue;
    EXPECT_FALSE(is_accepted(outcome));
    EXPECT_NE(outcome->kind, OutcomeKind::rejected);
    EXPECT_STRNE(outcome->state, "");
  }
  if (!broken.result.ok()) {
    EXPECT_EQ(broken.result.error().kind, ErrorKind::unavailable);
  }
  world->repair_upstream();
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
  std::set<std::size_t> accepted;
  while (accepted.size() < 20 && std::chrono::steady_clock::now() < deadline) {
    const Delivered again = deliver(*target, records(20));
    for (std::size_t place = 0; place < again.outcomes.size(); ++place) {
      if (is_accepted(again.outcomes[place])) accepted.insert(place);
    }
    if (accepted.size() < 20) (void)target->probe();
  }
  EXPECT_EQ(accepted.size(), 20U);
  EXPECT_EQ(keys().size(), 20U);
}

TEST_P(TargetContract, Interrupted_ReturnsSoon) {
  const auto target = world->target();
  if (!world->hang(*target)) GTEST_SKIP() << "not applicable: this upstream cannot be made to hang";
  std::atomic<bool> returned = false;
  Delivered delivered;
  std::thread delivering([&] {
    delivered = deliver(*target, records(10));
    returned = true;
  });
  const auto began = std::chrono::steady_clock::now();
  while (!returned && std::chrono::steady_clock::now() - began < std::chrono::seconds(20)) {
    target->interrupt();
    std::this_thread::yield();
  }
  delivering.join();
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(20));
  ASSERT_FALSE(delivered.result.ok());
  EXPECT_EQ(delivered.result.error().kind, ErrorKind::unavailable);
}

TEST_P(TargetContract, InterruptedWhileIdle_ItWorksSoonAfter) {
  const auto target = world->target();
  target->interrupt();
  std::size_t accepted = 0;
  for (int tries = 0; tries < 10 && accepted < 5; ++tries) {
    const Delivered delivered = deliver(*target, records(5));
    accepted = delivered.count(OutcomeKind::delivered) + delivered.count(OutcomeKind::duplicate);
  }
  EXPECT_EQ(accepted, 5U);
}

TEST_P(TargetContract, UnreachableUpstream_EveryRecordIsNotedAsUnsent) {
  if (!world->uses_network()) GTEST_SKIP() << "not applicable: there is no link to pay for";
  const auto target = world->target();
  world->break_upstream();
  GrowingCall call;
  call.add_readings(50);
  EXPECT_FALSE(call.run(*target).ok());
  world->repair_upstream();
  EXPECT_EQ(call.unsent.size(), 50U);
}

TEST_P(TargetContract, SilentUpstream_IsNoReasonToStopAskingForRecords) {
  if (world->writes_batches()) GTEST_SKIP() << "not applicable: an object goes as a whole";
  if (!world->uses_network()) GTEST_SKIP() << "not applicable: there is no link to wait for";
  const auto target = world->target();
  expect_all(deliver(*target, records(1)), 1, OutcomeKind::delivered);
  if (!world->hang(*target)) GTEST_SKIP() << "not applicable: this upstream cannot be made to hang";
  GrowingCall call;
  call.add_readings(1);
  // Asking in a tight loop at the start proves nothing.
  int asked = 0;
  const auto result = call.run(*target, [&] {
    if (call.elapsed() > std::chrono::milliseconds(100) && ++asked == 2) target->interrupt();
  });
  EXPECT_FALSE(result.ok());
  EXPECT_LT(call.elapsed(), std::chrono::seconds(10));
  EXPECT_TRUE(call.unsent.empty()) << "the upstream may have it";
}

TEST_P(TargetContract, UnansweredRecords_AreNoBarrier) {
  if (!world->hang_on_subject()) GTEST_SKIP() << "not applicable: this upstream cannot hang over one subject";
  const auto target = world->target();
  GrowingCall call;
  call.add(ordinary_record(1, std::string(200'000, 'x'), kHangingSubject));
  (void)call.run(*target, [&] {
    if (call.size() == 1 && call.elapsed() > std::chrono::milliseconds(100)) call.add(urgent_record(2));
    if (call.size() == 2 && call.accepted(1)) call.add_readings(20);
    if (call.outcomes.size() == 21) target->interrupt();
  });
  EXPECT_EQ(call.count(OutcomeKind::delivered), 21U);
  EXPECT_FALSE(call.outcomes.contains(0));
  EXPECT_TRUE(call.unsent.empty());
}

TEST_P(TargetContract, UnansweredRecord_TimesOutAlone_WhileOthersFlow) {
  if (!world->hang_on_subject()) GTEST_SKIP() << "not applicable: this upstream cannot hang over one subject";
  world->set_timeout(std::chrono::seconds(1));
  const auto target = world->target();
  expect_all(deliver(*target, records(1)), 1, OutcomeKind::delivered);
  GrowingCall call;
  call.add(ordinary_record(2, "reading", kHangingSubject));
  std::optional<std::size_t> last;  // is given after the timeout
  const auto result = call.run(*target, [&] {
    if (last) return;
    if (call.outcomes.contains(0)) {
      last = call.add(urgent_record(3));
    } else if (call.elapsed() > std::chrono::milliseconds(50) * static_cast<std::int64_t>(call.size())) {
      call.add(urgent_record(1000 + call.size()));
    }
  });
  ASSERT_TRUE(result.ok()) << result.error().text;
  EXPECT_TRUE(last);
  EXPECT_EQ(call.count(OutcomeKind::retry) + call.count(OutcomeKind::hold_lane), 1U);
  EXPECT_EQ(call.count(OutcomeKind::delivered), call.size() - 1);
}

// The records of a batch are reported in any order, so only a clear lead can be required.
TEST_P(TargetContract, UrgentRecord_OvertakesThoseThatHaveNotStarted) {
  if (world->writes_batches()) GTEST_SKIP() << "not applicable: an object goes as a whole";
  if (!world->uses_network()) GTEST_SKIP() << "not applicable: there is no link to wait for";
  world->set_serial();
  const auto target = world->target();
  GrowingCall call;
  call.limit = kPatience;  // only the order counts, and Swift is slow on a busy machine
  std::mt19937 random(1);  // payloads that compress would all fit into one bundle
  for (std::uint64_t number = 2; call.size() < 150; ++number) {
    DueRecord record = ordinary_record(number, std::string(100, 'x'));
    std::ranges::generate(record.envelope.payload, std::ref(random));
    call.add(std::move(record));
  }
  const std::size_t alarm = call.add(urgent_record(1));
  ASSERT_TRUE(call.run(*target).ok());
  EXPECT_EQ(call.count(OutcomeKind::delivered), call.size());
  EXPECT_LT(std::ranges::find(call.order, alarm) - call.order.begin(), 140);
  EXPECT_TRUE(call.unsent.empty());
}

INSTANTIATE_TEST_SUITE_P(Targets, TargetContract, ::testing::ValuesIn(all_targets()),
                         [](const auto& chosen) { return chosen.param.name; });

}  // namespace
}  // namespace holdfast
