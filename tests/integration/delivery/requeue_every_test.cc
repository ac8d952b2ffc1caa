// `[spool] requeue_every`: its rounds and payments at given times, and in a running gateway.
#include "appliance/service/config/config_file.h"
#include "appliance/service/periodic_requeue.h"
#include "tests/integration/gateway/custody_scene.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class RequeueEvery : public testing::Test {
 protected:
  RequeueEvery() {
    box.configure(
        {"[[source]]\nname = 'in'\ntype = 'directory'\ndirectory = '" + drop.path() + "'\n" +
             api.table("uplinks = ['wifi', 'sat']") +
             "[[uplink]]\nname = 'wifi'\ninterface = 'wlan0'\n[[uplink]]\nname = 'sat'\nbudget = '5MB/month'\n",
         "journal_bytes = \"8MiB\"\nrequeue_every = '6h'\n"});
    loaded = load_config(box.config_file());
    CHECK(loaded.ok());
    restart();
  }
  void restart() {
    if (requeue) CHECK(requeue->save().ok() && custody->spool->close(system_clock().monotonic() + kPatience).ok());
    requeue.reset();
    custody.reset();
    custody = std::make_unique<Custody>(*open_custody(loaded.config, key));
    requeue = std::make_unique<PeriodicRequeue>(loaded.config, *custody, log, now);
  }
  void quarantine(Reason reason, int count = 1) {
    for (; count > 0; --count) {
      Arrival arrival;
      arrival.envelope.subject = "t.a";
      arrival.envelope.payload.resize(kBytes);
      arrival.identity = {"msg:" + std::to_string(++messages), Strategy::message_id};
      arrival.refused = reason;
      CHECK(custody->spool->put_batch({&arrival, 1}).ok());
    }
  }
  std::uint64_t queued_after(Nanoseconds time, const std::string& uplink = "wifi") {
    now += time;
    for (Nanoseconds pause = 0s; pause == 0s;) pause = *requeue->step(now, 1s, [&](std::size_t) { return uplink; });
    return custody->spool->status().in_custody;
  }
  RetryShare share() const { return custody->uplinks->find("sat")->retry_share().value_or(RetryShare()); }

  static constexpr std::size_t kBytes = 20'000;
  const bool has_crypto = init_crypto();
  const SecretKey key = SecretKey::random();
  TemporaryDirectory drop;
  HubEndpoint api{"api"};
  Appliance box{holdfast_binary(), {}};
  LoadedConfig loaded;
  Log log{LogLevel::warning, ApplianceConfig().log_format};
  std::unique_ptr<Custody> custody;
  std::unique_ptr<PeriodicRequeue> requeue;
  Nanoseconds now = 1h;
  int messages = 0;
};

TEST_F(RequeueEvery, RunningTimeAddsUpAcrossRestarts) {
  quarantine(Reason::no_route);
  EXPECT_EQ(queued_after(4h), 0u);
  now += 24h;
  restart();
  EXPECT_EQ(queued_after(1h), 0u);
  EXPECT_EQ(queued_after(1h), 1u);
  quarantine(Reason::no_route);
  EXPECT_EQ(queued_after(5h), 1u);
  EXPECT_EQ(queued_after(1h), 2u);
}

TEST_F(RequeueEvery, ConflictsAndDamageStay) {
  using enum Reason;
  for (const Reason reason : {conflict, exists_otherwise, duplicate, damaged, bad_row, no_identity}) quarantine(reason);
  EXPECT_EQ(queued_after(6h), 0u);
  for (const Reason reason : {rejected, oversize, unencodable, no_route}) quarantine(reason);
  EXPECT_EQ(queued_after(6h), 4u);
}

TEST_F(RequeueEvery, OnABudget_TakesHalfOfTheRetryShare_AlsoAcrossRestarts) {
  quarantine(Reason::rejected, 12);
  const std::uint64_t queued = queued_after(6h, "sat");
  const RetryShare paid = share();
  EXPECT_GT(queued, 1u);
  EXPECT_GE(paid.used, static_cast<std::int64_t>(2 * kBytes * queued));
  EXPECT_LE(paid.used, paid.bytes / 2);
  EXPECT_EQ(queued_after(6h, ""), queued);
  restart();
  EXPECT_EQ(queued_after(6h, "sat"), queued);
  EXPECT_EQ(queued_after(6h, "wifi"), 12u);
  EXPECT_EQ(share().used, paid.used);
}

TEST(RequeueEveryAtAHub, RepairedTargetGetsTheRecord_AndTheOtherNoRepeat) {
  HubEndpoint warehouse("warehouse"), webhook("webhook");
  CustodyScene scene;
  const std::string targets = warehouse.table() + webhook.table();
  warehouse.answer(400, "telemetry.odd");
  scene.start(targets);
  ASSERT_TRUE(scene.takes(scene.truck, 1, "telemetry.odd"));
  // A rejection is final only after the target has accepted another record.
  std::size_t sent = 1;
  ASSERT_TRUE(eventually([&] {
    return scene.takes(scene.truck, 1) && warehouse.gets(sent++) &&
           scene.status()["quarantine"]["by_reason"]["rejected"].count() == 1;
  }));
  ASSERT_TRUE(eventually([&] { return scene.count("delivered") == sent - 1; }));
  warehouse.answer(HubEndpoint::kAccepts);
  scene.configure(targets, "requeue_every = '1s'");
  ASSERT_EQ(scene.command({"reload"}).code, 0);
  ASSERT_TRUE(eventually([&] { return scene.count("delivered") == sent; })) << scene.gateway.log();
  EXPECT_EQ(warehouse.distinct(), sent);
  EXPECT_EQ(webhook.stored().size(), sent);
  EXPECT_EQ(warehouse.stored().back().header("holdfast-site"), "truck-1");
}

}  // namespace
}  // namespace holdfast
