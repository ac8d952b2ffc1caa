// The rules of appliance/intake/sources/mqtt/RULES.md, with a spool on a simulated disk.
#include "appliance/intake/sources/mqtt/common/recent_messages.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"
#include "appliance/intake/sources/mqtt/subscriber/filter_copies.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

class MqttRecent : public testing::Test {
 protected:
  enum class Sent : std::uint8_t { stored, skipped, failed };

  void SetUp() override { start(); }

  // The previous run ends as in a crash, unless stop() was called.
  void start() {
    world_.forget();
    ASSERT_TRUE(world_.open()) << world_.last_error;
    SpoolGate gate;
    gate.open({world_.spool.get()});
    recent_ = std::make_unique<RecentMessages>(RecentMessages::Settings{"in", "in", state_.path()}, gate);
    connect();
  }
  void stop() {
    recent_->save_at_stop();
    ASSERT_TRUE(world_.close());
  }
  void connect() { recent_->begin_connection(client_, ++connection_); }

  Sent send(MqttPublish publish, const std::string& payload) {
    publish.topic = "pump/7.1";
    publish.payload.assign(payload.begin(), payload.end());
    publish.properties.user = {{"Unit", "bar"}};
    publish.properties.content_type = "text/plain";
    RecentMessages::Message seen = RecentMessages::describe(publish, client_, connection_, publish.retain);
    seen.awaits_release = publish.qos == 2;
    seen.most_replays = 1;
    if (const auto match = recent_->find(seen)) {
      if (match->is_replay) recent_->remember_replay(seen);
      return Sent::skipped;
    }
    Arrival arrival;
    arrival.envelope = incoming_of(std::move(publish), "in", "token", origins_, "pump").envelope;
    recent_->remember(seen, arrival.envelope.origin);
    arrival.identity = std::get<Identity>(identify({Strategy::request}, "s", arrival.envelope));
    arrival.route = world_.route;
    const bool is_stored = accepts_ && world_.spool->put_batch({&arrival, 1}).ok();
    recent_->settle(RecentMessages::serial_of(arrival.envelope.origin), is_stored);
    return is_stored ? Sent::stored : Sent::failed;
  }
  Sent send(int id, bool dup = false, const std::string& payload = "1") {
    return send({.qos = 1, .packet_id = static_cast<std::uint16_t>(id), .dup = dup}, payload);
  }
  void send_all(int first, int last) {
    for (int id = first; id <= last; ++id) ASSERT_EQ(send(id), Sent::stored) << id;
  }
  bool is_resend(int id, const std::string& payload = "1") { return send(id, true, payload) == Sent::skipped; }
  bool is_replay(const std::string& payload) { return send({.retain = true}, payload) == Sent::skipped; }
  std::vector<DueRecord> due() {
    DueCursor cursor;
    return *world_.spool->due(world_.hub, Drain::fifo, cursor, 100'000, std::size_t{1} << 30);
  }
  std::string file() const { return state_ / source_state_name("in+recent"); }

  SpoolWorld world_;
  const TemporaryDirectory state_;
  const std::uint64_t client_ = RecentMessages::client_of("token", "pump");
  std::uint64_t connection_ = 0;
  bool accepts_ = true;
  OriginCounter origins_;
  std::unique_ptr<RecentMessages> recent_;
};

TEST_F(MqttRecent, Resend_NeedsDupTheSameContentAndSixteenEarlierIds) {
  send_all(1, 16);
  connect();
  EXPECT_FALSE(is_resend(16));
  send_all(101, 120);
  connect();
  EXPECT_TRUE(is_resend(119));
  EXPECT_FALSE(is_resend(121));
  connect();
  EXPECT_TRUE(is_resend(120));
  EXPECT_FALSE(is_resend(121, "2"));
  send_all(122, 140);
  EXPECT_EQ(send(140), Sent::stored);
}

TEST_F(MqttRecent, ClientThatReusesIds_LosesNothing) {
  for (const int ids : {1, 2, 16, 20, 255}) {
    for (const bool crashes : {false, true}) {
      send_all(1, ids);
      send_all(1, ids);
      crashes ? start() : connect();
      for (int id = 1; id <= ids; ++id) ASSERT_FALSE(is_resend(id)) << id << " of " << ids;
    }
  }
}

TEST_F(MqttRecent, ClientThatCountsAnewAfterALongRun_LosesNothing) {
  send_all(40'000, 40'020);
  send_all(30, 30);
  connect();
  EXPECT_FALSE(is_resend(30));
  send_all(31, 60);
  send_all(60, 60);
  start();
  EXPECT_FALSE(is_resend(59)) << "the journal shows that the run has ended";
}

TEST_F(MqttRecent, ConnectionWithoutAMessage_EndsTheRun) {
  send_all(1, 30);
  connect();
  connect();
  EXPECT_FALSE(is_resend(30));
}

TEST_F(MqttRecent, IdsThatWrap_ContinueTheRun) {
  send_all(65'500, 65'535);
  send_all(1, 2);
  connect();
  EXPECT_TRUE(is_resend(65'535));
  EXPECT_TRUE(is_resend(2));
  start();
  EXPECT_FALSE(is_resend(1)) << "the client may have restarted just before the crash";
}

TEST_F(MqttRecent, DeclinedMessage_IsStoredWhenItIsResent_AndEndsNoRun) {
  send_all(1, 20);
  accepts_ = false;
  ASSERT_EQ(send(21), Sent::failed);
  accepts_ = true;
  send_all(22, 22);
  connect();
  EXPECT_FALSE(is_resend(21));
  EXPECT_TRUE(is_resend(22));
}

TEST_F(MqttRecent, DeliveredRecord_IsStillKnown_AfterCrashesAndStops) {
  send_all(1, 20);
  for (const DueRecord& record : due()) {
    const Settlement delivered{record.sequence, Fate::delivered, Reason::none, {}};
    ASSERT_TRUE(world_.spool->settle(world_.hub, {&delivered, 1}).ok());
  }
  ASSERT_TRUE(world_.pass(kNamesRemoved));
  for (const bool stops : {false, false, true, false, true, true}) {
    if (stops) stop();
    start();
    EXPECT_TRUE(is_resend(20));
  }
  EXPECT_TRUE(due().empty());
}

TEST_F(MqttRecent, PowerCutAtEveryStep_LeavesEachMessageOnce) {
  send_all(1, 17);
  int id = 17;
  for (const Loss loss : {Loss::drop_all, Loss::keep_all}) {
    for (std::uint64_t step = 1; step <= 12; ++step) {
      world_.fs.fail_at(world_.fs.steps() + step, {FaultKind::power_cut, true, false});
      const int first = id + 1;
      while (send(++id) == Sent::stored) {
      }
      world_.forget();
      world_.fs.lose_power(loss);
      world_.fs.clear_faults();
      start();
      for (int again = first; again <= id; ++again) ASSERT_NE(send(again, true), Sent::failed);
      ASSERT_EQ(due().size(), static_cast<std::size_t>(id)) << step;
    }
  }
}

TEST_F(MqttRecent, FileThatTheJournalDoesNotContinue_IsIgnored) {
  send_all(1, 20);
  start();
  send_all(1, 3);
  ASSERT_TRUE(world_.close());  // empties the journal
  start();
  EXPECT_FALSE(is_resend(20));
}

TEST_F(MqttRecent, DamagedFile_LosesNoMessage) {
  send_all(1, 20);
  stop();
  const SourceStateFile saved(state_.path(), "in+recent", "mqtt recent 1");
  const std::vector<std::string> whole = *saved.load();
  ASSERT_EQ(whole.size(), 3U);
  for (std::size_t size = 0; size < whole[1].size(); size += 5) {
    ASSERT_TRUE(saved.save({whole[0], whole[1].substr(0, size), whole[1].substr(size)}).ok());
    start();
    EXPECT_FALSE(is_resend(20, "2"));
    stop();
  }
  std::ofstream(file()) << "damaged";
  start();
  EXPECT_FALSE(std::filesystem::exists(file()));
}

TEST_F(MqttRecent, Qos2Message_IsKnownUntilItsRelease_AlsoAfterAStop) {
  const MqttPublish first{.qos = 2, .packet_id = 1}, again{.qos = 2, .packet_id = 1, .dup = true};
  ASSERT_EQ(send(first, "1"), Sent::stored);
  stop();
  start();
  EXPECT_EQ(send(again, "1"), Sent::skipped);
  recent_->release(client_, 1);
  start();
  EXPECT_EQ(send(again, "1"), Sent::stored) << "it is the next message, whose first copy the crash has lost";
  recent_->release(client_, 1);
  EXPECT_EQ(send(again, "1"), Sent::stored);
}

TEST_F(MqttRecent, Qos2Message_OfARun_IsKnownAfterACrash) {
  for (std::uint16_t id = 1; id <= 17; ++id) {
    recent_->release(client_, static_cast<std::uint16_t>(id - 1));
    ASSERT_EQ(send({.qos = 2, .packet_id = id}, "1"), Sent::stored);
  }
  start();
  EXPECT_EQ(send({.qos = 2, .packet_id = 17, .dup = true}, "1"), Sent::skipped);
}

TEST_F(MqttRecent, OriginalThatArrivesAfterItsResend_IsSkipped) {
  send_all(1, 20);
  connect();
  EXPECT_FALSE(is_resend(21));
  --connection_;
  EXPECT_EQ(send(21), Sent::skipped);
}

TEST_F(MqttRecent, RetainedMessage_IsSkippedOnceInEachLaterConnection) {
  EXPECT_FALSE(is_replay("on"));
  EXPECT_FALSE(is_replay("on"));
  connect();
  EXPECT_TRUE(is_replay("on"));
  EXPECT_FALSE(is_replay("on"));
  start();
  EXPECT_FALSE(is_replay("off")) << "it was queued";
  EXPECT_TRUE(is_replay("off"));
  stop();
  start();
  EXPECT_TRUE(is_replay("off"));
  connect();
  accepts_ = false;
  EXPECT_FALSE(is_replay("on"));
  EXPECT_FALSE(is_replay("on")) << "it is not stored";
}

TEST(MqttFilterCopies, EachMessage_KeepsOneCopy) {
  FilterCopies copies;
  const auto is_copy = [&](const std::vector<std::uint32_t>& ids, std::uint8_t payload = 1, bool is_stored = false) {
    return copies.is_copy({.topic = "a", .properties = {.subscription_ids = ids}, .payload = {payload}}, is_stored);
  };
  for (int message = 0; message < 2; ++message) {
    EXPECT_FALSE(is_copy({1}));
    EXPECT_TRUE(is_copy({2}));
  }
  EXPECT_FALSE(is_copy({2, 1}));
  EXPECT_FALSE(is_copy({}));
  EXPECT_FALSE(is_copy({3}, 2));
  EXPECT_FALSE(is_copy({1}, 2, true));
  EXPECT_TRUE(is_copy({3}, 2));
}

}  // namespace
}  // namespace holdfast
