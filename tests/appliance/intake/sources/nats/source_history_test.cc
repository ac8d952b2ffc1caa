// Streams and consumers that are not what they were: nothing is skipped, and nothing is destroyed by putting it right.
#include <filesystem>
#include <thread>

#include "tests/appliance/intake/sources/nats/source_scene.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/polled_value.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

// The store of a stream goes back to an earlier copy while its consumer stays where it is, as after a power cut.
class StreamThatGoesBack : public NatsSourceTest {
 protected:
  fs::path stream_directory() const { return fs::path(server_.store()) / "jetstream" / "$G" / "streams" / "S"; }
  void keep_copy() {
    server_.stop();
    fs::remove_all(copy_ / "msgs");
    fs::copy(stream_directory() / "msgs", fs::path(copy_ / "msgs"), fs::copy_options::recursive);
    server_.start();
  }
  void go_back() {
    server_.stop();
    fs::remove_all(stream_directory() / "msgs");
    fs::copy(fs::path(copy_ / "msgs"), stream_directory() / "msgs", fs::copy_options::recursive);
    server_.start();
  }
  // The server has taken in the last acknowledgement, and keeps that over a restart.
  testing::AssertionResult all_acknowledged(std::uint64_t floor) {
    return eventually_equals([&] { return JetStreamClient(server_.url()).consumer("S", "holdfast")->floor_sequence; },
                             floor);
  }
  // At startup, nats-server 2.15 moves a consumer that is ahead of its stream back to the stream's end.
  bool server_rewound_consumer() {
    return server_is_at_least(2, 11) &&
           JetStreamClient(server_.url()).consumer("S", "holdfast")->delivered_sequence == 100;
  }
  // All 150 are acknowledged; the copy has the first 100.
  void take_150_and_keep_100(NatsSource& source, const std::string& subject = "s.a") {
    JetStreamClient(server_.url()).publish_many(subject, 1, 100);
    ASSERT_EQ(take(source, 100), numbers(1, 100));
    ASSERT_TRUE(all_acknowledged(100));
    keep_copy();
    JetStreamClient(server_.url()).publish_many(subject, 101, 50);
    ASSERT_EQ(take(source, 50), numbers(101, 50));
    ASSERT_TRUE(all_acknowledged(150));
  }
  void make_stream(const std::string& retention) {
    StreamRequest request;
    request.name = "S";
    request.subjects = {"s.>"};
    request.retention = retention;
    JetStreamClient(server_.url()).make_stream(request);
  }
  bool is_empty() {
    return eventually([&] { return JetStreamClient(server_.url()).stream("S").messages == 0; });
  }
  TemporaryDirectory copy_;
};

TEST_F(StreamThatGoesBack, WhileWeLive_NothingNewIsSkipped) {
  { JetStreamClient(server_.url()).make_stream("S", {"s.>"}); }
  auto source = start(options());
  ASSERT_NO_FATAL_FAILURE(take_150_and_keep_100(*source));
  go_back();
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
  EXPECT_GE(source->status().counters.at("went_back"), 1u);
  EXPECT_EQ(ledger_.size(), 210u);
}

TEST_F(StreamThatGoesBack, WhileWeAreDownAndManyNewCame_NothingNewIsSkipped) {
  { JetStreamClient(server_.url()).make_stream("S", {"s.>"}); }
  auto source = start(options());
  ASSERT_NO_FATAL_FAILURE(take_150_and_keep_100(*source));
  source.reset();
  go_back();
  const bool rewound = server_rewound_consumer();
  // More than were lost: the numbers look right again.
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  source = start(options());
  EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
  EXPECT_EQ(source->status().counters.at("went_back"), 1u);
  JetStreamClient client(server_.url());
  EXPECT_EQ(client.consumer("S", "holdfast")->config.start_sequence, rewound ? 0u : 101u);
}

TEST_F(StreamThatGoesBack, WorkQueueWhileWeAreDown_NothingNewIsSkipped) {
  make_stream("workqueue");
  { JetStreamClient(server_.url()).publish_many("s.a", 1, 100); }
  auto source = start(options());
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  ASSERT_TRUE(is_empty());
  ASSERT_TRUE(all_acknowledged(100));
  keep_copy();
  { JetStreamClient(server_.url()).publish_many("s.a", 101, 50); }
  ASSERT_EQ(take(*source, 50), numbers(101, 50));
  ASSERT_TRUE(is_empty());
  ASSERT_TRUE(all_acknowledged(150));
  source.reset();
  go_back();
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  source = start(options());
  EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
}

// Of a server behind the one that we are connected to, which has a JetStream of its own.
TEST_F(StreamThatGoesBack, InAnotherDomain_NothingNewIsSkipped) {
  const std::string leaves = std::to_string(free_port());
  NatsServer near({.domain = "near", .extra = "leafnodes { host: 127.0.0.1, port: " + leaves + " }"});
  server_.options().domain = "edge";
  server_.options().extra = "leafnodes { remotes = [ { url: \"nats://127.0.0.1:" + leaves + "\" } ], reconnect: 1 }";
  server_.stop();
  server_.start();
  { JetStreamClient(server_.url()).make_stream("S", {"s.>"}); }
  NatsSourceOptions in_edge = options();
  in_edge.nats.url = near.url();
  in_edge.domain = "edge";
  auto source = start(in_edge);
  ASSERT_NO_FATAL_FAILURE(take_150_and_keep_100(*source));
  source.reset();
  go_back();
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  source = start(in_edge);
  EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
  EXPECT_EQ(source->status().counters.at("went_back"), 1u);
}

// Such a stream drops what no consumer waits for: what is in it when its only one is deleted, and what comes before
// there is another. (Another reads what was there before, or the server would find out by itself that it went back.)
TEST_F(StreamThatGoesBack, KeptByInterest_NothingIsLostWithTheConsumerThatIsMadeAgain) {
  make_stream("interest");
  JetStreamClient(server_.url()).make_consumer("S", slow_reader());
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  ASSERT_NO_FATAL_FAILURE(take_150_and_keep_100(*source, "s.slow"));
  source.reset();
  // This server, when it starts, sometimes drops what the slow one has yet to read as well, and goes on behind it all.
  ASSERT_TRUE(eventually([&] {
    go_back();
    return JetStreamClient(server_.url()).stream("S").last_sequence == 100;
  }));
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  std::jthread producer([&] { JetStreamClient(server_.url()).publish_many("s.a", 1061, 20'000); });
  source = start(options());
  EXPECT_EQ(sorted(take(*source, 20'060)).size(), 20'060u);
  EXPECT_EQ(source->status().counters.at("went_back"), 1u);
  EXPECT_TRUE(eventually([&] { return JetStreamClient(server_.url()).stream("S").messages == 100; }))
      << "nothing waits for the others any more";
}

TEST_F(StreamThatGoesBack, KeptByInterest_HolesAreNoFind) {
  make_stream("interest");
  JetStreamClient(server_.url()).make_consumer("S", slow_reader());
  NatsSourceOptions eager = options();
  eager.check_every = milliseconds(100);
  auto source = start(eager);
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  for (std::uint64_t first = 1; first < 300; first += 100) {
    JetStreamClient(server_.url()).publish_many("s.a", first, 50);
    JetStreamClient(server_.url()).publish_many("s.slow", first + 50, 50);
    ASSERT_EQ(take(*source, 100), numbers(first, 100));
    // Not all of them: over a restart a server may keep some that all have acknowledged.
    ASSERT_TRUE(eventually([&] { return JetStreamClient(server_.url()).stream("S").messages < first + 99; }));
    server_.stop();
    server_.start();
  }
  source.reset();
  source = start(eager);
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  EXPECT_TRUE(stays([&] { return source->status().finds == 0; }, seconds(1)));  // ten checks
}

TEST_F(StreamThatGoesBack, ConsumerOfOthers_IsHeldAndSaid) {
  {
    JetStreamClient client(server_.url());
    client.make_stream("S", {"s.>"});
    ConsumerConfig foreign;
    foreign.name = "holdfast";
    foreign.ack_wait = seconds(5);
    foreign.max_ack_pending = 20'000;
    client.make_consumer("S", foreign);
  }
  auto source = start(options());
  ASSERT_NO_FATAL_FAILURE(take_150_and_keep_100(*source));
  source.reset();
  go_back();
  const bool rewound = server_rewound_consumer();
  { JetStreamClient(server_.url()).publish_many("s.a", 1001, 60); }
  source = start(options());
  if (rewound) {  // it skips nothing, so the rollback is only reported
    EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
    EXPECT_EQ(source->status().counters.at("went_back"), 1u);
    return;
  }
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_NE(source->status().why.find("rolled back"), std::string::npos) << source->status().why;
  EXPECT_TRUE(take(*source, 1, milliseconds(500)).empty());
  // Mended by the operator: it is made by us, from the beginning.
  JetStreamClient(server_.url()).delete_consumer("S", "holdfast");
  EXPECT_EQ(sorted(take(*source, 60)), numbers(1001, 60));
}

TEST_F(StreamThatGoesBack, NothingWentBack_NothingIsMadeAgain) {
  { JetStreamClient(server_.url()).make_stream("S", {"s.>"}); }
  { JetStreamClient(server_.url()).publish_many("s.a", 1, 100); }
  NatsSourceOptions eager = options();
  eager.check_every = milliseconds(100);
  auto source = start(eager);
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  server_.stop();
  server_.start();
  { JetStreamClient(server_.url()).publish_many("s.a", 101, 500); }
  ASSERT_EQ(take(*source, 500).size(), 500u);
  EXPECT_TRUE(stays([&] { return source->status().counters.at("went_back") == 0; }, seconds(1)));  // ten checks
}

// What a life that ended between two steps has left is no reason to keep messages for ever.
TEST_F(StreamThatGoesBack, KeptByInterest_WhatKeptItMeanwhileGoesWithTheNextStart) {
  make_stream("interest");
  JetStreamClient client(server_.url());
  client.make_consumer("S", spare_consumer("holdfast"));
  client.publish_many("s.a", 1, 100);
  auto source = start(options());
  EXPECT_EQ(take(*source, 100), numbers(1, 100));
  EXPECT_TRUE(is_empty());
  EXPECT_FALSE(client.consumer("S", spare_consumer("holdfast").name));
}

// Cut off between the two, when nothing was pulled from the consumer yet.
TEST_F(StreamThatGoesBack, MadeAgainWithItsConsumer_WhichIsThenDeleted_NothingNewIsSkipped) {
  const auto make = [&] {
    make_stream("interest");
    JetStreamClient(server_.url()).make_consumer("S", slow_reader());
  };
  make();
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  JetStreamClient client(server_.url());
  client.publish_many("s.slow", 1, 10);
  ASSERT_EQ(take(*source, 10), numbers(1, 10));
  source.reset();
  client.delete_stream("S");
  make();
  SpoolMemory of_another;
  source = std::make_unique<NatsSource>(options(), of_another.memory("holdfast"));
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  client.publish_many("s.slow", 1001, 20);
  ASSERT_TRUE(source->acknowledge(pull_some(*source, 20)).ok());
  ASSERT_TRUE(all_acknowledged(20));
  source.reset();

  TcpRelay link(server_.port());
  link.hold_answer_to("CONSUMER.INFO.S." + spare_consumer("holdfast").name);
  NatsSourceOptions far = options();
  far.nats.url = "nats://127.0.0.1:" + std::to_string(link.port());
  source = start(far);
  ASSERT_TRUE(eventually([&] { return link.holding(); }));
  client.delete_consumer("S", "holdfast");
  link.cut();
  EXPECT_EQ(sorted(take(*source, 20)), numbers(1001, 20));
}

class SkippedMessages : public NatsSourceTest {
 protected:
  // 1 to 100 are taken; 101 to 150 come while we are away, and somebody makes the consumer anew.
  void SetUp() override {
    client_.make_stream("S", {"s.>"});
    client_.publish_many("s.a", 1, 100);
    auto source = start(options());
    ASSERT_EQ(take(*source, 100), numbers(1, 100));
    ASSERT_TRUE(stop_until_idle(source, client_));
    client_.publish_many("s.a", 101, 50);
  }
  void make_foreign(const std::string& policy, std::uint64_t start_sequence = 0) {
    client_.delete_consumer("S", "holdfast");
    ConsumerConfig foreign;
    foreign.name = "holdfast";
    foreign.ack_wait = seconds(5);
    foreign.max_ack_pending = 20'000;
    foreign.deliver_policy = policy;
    foreign.start_sequence = start_sequence;
    client_.make_consumer("S", foreign);
  }
  JetStreamClient client_{server_.url()};
};

TEST_F(SkippedMessages, ByAConsumerOfOthers_HoldTheSource) {
  make_foreign("new");
  client_.publish_many("s.a", 151, 50);
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_NE(source->status().why.find("is past sequence 101 to 150 of stream S, which holdfast has not stored"),
            std::string::npos)
      << source->status().why;
  make_foreign("by_start_sequence", 101);
  EXPECT_EQ(take(*source, 100), numbers(101, 100));
}

TEST_F(SkippedMessages, ByAConsumerThatNamesItsPlace_AreLeftOut) {
  make_foreign("by_start_sequence", 151);
  client_.publish_many("s.a", 151, 50);
  auto source = start(options());
  EXPECT_EQ(take(*source, 50), numbers(151, 50));
  EXPECT_NE(source->status().why.find("starts after sequence 101 to 150"), std::string::npos) << source->status().why;
}

TEST_F(SkippedMessages, ByASpoolThatIsAnOlderCopy_AreHandedOutAgain) {
  ledger_.forget_above(60);
  auto source = start(options());
  EXPECT_EQ(sorted(take(*source, 90)), numbers(61, 90));
  const SourceStatus status = source->status();
  EXPECT_EQ(status.counters.at("went_back"), 0u);
  EXPECT_EQ(status.finds, 1u);
  EXPECT_NE(status.last_find.find("was past sequence 61 to 100 of stream S, which holdfast had not stored"),
            std::string::npos)
      << status.last_find;
}

// Handed out as often as it may be, and never acknowledged.
TEST_F(SkippedMessages, GivenUpByTheConsumer_AreHandedOutAgainAtTheNextConnect) {
  ConsumerConfig once = client_.consumer("S", "holdfast")->config;
  once.max_deliver = 1;
  client_.edit_consumer("S", once);
  auto source = start(options());
  ASSERT_EQ(pull_some(*source, 50).size(), 50u);
  source.reset();
  source = start(options());  // a server gives up only when it is asked for more
  ASSERT_TRUE(eventually([&] { return client_.consumer("S", "holdfast")->unacknowledged == 0; }));
  EXPECT_TRUE(take(*source, 1, milliseconds(200)).empty());
  source.reset();
  source = start(options());
  EXPECT_EQ(sorted(take(*source, 50)), numbers(101, 50));
  EXPECT_NE(source->status().last_find.find("was past sequence 101 to 150"), std::string::npos)
      << source->status().last_find;
}

// What another source has taken of the stream says nothing of where this one begins.
TEST_F(NatsSourceTest, ANewConsumerOfAKnownStream_BeginsAsConfigured) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  auto first = start(options());
  ASSERT_EQ(take(*first, 100), numbers(1, 100));
  NatsSourceOptions second = options();
  second.consumer.name = "second";
  second.consumer.deliver_policy = "new";
  auto source = start(second);
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  EXPECT_EQ(client.consumer("S", "second")->config.deliver_policy, "new");
  first.reset();
  client.publish_many("s.a", 101, 10);
  const auto pulled = pull_some(*source, 10);
  ASSERT_EQ(pulled.size(), 10u);
  EXPECT_EQ(pulled.front().envelope.origin.sequence, 101u);
  // Lost before it has acknowledged anything, it begins there again; "new" would skip them.
  source.reset();
  client.delete_consumer("S", "second");
  client.publish_many("s.a", 111, 10);
  source = start(second);
  EXPECT_EQ(take(*source, 20), numbers(101, 20));
}

// 41 to 100 are taken and not known, and there because another reads them slowly; 101 to 150 wait for ours alone.
TEST_F(NatsSourceTest, SkippedInAStreamThatIsKeptByInterest_AreHandedOutAgainAndNothingIsLost) {
  JetStreamClient client(server_.url());
  StreamRequest request;
  request.name = "S";
  request.subjects = {"s.>"};
  request.retention = "interest";
  client.make_stream(request);
  client.make_consumer("S", slow_reader());
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  client.publish_many("s.slow", 1, 100);
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  ASSERT_TRUE(stop_until_idle(source, client));
  client.publish_many("s.a", 101, 50);
  ledger_.forget_above(40);
  source = start(options());
  EXPECT_EQ(sorted(take(*source, 110)), numbers(41, 110));
  EXPECT_EQ(source->status().finds, 1u) << source->status().last_find;
}

}  // namespace
}  // namespace holdfast
