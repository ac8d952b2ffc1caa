// Messages that a real server removes before the source has read them, and ordinary removals that must raise no alert.
#include <fmt/format.h>

#include <filesystem>

#include "forwarder/clients/nats/nats_stream.h"
#include "tests/appliance/intake/sources/nats/source_scene.h"
#include "tests/support/net/nats_relay.h"

namespace holdfast {
namespace {

constexpr const char* kTenMessages = R"("max_msgs":10)";

class RemovedMessages : public NatsSourceTest {
 protected:
  void make_stream(const std::string& retention, const std::string& limit) {
    ask(create_stream_subject("S"),
        fmt::format(R"({{"name":"S","subjects":["s.>"],"retention":"{}",{}}})", retention, limit));
  }
  void ask(const std::string& subject, const std::string& request) {
    const auto reply = client_.connection().request(subject, request, kPatience);
    ASSERT_TRUE(reply.ok() && !parse_api_error(reply->payload)) << subject;
  }
  void purge() { ask("$JS.API.STREAM.PURGE.S", ""); }
  void publish(const std::string& subject, std::uint64_t count) {
    for (; count > 0; --count) client_.publish(subject, std::to_string(++published_));
  }
  void run() {
    source_ = start(options_);
    // The first look comes before the first pull.
    ASSERT_TRUE(eventually([&] { return open_pulls() > 0 || !source_->status().alerts.empty() || has_pulled(); }));
  }
  void read(std::size_t count) {
    ASSERT_EQ(take(*source_, count).size(), count);
    ASSERT_TRUE(eventually([&] { return consumer()["num_ack_pending"].count() == 0; }));
  }
  void stop() {
    source_.reset();
    ASSERT_TRUE(eventually([&] { return open_pulls() == 0; }));
  }
  // Leaves the file as a crash would.
  void crash() {
    const SourceStateFile file(state_.path(), "local+read", "nats read position");
    const auto running = file.load();
    stop();
    ASSERT_TRUE(running.ok() && file.save(*running).ok());
  }
  void run_paused() {
    source_ = start(options_);
    source_->pause(true);
    await_looks();
    ASSERT_TRUE(eventually([&] { return open_pulls() == 0; }));
  }
  // Until the source has looked at the stream as it is now, and has drawn its conclusions.
  void await_looks() {
    for (int looks = 0; looks < 4; ++looks) {
      const int before = checks_;
      ASSERT_TRUE(eventually([&] { return checks_ > before; }));
    }
  }
  std::unique_ptr<NatsSource> start(const NatsSourceOptions& options) {
    StreamMemory memory = ledger_.memory(options.consumer.name);
    memory.note = [this](const StreamFloor&) { ++checks_; };
    return std::make_unique<NatsSource>(options, std::move(memory));
  }
  std::string alert() {
    await_looks();
    for (const Alert& one : source_->status().alerts) {
      if (one.code == "source_messages_removed") return (one.on_hold ? "" : "warning: ") + one.problem;
    }
    return "";
  }
  Json consumer() {
    const auto reply = client_.connection().request(consumer_info_subject("S", "holdfast"), "", kPatience);
    return parse_json(reply.ok() ? reply->payload : "").value_or(Json());
  }
  static std::string lost(int count) {
    return fmt::format("stream S removed {} messages before the source had read that far. They are lost", count);
  }

  NatsSourceOptions options_ = [this] {
    NatsSourceOptions fast = options();
    fast.look_every = fast.check_every = milliseconds(20);
    return fast;
  }();
  JetStreamClient client_{server_.url()};

 private:
  std::uint64_t open_pulls() { return consumer()["num_waiting"].count(); }
  bool has_pulled() { return consumer()["num_ack_pending"].count() > 0; }

  std::uint64_t published_ = 0;
  std::atomic<int> checks_ = 0;

 protected:
  std::unique_ptr<NatsSource> source_;
};

class RemovedFromAnyStream : public RemovedMessages, public testing::WithParamInterface<const char*> {};
INSTANTIATE_TEST_SUITE_P(Retention, RemovedFromAnyStream, testing::Values("limits", "workqueue", "interest"));

TEST_P(RemovedFromAnyStream, WhileStopped_AreCountedOnce) {
  make_stream(GetParam(), kTenMessages);
  run();
  publish("s.a", 5);
  read(5);
  crash();
  run();
  EXPECT_EQ(alert(), "");
  stop();
  publish("s.a", 50);
  run();
  read(10);
  EXPECT_EQ(alert(), lost(40));
  crash();
  publish("s.a", 3);
  purge();
  run();
  EXPECT_EQ(alert(), lost(43));
  stop();
  run();
  EXPECT_EQ(alert(), lost(43));
}

TEST_P(RemovedFromAnyStream, FilteredSourceThatKeepsUp_IgnoresOtherSubjects) {
  make_stream(GetParam(), kTenMessages);
  options_.consumer.subjects = {"s.a"};
  publish("s.b", 30);
  run();
  for (int round = 0; round < 2; ++round) {
    publish("s.b", 30);
    publish("s.a", 1);
    read(1);
  }
  EXPECT_EQ(alert(), "");
  stop();
  options_.check_every = std::chrono::hours(1);
  run();
  publish("s.b", 30);
  stop();
  purge();
  options_.check_every = options_.look_every;
  run();
  EXPECT_EQ(alert(), "");
}

TEST_P(RemovedFromAnyStream, MessagesThatWereGivenBack_CountAlsoWithAFilter) {
  make_stream(GetParam(), kTenMessages);
  options_.consumer.subjects = {"s.a"};
  run();
  publish("s.a", 4);
  const std::vector<Incoming> pulled = pull_some(*source_, 4);
  ledger_.commit(pulled.at(1).envelope.origin);
  stop();
  purge();
  run();
  EXPECT_EQ(alert(), lost(3));
}

TEST_F(RemovedMessages, WhilePaused_AreCounted_UntilTheAlertIsCleared) {
  make_stream("limits", R"("max_bytes":1000)");
  options_.consumer.subjects = {"s.>"};
  run_paused();
  publish("s.a", 60);
  const auto kept = static_cast<int>(client_.stream("S").messages);
  source_->pause(false);
  read(static_cast<std::size_t>(kept));
  EXPECT_EQ(alert(), lost(60 - kept));
  std::filesystem::remove(state_ / loss_notice_name(removed_messages_notice("local")));
  EXPECT_EQ(alert(), "");
}

TEST_F(RemovedMessages, FilteredSource_ClaimsOnlyWhatItKnows) {
  make_stream("limits", kTenMessages);
  options_.consumer.subjects = {"s.a"};
  run_paused();
  publish("s.b", 5);
  publish("s.a", 2);
  await_looks();
  publish("s.b", 8);
  EXPECT_EQ(alert(), "") << "only messages before its next one are gone";
  purge();
  EXPECT_TRUE(alert().starts_with("stream S removed 10 messages")) << alert();
  EXPECT_NE(alert().find("are lost, at least 1."), std::string::npos) << alert();
  stop();
  std::filesystem::remove(state_ / loss_notice_name(removed_messages_notice("local")));
  publish("s.b", 17);
  run();
  EXPECT_TRUE(alert().starts_with("stream S removed 7 messages")) << alert();
}

TEST_F(RemovedMessages, MessageThatIsPublishedDuringACheck_IsNotTakenAsRead) {
  make_stream("limits", kTenMessages);
  NatsRelay relay(server_.port());
  options_.nats.url = relay.url();
  options_.consumer.subjects = {"s.a"};
  run_paused();
  relay.before_next(stream_info_subject("S"), [&] {
    publish("s.a", 1);
    EXPECT_TRUE(eventually([&] { return consumer()["num_pending"].count() == 1; }));
  });
  EXPECT_EQ(alert(), "");
  purge();
  EXPECT_EQ(alert(), "stream S removed 1 message before the source had read that far. It is lost");
  stop();
}

TEST_F(RemovedMessages, WorkQueue_ThatOthersEmptyDuringAStop_RaisesNoAlert) {
  make_stream("workqueue", kTenMessages);
  options_.consumer.subjects = {"s.a"};
  run();
  stop();
  NatsSourceOptions other = options();
  other.id = other.consumer.name = "other";
  other.consumer.subjects = {"s.b"};
  publish("s.b", 5);
  EXPECT_EQ(take(*start(other), 5).size(), 5U);
  ASSERT_TRUE(eventually([&] { return client_.stream("S").messages == 0; }));
  run();
  EXPECT_EQ(alert(), "");
}

TEST_F(RemovedMessages, LimitPerSubject_RaisesNoAlert) {
  make_stream("limits", R"("max_msgs_per_subject":1)");
  run();
  stop();
  publish("s.a", 5);
  publish("s.b", 5);
  run();
  read(2);
  publish("s.a", 1);
  publish("s.b", 1);
  read(2);
  EXPECT_EQ(alert(), "");
}

TEST_F(RemovedMessages, NewConsumerOnAnOldStream_AndARecreatedStream_RaiseNoAlert) {
  make_stream("limits", kTenMessages);
  publish("s.a", 30);
  ask(delete_message_subject("S"), get_message_request(25));
  run();
  read(9);
  purge();
  EXPECT_EQ(alert(), "");
  stop();
  client_.delete_stream("S");
  make_stream("limits", R"("max_msgs":100)");
  publish("s.a", 40);
  run();
  read(40);
  purge();
  EXPECT_EQ(alert(), "");
}

TEST(ReadPosition, MessageThatIsRemovedInTransit_IsNotLost) {
  StreamInfo stream;
  const ConsumerInfo consumer;
  ReadPosition position(0, {});
  position.look({.stream = stream, .consumer = consumer, .was_away = true});
  stream.first_sequence = 6;
  stream.last_sequence = 5;
  EXPECT_TRUE(position.look({stream, consumer}).gone.empty());
  position.note_received(2, 0);
  EXPECT_EQ(position.look({stream, consumer}).gone, (ReadPosition::Gaps{{1, 1}, {3, 5}}));
}

TEST(ReadPosition, PendingMessageThatArrivesBeforeTheLook_DoesNotMakeAFilteredSourceLate) {
  StreamInfo stream;
  stream.subjects = {"s.>"};
  ConsumerInfo consumer;
  consumer.config.filters = {"s.a"};
  ReadPosition position(0, {});
  position.look({.stream = stream, .consumer = consumer, .was_away = true});
  consumer.pending = stream.first_sequence = stream.last_sequence = 1;
  position.note_received(1, 0);
  position.look({stream, consumer});
  stream.first_sequence = stream.last_sequence = 30;
  consumer.delivered_sequence = 1;
  EXPECT_EQ(position.look({stream, consumer}).unknown, 0U);
  stream.first_sequence = stream.last_sequence = 60;
  EXPECT_EQ(position.look({stream, consumer}).unknown, 30U) << "now a message has waited from one look to the next";
}

}  // namespace
}  // namespace holdfast
