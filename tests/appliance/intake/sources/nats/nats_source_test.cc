#include <thread>

#include "tests/appliance/intake/sources/nats/source_scene.h"
#include "tests/support/net/nats_relay.h"

namespace holdfast {
namespace {

TEST_F(NatsSourceTest, Messages_ComeInOrderWithAllThatTheyHave) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish("s.a", "first", {{"X-One", "1"}, {"Nats-Msg-Id", "abc"}});
  client.publish("s.b", "", {{"Nats-Msg-Size", "17"}});
  auto source = start(options());
  const auto pulled = pull_some(*source, 2);
  ASSERT_EQ(pulled.size(), 2u);
  const Envelope& first = pulled[0].envelope;
  EXPECT_EQ(first.source, "local");
  EXPECT_EQ(first.subject, "s.a");
  EXPECT_EQ(text_of(pulled[0]), "first");
  EXPECT_EQ(find_header(first, "X-One"), "1");
  EXPECT_EQ(find_header(first, "Nats-Msg-Id"), "abc");
  EXPECT_EQ(first.origin.stream, "S");
  EXPECT_EQ(first.origin.sequence, 1u);
  EXPECT_GT(first.origin.timestamp_ns, 1'600'000'000'000'000'000);
  EXPECT_FALSE(first.payload_omitted);
  EXPECT_EQ(pulled[0].deliveries, 1u);
  EXPECT_TRUE(pulled[1].envelope.payload_omitted);
  EXPECT_EQ(pulled[1].envelope.original_size, 17u);
  ASSERT_TRUE(source->acknowledge(pulled).ok());
  EXPECT_TRUE(eventually([&] { return client.consumer("S", "holdfast")->floor_sequence == 2; }));
  const SourceStatus status = source->status();
  EXPECT_EQ(status.state, SourceState::flowing);
  EXPECT_EQ(status.why, "");
  EXPECT_EQ(status.pulled, 2u);
  EXPECT_EQ(status.acknowledged, 2u);
}

TEST_F(NatsSourceTest, ManyMessages_AllComeOnceAndInOrder) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 5000, 200);
  auto source = start(options());
  std::uint64_t next = 1;
  while (next <= 5000) {
    auto pulled = source->pull(100, seconds(5));
    ASSERT_TRUE(pulled.ok());
    ASSERT_FALSE(pulled->empty()) << next;
    for (const Incoming& incoming : *pulled) EXPECT_EQ(incoming.envelope.origin.sequence, next++);
    ASSERT_TRUE(source->acknowledge(*pulled).ok());
  }
  EXPECT_TRUE(eventually([&] { return client.consumer("S", "holdfast")->floor_sequence == 5000; }));
  EXPECT_EQ(source->status().counters.at("redelivered"), 0u);
}

TEST_F(NatsSourceTest, TrickleOverTheEndOfRequests_ComesAtOnce) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  const auto end = steady_clock::now() + seconds(8);  // requests end after five
  for (std::uint64_t i = 1; steady_clock::now() < end; ++i) {
    client.publish_many("s.a", i, 1);
    const auto begin = steady_clock::now();
    ASSERT_EQ(take(*source, 1), numbers(i, 1));
    EXPECT_LT(steady_clock::now() - begin, milliseconds(900)) << i;
    EXPECT_TRUE(stays([&] { return source->status().state == SourceState::flowing; }, milliseconds(100)));
  }
  EXPECT_EQ(source->status().counters.at("reconnects"), 0u);
}

// The third request follows at once where the server reports a completed batch (2.10), and otherwise within a second.
TEST_F(NatsSourceTest, NotCallingPull_AsksForNoMoreThanThreeBatches) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 1000);
  auto source = start(options());
  const auto handed_out = [&] {
    const auto consumer = client.consumer("S", "holdfast");
    return consumer ? consumer->delivered_sequence : 0;
  };
  ASSERT_TRUE(eventually([&] { return handed_out() >= 192; }));
  EXPECT_TRUE(stays([&] { return handed_out() == 192; }, milliseconds(1500)));
}

TEST_F(NatsSourceTest, Paused_AsksForNothingMoreAndKeepsWhatCameAlive) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 1000);
  NatsSourceOptions fast = options();
  fast.consumer.ack_wait = seconds(1);
  auto source = start(fast);
  auto held = pull_some(*source, 10);
  source->pause(true);
  const auto four_times_ack_wait = seconds(4);
  EXPECT_TRUE(stays([&] { return source->status().counters.at("redelivered") == 0; }, four_times_ack_wait));
  EXPECT_GT(source->status().counters.at("in_progress_sent"), 0u);
  EXPECT_LE(client.consumer("S", "holdfast")->delivered_sequence, 10u + 128u + 64u);
  source->pause(false);
  for (const Incoming& incoming : held) ledger_.commit(incoming.envelope.origin);
  ASSERT_TRUE(source->acknowledge(held).ok());
  EXPECT_EQ(take(*source, 990), numbers(11, 990));
  EXPECT_EQ(source->status().counters.at("redelivered"), 0u);
}

TEST_F(NatsSourceTest, LostAcknowledgement_ComesAgain) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 3);
  NatsSourceOptions fast = options();
  fast.consumer.ack_wait = seconds(1);
  auto source = start(fast);
  ASSERT_EQ(pull_some(*source, 3).size(), 3u);  // and then the process ends before it acknowledges
  source.reset();
  source = start(fast);
  const auto again = pull_some(*source, 3);
  ASSERT_EQ(again.size(), 3u);
  for (const Incoming& incoming : again) EXPECT_GT(incoming.deliveries, 1u);
  EXPECT_EQ(source->status().counters.at("redelivered"), 3u);
}

TEST_F(NatsSourceTest, Destroyed_SendsWhatWasAcknowledged) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  for (int round = 0; round < 5; ++round) {
    // No more than is taken: what a source has asked for and not handed out would come again only after ack_wait.
    client.publish_many("s.a", static_cast<std::uint64_t>(round) * 100 + 1, 100);
    auto source = start(options());
    EXPECT_EQ(take(*source, 100).size(), 100u);
    source.reset();
    EXPECT_TRUE(eventually(
        [&] { return client.consumer("S", "holdfast")->floor_sequence == 100u * static_cast<unsigned>(round + 1); }));
  }
}

TEST_F(NatsSourceTest, Destroyed_GivesBackWhatWasNotTaken) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 200);
  NatsSourceOptions patient = options();
  patient.consumer.ack_wait = seconds(60);  // without being told the server would wait for so long
  auto source = start(patient);
  ASSERT_EQ(take(*source, 30), numbers(1, 30));
  source.reset();
  source = start(patient);
  EXPECT_EQ(sorted(take(*source, 170)), numbers(31, 170));
}

TEST_F(NatsSourceTest, Interrupt_EndsAPull) {
  auto source = start(options());
  std::thread interrupter([&] {
    EXPECT_TRUE(stays([&] { return source->status().pulled == 0; }, milliseconds(200)));
    source->interrupt();
  });
  const auto begin = steady_clock::now();
  const auto pulled = source->pull(10, seconds(20));
  interrupter.join();
  ASSERT_TRUE(pulled.ok());
  EXPECT_TRUE(pulled->empty());
  EXPECT_LT(steady_clock::now() - begin, seconds(5));
}

TEST_F(NatsSourceTest, ServerThatIsNotThere_IsAStateUntilItComes) {
  server_.kill();
  auto source = start(options());
  EXPECT_TRUE(source->pull(10, milliseconds(50))->empty());
  ASSERT_TRUE(eventually([&] { return !source->status().why.empty(); }));
  EXPECT_EQ(source->status().state, SourceState::connecting);
  server_.start();
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 3);
  EXPECT_EQ(take(*source, 3), numbers(1, 3));
}

TEST_F(NatsSourceTest, StreamThatIsNotThere_IsAStateUntilItComes) {
  JetStreamClient client(server_.url());
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::no_stream));
  EXPECT_NE(source->status().why.find("S"), std::string::npos);
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 3);
  EXPECT_EQ(take(*source, 3), numbers(1, 3));
  EXPECT_EQ(source->status().state, SourceState::flowing);
}

TEST_F(NatsSourceTest, ServerWithoutJetStream_IsNoStream) {
  NatsServer plain({.jetstream = false});
  NatsSourceOptions there = options();
  there.nats.url = plain.url();
  auto source = start(there);
  EXPECT_TRUE(reaches(*source, SourceState::no_stream));
  EXPECT_NE(source->status().why.find("JetStream is not enabled"), std::string::npos) << source->status().why;
}

TEST_F(NatsSourceTest, NamesThatNatsDoesNotAllow_AreHeld) {
  NatsSourceOptions odd = options();
  odd.stream = "a.b";
  auto source = start(odd);
  EXPECT_EQ(source->status().state, SourceState::held);
  EXPECT_TRUE(source->pull(1, milliseconds(1))->empty());
}

TEST_F(NatsSourceTest, ServerKilledAndRestarted_NothingIsLost) {
  auto client = std::make_unique<JetStreamClient>(server_.url());
  client->make_stream("S", {"s.>"});
  client->publish_many("s.a", 1, 300);
  auto source = start(options());
  std::vector<std::string> all = take(*source, 100);
  for (int i = 0; i < 3; ++i) {
    server_.kill();
    ASSERT_TRUE(reaches(*source, SourceState::connecting));
    server_.start();
    client = std::make_unique<JetStreamClient>(server_.url());
    ASSERT_TRUE(reaches(*source, SourceState::flowing));
    const auto more = take(*source, 50);
    all.insert(all.end(), more.begin(), more.end());
  }
  const auto rest = take(*source, 300 - all.size());
  all.insert(all.end(), rest.begin(), rest.end());
  EXPECT_EQ(sorted(all), numbers(1, 300));
  EXPECT_GE(source->status().counters.at("reconnects"), 3u);
  EXPECT_EQ(source->status().counters.at("went_back"), 0u);
}

TEST_F(NatsSourceTest, ServerFrozen_IsNoticedAndRecovered) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  server_.freeze();
  // Limit: the pings must detect the frozen server within it.
  EXPECT_TRUE(eventually([&] { return source->status().state != SourceState::flowing; }, seconds(40)));
  server_.thaw();
  JetStreamClient after(server_.url());
  after.publish_many("s.a", 1, 10);
  EXPECT_EQ(take(*source, 10), numbers(1, 10));
}

TEST_F(NatsSourceTest, ConsumerDeleted_IsNoticedAndMadeAgainWhereItStood) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  auto source = start(options());
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  ASSERT_TRUE(eventually([&] { return client.consumer("S", "holdfast")->floor_sequence == 100; }));
  // Longer than it takes the source to look at its consumer.
  EXPECT_TRUE(stays([&] { return source->status().state == SourceState::flowing; }, seconds(6)));
  client.delete_consumer("S", "holdfast");
  const auto begin = steady_clock::now();
  client.publish_many("s.a", 101, 10);
  EXPECT_EQ(take(*source, 10), numbers(101, 10));
  EXPECT_LT(steady_clock::now() - begin, seconds(8));
  EXPECT_EQ(client.consumer("S", "holdfast")->config.start_sequence, 101u);
  EXPECT_EQ(source->status().counters.at("went_back"), 0u);
}

TEST_F(NatsSourceTest, ConsumerDeletedBeforeStart_IsMadeFromTheBeginning) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 20);
  auto source = start(options());
  ASSERT_EQ(take(*source, 20), numbers(1, 20));
  source.reset();
  client.delete_consumer("S", "holdfast");
  client.publish_many("s.a", 21, 5);
  source = start(options());
  EXPECT_EQ(take(*source, 5), numbers(21, 5));  // the others came too, and were recognised
}

TEST_F(NatsSourceTest, StreamDeletedAndMadeAgain_NothingNewIsSkipped) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  auto source = start(options());
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  client.delete_stream("S");
  ASSERT_TRUE(reaches(*source, SourceState::no_stream));
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1001, 50);  // with sequences that were there before
  EXPECT_EQ(take(*source, 50), numbers(1001, 50));
  EXPECT_EQ(source->status().counters.at("went_back"), 1u);
}

TEST_F(NatsSourceTest, StreamMadeAgainInABlink_NothingNewIsSkipped) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  auto source = start(options());
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  client.delete_stream("S");
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1001, 150);
  EXPECT_EQ(take(*source, 150), numbers(1001, 150));
}

TEST_F(NatsSourceTest, StreamAndForeignConsumerMadeAgain_AreUsedAgain) {
  JetStreamClient client(server_.url());
  ConsumerConfig foreign;
  foreign.name = "holdfast";
  foreign.ack_wait = seconds(5);
  client.make_stream("S", {"s.>"});
  client.make_consumer("S", foreign);
  client.publish_many("s.a", 1, 100);
  auto source = start(options());
  ASSERT_EQ(take(*source, 100), numbers(1, 100));
  client.delete_stream("S");
  client.make_stream("S", {"s.>"});
  client.make_consumer("S", foreign);
  client.publish_many("s.a", 1001, 50);
  EXPECT_EQ(take(*source, 50), numbers(1001, 50));
}

TEST_F(NatsSourceTest, OneSubject_IsFiltered) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a.x", 1, 5);
  client.publish_many("s.b.x", 101, 5);
  client.publish_many("s.a.y", 6, 5);
  NatsSourceOptions one = options();
  one.consumer.subjects = {"s.a.>"};
  auto source = start(one);
  EXPECT_EQ(take(*source, 10), numbers(1, 10));
  EXPECT_TRUE(take(*source, 1, seconds(1)).empty());
  EXPECT_EQ(client.consumer("S", "holdfast")->config.filters, std::vector<std::string>{"s.a.>"});
}

TEST_F(NatsSourceTest, SubjectThatIsAllOfTheStream_Flows) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a.x", 1, 5);
  NatsSourceOptions one = options();
  one.consumer.subjects = {"s.>"};
  auto source = start(one);
  EXPECT_EQ(take(*source, 5), numbers(1, 5));
}

TEST_F(NatsSourceTest, SeveralSubjects_FlowWhereTheServerCanAndAreHeldWhereItIgnoresThem) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 5);
  client.publish_many("s.b", 101, 5);
  client.publish_many("s.c", 6, 5);
  NatsSourceOptions two = options();
  two.consumer.subjects = {"s.a", "s.c"};
  auto source = start(two);
  if (server_is_at_least(2, 10)) {
    EXPECT_EQ(take(*source, 10), numbers(1, 10));
    return;
  }
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_NE(source->status().why.find("2.10"), std::string::npos) << source->status().why;
  EXPECT_TRUE(take(*source, 1, seconds(1)).empty());
  EXPECT_EQ(client.consumer("S", "holdfast")->delivered_sequence, 0u);
}

TEST_F(NatsSourceTest, ConsumerOfOthers_IsUsedAndItsDifferencesAreSaid) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  ConsumerConfig foreign;
  foreign.name = "holdfast";
  foreign.ack_wait = seconds(17);
  foreign.max_deliver = 5;
  client.make_consumer("S", foreign);
  client.publish_many("s.a", 1, 5);
  auto source = start(options());
  EXPECT_EQ(take(*source, 5), numbers(1, 5));
  const SourceStatus status = source->status();
  EXPECT_EQ(status.state, SourceState::flowing);
  EXPECT_NE(status.why.find("max_deliver is 5"), std::string::npos) << status.why;
  EXPECT_NE(status.why.find("ack_wait is 17 s"), std::string::npos) << status.why;
  EXPECT_EQ(client.consumer("S", "holdfast")->config.ack_wait, seconds(17));  // not touched
}

TEST_F(NatsSourceTest, ConsumerWithOtherSubjects_IsHeldUntilItIsMended) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  ConsumerConfig foreign;
  foreign.name = "holdfast";
  foreign.ack_wait = seconds(5);
  client.make_consumer("S", foreign);  // all of the stream
  client.publish_many("s.b", 101, 5);
  client.publish_many("s.a", 1, 5);
  NatsSourceOptions one = options();
  one.consumer.subjects = {"s.a"};
  auto source = start(one);
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_TRUE(take(*source, 1, milliseconds(500)).empty());
  EXPECT_EQ(client.consumer("S", "holdfast")->floor_sequence, 0u);
  client.delete_consumer("S", "holdfast");
  EXPECT_EQ(take(*source, 5), numbers(1, 5));
}

TEST_F(NatsSourceTest, ConsumerEditedToHeadersOnly_IsHeldAndNoPayloadIsLost) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 10);
  auto source = start(options());
  ASSERT_EQ(take(*source, 10), numbers(1, 10));
  ConsumerConfig config = client.consumer("S", "holdfast")->config;
  config.headers_only = true;
  client.edit_consumer("S", config);
  client.publish_many("s.a", 11, 10);
  ASSERT_EQ(take(*source, 1, seconds(1)), numbers(11, 0));
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_NE(source->status().why.find("headers only"), std::string::npos) << source->status().why;
  config.headers_only = false;
  client.edit_consumer("S", config);
  EXPECT_EQ(sorted(take(*source, 10)), numbers(11, 10));
}

TEST_F(NatsSourceTest, ConsumerEditedToFewerSubjects_IsHeldAndNothingIsSkippedByTheNextOne) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 10);
  auto source = start(options());
  ASSERT_EQ(take(*source, 10), numbers(1, 10));
  ConsumerConfig config = client.consumer("S", "holdfast")->config;
  config.filters = {"s.a"};
  client.edit_consumer("S", config);
  client.publish_many("s.b", 11, 5);
  client.publish_many("s.a", 16, 5);
  ASSERT_EQ(take(*source, 5), numbers(16, 5));
  ASSERT_TRUE(reaches(*source, SourceState::held));
  EXPECT_NE(source->status().why.find("filter differs from `subjects`"), std::string::npos) << source->status().why;
  client.delete_consumer("S", "holdfast");
  EXPECT_EQ(take(*source, 5), numbers(11, 5));
}

TEST_F(NatsSourceTest, ConsumerEditedInWhatIsNoReasonToHold_IsUsedAsItIsNow) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  auto source = start(options());
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  ConsumerConfig config = client.consumer("S", "holdfast")->config;
  config.ack_wait = seconds(1);
  client.edit_consumer("S", config);
  ASSERT_TRUE(eventually([&] { return source->status().why.find("ack_wait is 1 s") != std::string::npos; }));
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  client.publish_many("s.a", 1, 5);
  const auto kept = pull_some(*source, 5);
  EXPECT_TRUE(stays([&] { return source->status().counters.at("redelivered") == 0; }, seconds(3)))
      << "kept alive in time";
}

TEST_F(NatsSourceTest, PushConsumer_IsHeld) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  const auto reply =
      client.connection().request("$JS.API.CONSUMER.DURABLE.CREATE.S.holdfast",
                                  R"({"stream_name":"S","config":{"durable_name":"holdfast","deliver_subject":"x.y",)"
                                  R"("ack_policy":"explicit","deliver_policy":"all"}})",
                                  seconds(5));
  ASSERT_TRUE(reply.ok());
  ASSERT_FALSE(parse_api_error(reply->payload));
  auto source = start(options());
  EXPECT_TRUE(reaches(*source, SourceState::held));
}

TEST_F(NatsSourceTest, LargestMessages_AreNotStuck) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  for (std::uint64_t i = 0; i < 40; ++i)
    client.publish("s.a", std::string((1u << 20) - 200, 'x'), {{"X", std::to_string(i)}});
  auto source = start(options());
  EXPECT_EQ(take(*source, 40).size(), 40u);
}

TEST_F(NatsSourceTest, CredentialsRefused_IsSaid) {
  NatsServer closed({.extra = "authorization { user: a, password: b }"});
  NatsSourceOptions there = options();
  there.nats.url = closed.url();
  auto source = start(there);
  EXPECT_TRUE(eventually([&] { return source->status().why.find("credentials") != std::string::npos; }));
  EXPECT_EQ(source->status().state, SourceState::connecting);
}

TEST_F(NatsSourceTest, AnotherDomain_IsAskedByItsName) {
  NatsServer edge({.domain = "edge"});
  JetStreamClient client(edge.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  NatsSourceOptions in_edge = options();
  in_edge.nats.url = edge.url();
  in_edge.domain = "edge";
  auto source = start(in_edge);
  EXPECT_EQ(take(*source, 100), numbers(1, 100));
  EXPECT_TRUE(eventually([&] { return client.consumer("S", "holdfast")->floor_sequence == 100; }));
  source.reset();
  in_edge.domain = "elsewhere";
  source = start(in_edge);
  EXPECT_TRUE(reaches(*source, SourceState::no_stream));
}

// What the ledger may forget is what the server could not hand out again.
TEST_F(NatsSourceTest, WhatIsAcknowledged_IsTold) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  NatsSourceOptions often = options();
  often.check_every = milliseconds(200);
  auto source = start(often);
  ASSERT_EQ(take(*source, 60), numbers(1, 60));
  ASSERT_TRUE(eventually([&] { return ledger_.noted() && ledger_.noted()->below >= 1; }));
  EXPECT_LE(ledger_.noted()->below, 61u);
  EXPECT_EQ(ledger_.noted()->stream, "S");
  ASSERT_EQ(take(*source, 40), numbers(61, 40));
  // Limit: the position must be reported within it.
  ASSERT_TRUE(eventually([&] { return ledger_.noted()->acknowledged_ago.has_value(); }, seconds(20)));
}

// It stands where its last message was. What another source has committed since would be remembered for ever.
TEST_F(NatsSourceTest, AQuietConsumerOfABusyStream_HoldsBackNothing) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.quiet", 1, 10);
  NatsSourceOptions often = options();
  often.consumer.subjects = {"s.quiet"};
  often.check_every = milliseconds(200);
  auto source = start(often);
  ASSERT_EQ(take(*source, 10), numbers(1, 10));
  client.publish_many("s.busy", 11, 500);
  ledger_.commit({"S", 510, 1});
  // Limit: the position must be reported within it.
  ASSERT_TRUE(eventually([&] { return ledger_.noted() && ledger_.noted()->acknowledged == 511; }, seconds(20)));
  // Limit: the position must be reported within it.
  EXPECT_TRUE(eventually([&] { return ledger_.noted()->acknowledged_ago.has_value(); }, seconds(20)));
}

// Such a message may wait for months until there is room in the quarantine.
TEST_F(NatsSourceTest, AMessageThatIsNotTaken_HoldsBackNothingBehindIt) {
  JetStreamClient client(server_.url());
  client.make_stream("S", {"s.>"});
  client.publish_many("s.a", 1, 100);
  NatsSourceOptions often = options();
  often.check_every = milliseconds(200);
  auto source = start(often);
  const auto kept = pull_some(*source, 1);
  ASSERT_EQ(take(*source, 99), numbers(2, 99));
  // Limit: the position must be reported within it.
  EXPECT_TRUE(eventually([&] { return ledger_.noted() && ledger_.noted()->acknowledged == 101; }, seconds(20)));
  EXPECT_EQ(ledger_.noted()->below, 1u) << "it is still in the stream";
  // Taken after all, it must be known until the server has its acknowledgement.
  server_.freeze();
  (void)source->acknowledge(kept);
  EXPECT_EQ(ledger_.noted()->acknowledged, 1u);
  server_.kill();
  server_.start();
  source.reset();
  source = start(often);
  EXPECT_EQ(take(*source, 1), numbers(1, 1));
}

// By a user who may ask for nothing but what he needs, of a consumer that was made for him or that he makes.
TEST_F(NatsSourceTest, NarrowRightsToAStreamThatIsKeptByInterest_AreEnough) {
  NatsServer server({.extra = R"(authorization { users = [ { user: all, password: p },
      { user: edge, password: p, permissions: { publish: [ "$JS.API.STREAM.INFO.S", "$JS.API.STREAM.MSG.GET.S",
        "$JS.API.CONSUMER.INFO.S.holdfast", "$JS.API.CONSUMER.DURABLE.CREATE.S.holdfast",
        "$JS.API.CONSUMER.MSG.NEXT.S.holdfast", "$JS.ACK.S.holdfast.>" ] } } ] })"});
  const std::string place = server.url().substr(7);
  JetStreamClient client("nats://all:p@" + place);
  StreamRequest request;
  request.name = "S";
  request.subjects = {"s.>"};
  request.retention = "interest";
  client.make_stream(request);
  ConsumerConfig made = slow_reader();
  made.name = "holdfast";
  made.filters.clear();
  client.make_consumer("S", made);
  NatsSourceOptions narrow = options();
  narrow.nats.url = "nats://edge:p@" + place;
  std::uint64_t next = 1;
  for (const bool bind_only : {true, false}) {
    narrow.bind_only = bind_only;
    auto source = start(narrow);
    client.publish_many("s.a", next, 10);
    EXPECT_EQ(take(*source, 10, seconds(10)), numbers(next, 10)) << bind_only;
    ASSERT_TRUE(stop_until_idle(source, client));
    next += 10;
  }
  client.delete_consumer("S", "holdfast");
  auto source = start(narrow);
  ASSERT_TRUE(reaches(*source, SourceState::flowing));
  client.publish_many("s.a", next, 10);
  EXPECT_EQ(take(*source, 10, seconds(10)), numbers(next, 10));
}

class SourceStall : public NatsSourceTest {
 protected:
  std::unique_ptr<NatsSource> start_with_backlog(const std::string& url) {
    client_.make_stream("S", {"s.>"});
    client_.publish_many("s.a", 1, 30);
    NatsSourceOptions quick = options();
    quick.nats.url = url;
    quick.consumer.ack_wait = seconds(1);
    quick.consumer.max_ack_pending = 20;
    quick.look_every = milliseconds(200);
    quick.stall_after = seconds(1);
    return start(quick);
  }
  JetStreamClient client_{server_.url()};
};

TEST_F(SourceStall, AcknowledgementsVanish_RaisesAnAlertUntilProgressResumes) {
  NatsRelay relay(server_.port());
  relay.drop_acks(true);
  auto source = start_with_backlog(relay.url());
  std::vector<Alert> alerts;
  ASSERT_TRUE(eventually([&] {
    take(*source, 30, milliseconds(100));
    alerts = source->status().alerts;
    return !alerts.empty();
  }));
  EXPECT_EQ(alerts[0].code, "source_stalled");
  EXPECT_TRUE(alerts[0].on_hold);
  EXPECT_NE(alerts[0].problem.find("10 pending and 20 unacknowledged"), std::string::npos) << alerts[0].problem;
  relay.drop_acks(false);
  EXPECT_EQ(sorted(take(*source, 10)), numbers(21, 10));
  EXPECT_TRUE(source->status().alerts.empty());
}

TEST_F(SourceStall, BackPressure_RaisesNoAlert) {
  auto source = start_with_backlog(server_.url());
  const auto quiet = [&] { return source->status().alerts.empty(); };
  const auto uncommitted = pull_some(*source, 20);
  EXPECT_TRUE(stays(quiet, seconds(3))) << "a slow commit";
  source->pause(true);
  ASSERT_TRUE(source->acknowledge(uncommitted).ok());
  client_.publish_many("s.a", 31, 500);
  take(*source, 500, seconds(1));  // what had already been requested
  EXPECT_TRUE(stays(quiet, seconds(3))) << "a full spool";
  EXPECT_GT(source->status().pending, 0u);
}

TEST_F(SourceStall, PausedSource_CountsUncommittedMessagesAsPending) {
  auto source = start_with_backlog(server_.url());
  const auto uncommitted = pull_some(*source, 20);
  source->pause(true);
  EXPECT_TRUE(eventually([&] { return source->status().pending == 30; })) << source->status().pending;
  ASSERT_TRUE(source->acknowledge(uncommitted).ok());
  EXPECT_TRUE(eventually([&] { return source->status().pending == 10; })) << source->status().pending;
}

}  // namespace
}  // namespace holdfast
