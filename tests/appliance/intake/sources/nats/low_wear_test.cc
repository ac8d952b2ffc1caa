// The low_wear option and the idle mode of a NATS source, against a real server.
#include "appliance/intake/sources/nats/low_wear.h"

#include <atomic>
#include <filesystem>

#include "forwarder/clients/nats/nats_storage.h"
#include "tests/appliance/intake/sources/nats/source_scene.h"
#include "tests/support/polled_value.h"

namespace holdfast {
namespace {

class LowWear : public NatsSourceTest {
 protected:
  LowWear() { client_->make_stream(queue()); }

  static StreamRequest queue() { return {.name = "S", .subjects = {"s.>", "plain"}, .retention = "workqueue"}; }
  NatsSourceOptions low_wear(Nanoseconds delay = std::chrono::hours(1)) const {
    NatsSourceOptions chosen = options();
    chosen.low_wear = true;
    chosen.low_wear_delay = delay;
    return chosen;
  }
  void start_server() {
    server_.start();
    client_ = std::make_unique<JetStreamClient>(server_.url());
    client_->stream("S");
  }
  void edit_stream(const StreamRequest& request) {
    const auto reply =
        client_->connection().request(update_stream_subject("S"), create_stream_request(request), seconds(20));
    ASSERT_TRUE(reply.ok() && !parse_api_error(reply->payload));
  }
  // Another thread counts, so the count can lag behind the request's effect.
  void count_requests(const std::string& subject) {
    ASSERT_TRUE(client_->connection().subscribe(subject, [this](const NatsMessage&) { ++requests_; }).ok());
    ASSERT_TRUE(client_->connection().flush(seconds(20)).ok());
  }
  void pass(NatsSource& source, std::uint64_t first, std::uint64_t count) {
    client_->publish_many("s.a", first, count);
    EXPECT_EQ(take(source, count), numbers(first, count));
  }
  bool stream_shrinks_to(std::uint64_t messages) {
    return eventually([&] { return client_->stream("S").messages == messages; });
  }
  bool in_memory() { return *consumer_is_in_memory(client_->connection(), options(), "holdfast"); }
  static bool advises(const NatsSource& source, std::string_view text) {
    return eventually([&] { return source.status().labels.at("advice").find(text) != std::string::npos; });
  }
  static void expect_healthy(const NatsSource& source) {
    const SourceStatus status = source.status();
    EXPECT_EQ(status.why, "");
    EXPECT_EQ(status.last_find, "");
    EXPECT_TRUE(status.alerts.empty());
  }
  AckBatch pull_batch(std::size_t count) {
    const auto source = start(low_wear());
    AckBatch batch;
    for (const Incoming& one : pull_some(*source, count))
      batch[one.envelope.origin.sequence] = one.receipt.substr(one.receipt.find('$'));
    return batch;
  }

  std::atomic<int> requests_ = 0;
  std::unique_ptr<JetStreamClient> client_ = std::make_unique<JetStreamClient>(server_.url());
  const bool batches_ = server_is_at_least(2, 10);
};

TEST_F(LowWear, ExistingInstallation_IsAdvised_AndSwitchesWithoutLoss) {
  auto source = start(options());
  pass(*source, 1, 5);
  EXPECT_TRUE(stream_shrinks_to(0));
  EXPECT_FALSE(in_memory());
  EXPECT_TRUE(advises(*source, "add low_wear = true"));
  expect_healthy(*source);
  client_->publish_many("s.a", 6, 5);
  pull_some(*source, 5);
  source.reset();

  source = start(low_wear());
  EXPECT_EQ(take(*source, 5), numbers(6, 5));
  EXPECT_TRUE(in_memory());
  EXPECT_EQ(source->status().labels.at("advice"), "");
  expect_healthy(*source);
}

TEST_F(LowWear, OtherRetention_KeepsTheConsumerOnDisk) {
  for (const char* retention : {"limits", "interest"}) {
    client_->delete_stream("S");
    client_->make_stream({.name = "S", .subjects = {"s.>"}, .retention = retention});
    const auto source = start(low_wear());
    EXPECT_TRUE(advises(*source, "work queue"));
    EXPECT_FALSE(in_memory());
  }
}

TEST_F(LowWear, Reader_IsNotAdvisedToUseAWorkQueue) {
  client_->delete_stream("S");
  client_->make_stream({.name = "S", .subjects = {"s.>"}, .retention = "limits"});
  NatsSourceOptions reader = options();
  reader.provenance = true;
  const auto source = start(reader);
  ASSERT_TRUE(eventually([&] { return source->status().state == SourceState::flowing; }));
  EXPECT_EQ(source->status().labels.at("advice"), "");
}

TEST_F(LowWear, OperatorsConsumer_IsKept) {
  ConsumerConfig theirs;
  theirs.name = "holdfast";
  client_->make_consumer("S", theirs);
  const auto source = start(low_wear());
  pass(*source, 1, 5);
  EXPECT_TRUE(stream_shrinks_to(0));
  EXPECT_TRUE(advises(*source, "consumer rm"));
  EXPECT_FALSE(in_memory());
}

TEST_F(LowWear, ServerRestarts_LoseNothingAndReportNothing) {
  const auto source = start(low_wear());
  std::uint64_t next = 1;
  for (const bool crash : {false, true, false}) {
    pass(*source, next, 300);
    StreamRequest edited = queue();  // changes the reported creation time
    edited.max_message_bytes = 1000 + static_cast<std::int64_t>(next);
    edit_stream(edited);
    client_->publish_many("s.a", next + 300, 5);
    pull_some(*source, 5);
    crash ? server_.kill() : server_.stop();
    start_server();
    EXPECT_EQ(take(*source, 5), numbers(next + 300, 5));
    expect_healthy(*source);
    next += 305;
  }
}

TEST_F(LowWear, Rollback_IsReported) {
  const std::string backup = server_.store() + ".backup";
  server_.stop();
  std::filesystem::copy(server_.store(), backup, std::filesystem::copy_options::recursive);
  start_server();
  const auto source = start(low_wear());
  pass(*source, 1, 10);
  server_.stop();
  std::filesystem::remove_all(server_.store());
  std::filesystem::rename(backup, server_.store());
  start_server();
  pass(*source, 11, 5);
  EXPECT_EQ(source->status().counters.at("went_back"), 1U);
}

TEST_F(LowWear, CommittedMessages_AreRemovedAfterTheDelay_AndOthersStay) {
  count_requests(purge_subject("S"));
  const auto source = start(low_wear(milliseconds(100)));
  client_->publish("plain", "0");
  client_->publish_many("s.a", 1, 19);
  auto pulled = pull_some(*source, 20);
  pulled.erase(pulled.begin() + 10);
  ASSERT_TRUE(source->acknowledge(pulled).ok());
  EXPECT_TRUE(stream_shrinks_to(1));
  EXPECT_EQ(client_->stream("S").first_sequence, 11U);
  EXPECT_TRUE(eventually_equals([&] { return requests_.load(); }, batches_ ? 1 : 0));
}

TEST_F(LowWear, DelayedMessages_AreKeptAlive_AndAcknowledgedAtAStop) {
  NatsSourceOptions quick = low_wear();
  quick.consumer.ack_wait = seconds(3);
  quick.look_every = quick.check_every = quick.stall_after = milliseconds(200);
  auto source = start(quick);
  pass(*source, 1, 5);
  if (batches_) {
    EXPECT_TRUE(eventually([&] { return source->status().counters.at("in_progress_sent") >= 15; }));
    EXPECT_LE(ledger_.noted().value_or(StreamFloor()).acknowledged, 1U) << "the ledger must keep them";
  }
  expect_healthy(*source);
  source.reset();
  EXPECT_TRUE(stream_shrinks_to(0));
}

TEST_F(LowWear, SmallMaxAckPending_DoesNotStallABacklog) {
  NatsSourceOptions narrow = low_wear();
  narrow.consumer.max_ack_pending = 10;
  pass(*start(narrow), 1, 500);
}

TEST_F(LowWear, SmallStream_IsNotFilledWithCommittedMessages) {
  StreamRequest small = queue();
  small.max_messages = 5;
  small.discard_new = true;
  edit_stream(small);
  const auto source = start(low_wear());
  pass(*source, 1, 5);
  EXPECT_TRUE(stream_shrinks_to(0));
}

TEST_F(LowWear, SmallStreamThatDiscardsOldMessages_KeepsAnUncommittedOne) {
  StreamRequest small = queue();
  small.max_messages = 5;
  edit_stream(small);
  client_->publish("plain", "for another consumer");
  NatsSourceOptions filtered = low_wear();
  filtered.consumer.subjects = {"s.>"};
  const auto source = start(filtered);
  for (const std::uint64_t first : {1U, 4U}) {
    pass(*source, first, 3);
    EXPECT_TRUE(stream_shrinks_to(1));
  }
  EXPECT_EQ(client_->stream("S").first_sequence, 1U);
}

TEST_F(LowWear, ConsumerInMemory_HasTheSitesName_BeforeAnyLeafNodeLinkIsUp) {
  NatsSourceOptions named = low_wear();
  named.site = "truck";
  const auto source = start(named);
  for (const std::uint64_t first : {1U, 6U}) {
    pass(*source, first, 5);
    EXPECT_TRUE(source->status().labels.at("consumer").starts_with("holdfast-truck-"));
    expect_healthy(*source);
    server_.stop();
    start_server();
  }
}

TEST_F(LowWear, DeniedPurge_FallsBackToAcknowledgements) {
  server_.stop();
  server_.options().extra = R"(no_auth_user: u
      authorization { users = [{ user: u, permissions: { publish: { deny: "$JS.API.STREAM.PURGE.*" } } }] })";
  start_server();
  const auto source = start(low_wear(milliseconds(100)));
  client_->publish_many("s.a", 1, 10);
  ASSERT_TRUE(source->acknowledge(pull_some(*source, 10)).ok());
  EXPECT_TRUE(stream_shrinks_to(0));
  EXPECT_TRUE(!batches_ || advises(*source, "$JS.API.STREAM.PURGE.S"));
  expect_healthy(*source);
}

TEST_F(LowWear, Purge_StopsBeforeTheFirstUncommittedMessage) {
  client_->publish_many("s.a", 1, 10);
  const AckBatch all = pull_batch(10);
  for (const auto& [uncommitted, first_left] : {std::pair{1U, 1U}, {2U, 1U}, {6U, 5U}, {11U, 10U}}) {
    AckBatch committed = all;
    committed.erase(uncommitted);
    purge_committed(client_->connection(), options(), committed);
    EXPECT_EQ(client_->stream("S").messages, 11 - first_left) << uncommitted;
  }
}

TEST_F(LowWear, Purge_SparesARecreatedStream) {
  client_->publish_many("s.a", 1, 10);
  const AckBatch committed = pull_batch(10);
  client_->delete_stream("S");
  client_->make_stream(queue());
  for (const std::uint64_t total : {6U, 12U}) {
    client_->publish_many("s.a", total, 6);
    EXPECT_EQ(purge_committed(client_->connection(), options(), committed).stream_changed, total > 10);
    EXPECT_EQ(client_->stream("S").messages, total);
  }
}

// nats-server 2.10 would rewrite the block without a sync, including the uncommitted messages.
TEST_F(LowWear, Purge_DoesNotRewriteTheBlock) {
  client_->publish_many("s.a", 1, 30, 100'000);
  const AckBatch committed = pull_batch(25);
  purge_committed(client_->connection(), options(), committed);
  EXPECT_EQ(client_->stream("S").messages, 6U);
  EXPECT_GT(std::filesystem::file_size(server_.store() + "/jetstream/$G/streams/S/msgs/1.blk"), 3'000'000U);
}

using IdleSource = LowWear;

TEST_F(IdleSource, StopsPolling_AndProbesBeforeItAcknowledges) {
  NatsSourceOptions quick = options();
  quick.site = "test";
  quick.idle_after = quick.look_every = milliseconds(100);
  const auto source = start(quick);
  pass(*source, 1, 5);
  count_requests("$JS.ACK.S." + source->status().labels.at("consumer") + std::string(kProbeSuffix));
  const auto is_quiet = [&] {
    requests_ = 0;
    return stays([&] { return requests_ == 0; }, seconds(6));  // longer than an active source's request
  };
  // Limit: the source must become idle within it.
  ASSERT_TRUE(eventually(is_quiet, seconds(60)));
  pass(*source, 6, 5);
  EXPECT_TRUE(stream_shrinks_to(0));
  EXPECT_TRUE(eventually([&] { return requests_ > 0; }));
  expect_healthy(*source);
}

TEST_F(IdleSource, FrozenServer_IsNoticed) {
  NatsSourceOptions quick = options();
  quick.idle_after = seconds(0);
  const auto source = start(quick);
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  server_.freeze();
  EXPECT_TRUE(reaches(*source, SourceState::connecting, seconds(40)));
}

}  // namespace
}  // namespace holdfast
