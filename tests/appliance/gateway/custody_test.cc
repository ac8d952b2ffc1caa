// A gateway with a spool, without a network: its configuration, its sink on the simulated disk, and its alerts.
#include <gtest/gtest.h>

#include "appliance/gateway/custody/bundle_source.h"
#include "appliance/gateway/status/custody_status.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/seed.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

LoadedGatewayConfig custody_config(const std::string& more) {
  return parse_gateway_config(
      "[gateway]\nkey_files = ['g']\ndevices = 'd'\n[spool]\nkey_file = 'k'\n"
      "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = 'out'\n" +
          more,
      "/srv/hub");
}

TEST(CustodyConfig, HasAHubsDefaults) {
  const LoadedGatewayConfig loaded = custody_config("");
  ASSERT_TRUE(loaded.ok()) << loaded.errors[0].text;
  const GatewayConfig& config = loaded.config;
  EXPECT_EQ(spool_directory(config), "/srv/hub/gateway-state/custody/spool");
  EXPECT_EQ(config.parts.directory, "/srv/hub/gateway-state/parts");
  EXPECT_EQ(config.spool.limits.max_record_bytes, 128u << 20);
  EXPECT_EQ(config.targets[0].order, Drain::priority);
  EXPECT_TRUE(config.targets[0].has_fast_link);
  EXPECT_EQ(config.spool.linger, std::chrono::seconds(10));
  EXPECT_EQ(custody_config("order = 'fifo'").config.targets[0].order, Drain::fifo);
}

TEST(CustodyConfig, TakesADevicesSettings_ExceptThoseThatTheDeviceDecides) {
  const std::string route = "[[route]]\nsubjects = ['>']\ntargets = ['out']\n";
  using Texts = std::vector<std::string>;
  for (const std::string& keys : Texts{"keep_order = true", "fresh_share = '20%'", route + "expire_after = '1d'"})
    EXPECT_TRUE(custody_config(keys).ok()) << keys;
  for (const std::string& keys : Texts{"uplinks = ['a']", "[[source]]", "[[uplink]]", route + "priority = 'high'",
                                       route + "identity = 'payload_hash'", "keep_order = true\nfresh_share = '20%'"})
    EXPECT_FALSE(custody_config(keys).ok()) << keys;
}

class CustodySink : public testing::Test {
 protected:
  using Opened = std::shared_ptr<const AuthenticBundle>;
  using Keys = std::multiset<std::string>;

  void SetUp() override {
    write_key_pair(files_ / "key", key_);
    replace_file(files_ / "devices", first_.line() + second_.line());
    auto made = Authenticator::create({files_ / "key"}, files_ / "devices");
    ASSERT_TRUE(made.ok());
    authenticator_ = std::move(*made);
  }

  Opened bundle(TestDevice& device, const std::vector<std::string>& subjects, std::size_t bytes = 100,
                Priority priority = kNormalPriority) const {
    std::vector<DueRecord> records = device.records(subjects, std::string(bytes, 'x'));
    for (DueRecord& record : records) record.priority = priority;
    return std::get<std::shared_ptr<AuthenticBundle>>(authenticator_->open(device.seal(key_, records)));
  }

  static Router router_of(const SpoolWorld& world) { return Router({RouteRule{{"routed"}, world.route}}); }

  // Returns the keys that got a receipt. Those of unrouted records are all "quarantined".
  static Keys store_all(SpoolWorld& world, const std::vector<Opened>& bundles) {
    const Router router = router_of(world);
    BundleStore store(*world.spool, router, world.options.limits);
    Keys confirmed;
    for (const Opened& one : bundles) {
      const std::vector<Outcome> outcomes = store.store(one);
      for (std::size_t index = 0; index < outcomes.size(); ++index) {
        const DueRecord& record = one->content.records[index];
        if (is_accepted(outcomes[index]))
          confirmed.insert(record.envelope.subject == "routed" ? record.key : "quarantined");
      }
    }
    return confirmed;
  }

  static Keys kept(SpoolWorld& world) {
    EXPECT_TRUE(world.settle_down()) << world.last_error;
    Keys keys;
    for (DueCursor cursor;;) {
      const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 100, 1u << 30);
      if (!due || due->empty()) break;
      for (const DueRecord& record : *due) {
        EXPECT_TRUE(record.key.starts_with("seq:" + record.site(world.options.site))) << record.key;
        keys.insert(record.key);
      }
    }
    // A write that was interrupted before its receipt may leave a torn file, which is no copy of the record (R86).
    const auto rows = world.spool->list_quarantine(0, 100);
    CHECK(rows.ok());
    for (const QuarantinedRecord& row : *rows) {
      EXPECT_NE(row.reason, Reason::conflict);
      const auto read = world.spool->read(row);
      if (read && std::holds_alternative<OpenedRecord>(*read)) keys.insert("quarantined");
    }
    return keys;
  }

  const TemporaryDirectory files_;
  const KeyPair key_ = new_key_pair();
  TestDevice first_{"first"}, second_{"second"};
  std::unique_ptr<Authenticator> authenticator_;
};

TEST_F(CustodySink, FaultAtAnyStep_LosesNoRecordWithAReceipt_AndResendsAddNothing) {
  // The journal, the quarantine, and a record that is too large for the journal.
  const std::vector<Opened> bundles{bundle(first_, {"routed", "routed"}), bundle(second_, {"routed", "other"}),
                                    bundle(first_, {"routed"}, 100'000), bundle(second_, {"routed"})};
  const std::uint64_t seed = test_seed();
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::io, FaultKind::full}) {
    bool has_struck = true;
    for (std::uint64_t step = 1; has_struck; ++step) {
      SCOPED_TRACE(fmt::format("fault {} at step {}", static_cast<int>(kind), step));
      SpoolWorld world;
      ASSERT_TRUE(world.open());
      const std::uint64_t at = world.fs.steps() + step;
      world.fs.fail_at(at, {kind});
      const Keys confirmed = store_all(world, bundles);
      has_struck = world.fs.steps() >= at;
      ASSERT_TRUE(has_struck || confirmed.size() == 6);
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(seed + step);

      ASSERT_TRUE(world.open()) << world.last_error;
      ASSERT_TRUE(std::ranges::includes(kept(world), confirmed));
      const Keys all = store_all(world, bundles);
      ASSERT_EQ(all.size(), 6u);
      ASSERT_EQ(kept(world), all);
      ASSERT_LE(world.spool->status().quarantined, confirmed.contains("quarantined") ? 1u : 2u);
    }
  }
}

TEST_F(CustodySink, TornQuarantineFile_DoesNotMakeTheResendADuplicate) {
  // The record has several pages, so that its header can survive without its body.
  const std::vector<Opened> bundles{bundle(first_, {"other"}, 10'000)};
  const std::uint64_t seed = test_seed();
  for (std::uint64_t round = 0; round < 100; ++round) {
    SCOPED_TRACE(round);
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    world.fs.fail_at(world.fs.steps() + 1 + round % 5, {FaultKind::power_cut});
    (void)store_all(world, bundles);
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(seed + round);

    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_EQ(store_all(world, bundles), Keys{"quarantined"});
    ASSERT_EQ(kept(world), Keys{"quarantined"});
  }
}

// A random power loss seldom keeps the name and the header, and damages the body.
TEST_F(CustodySink, TornQuarantineFileWithItsHeader_DoesNotMakeTheResendADuplicate) {
  const std::vector<Opened> bundles{bundle(first_, {"other"}, 10'000)};
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  world.fs.observe([&](std::uint64_t step, std::string_view verb, std::string_view path) {
    if (verb == "sync" && path.starts_with("quarantine/")) world.fs.fail_at(step + 1, {FaultKind::power_cut});
  });
  ASSERT_EQ(store_all(world, bundles), Keys{});
  world.fs.observe({});
  world.forget();
  world.fs.clear_faults();
  world.fs.lose_power(Loss::keep_all);
  world.fs.flip(world.fs.files("quarantine/").at(0), 5'000);

  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_EQ(store_all(world, bundles), Keys{"quarantined"});
  ASSERT_EQ(kept(world), Keys{"quarantined"});
}

TEST_F(CustodySink, TornRecordFile_DoesNotMakeTheResendADuplicate) {
  const std::vector<Opened> bundles{bundle(first_, {"routed"}, 100'000)};
  const Keys key{bundles[0]->content.records[0].key};
  std::uint64_t steps_to_write = 0;
  {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    world.fs.observe([&, start = world.fs.steps()](std::uint64_t step, std::string_view verb, std::string_view path) {
      if (verb == "write" && path.ends_with(".rec")) steps_to_write = step - start;
    });
    ASSERT_EQ(store_all(world, bundles), key);
    ASSERT_GT(steps_to_write, 0u);
  }
  const std::uint64_t seed = test_seed();
  for (std::uint64_t round = 0; round < 200; ++round) {
    SCOPED_TRACE(round);
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    world.fs.fail_at(world.fs.steps() + steps_to_write + 1, {FaultKind::power_cut});
    ASSERT_EQ(store_all(world, bundles), Keys{});
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(seed + round);

    ASSERT_TRUE(world.open()) << world.last_error;
    // The resend may come before or after the files have been compared with the index.
    ASSERT_TRUE(round % 4 == 0 || world.settle_down());
    ASSERT_EQ(store_all(world, bundles), key);
    ASSERT_EQ(kept(world), key);
  }
}

TEST_F(CustodySink, FullQuarantine_HoldsOnlyTheRecordsThatNeedIt) {
  SpoolWorld world;
  world.options.limits.quarantine_max_bytes = 20'000;
  ASSERT_TRUE(world.open());
  const Router router = router_of(world);
  BundleStore store(*world.spool, router, world.options.limits);
  (void)store.store(bundle(first_, {"other", "other", "other"}, 10'000));
  EXPECT_EQ(words_of(store.store(bundle(first_, {"other", "routed"}, 10'000))), "hold_lane:gateway_busy delivered");
}

TEST_F(CustodySink, UrgentBundlePassesOthers_AndAStopConfirmsNothing) {
  BundleInbox inbox{SpoolLimits()};
  std::vector<std::string> receipts;
  const auto note = [&](const std::vector<Outcome>& outcomes) { receipts.push_back(words_of(outcomes)); };
  const BundleSink::Interim interim = inbox.submit(bundle(first_, {"reading"}), note);
  (void)inbox.submit(bundle(second_, {"alarm"}, 1, 0), note);
  EXPECT_EQ(inbox.take(1).at(0).envelope.subject, "alarm");
  EXPECT_EQ(words_of(interim().value_or(std::vector<Outcome>())), "hold_target:gateway_busy");
  EXPECT_TRUE(receipts.empty());
  inbox.close();
  (void)inbox.submit(bundle(first_, {"late"}), note);
  EXPECT_EQ(receipts, std::vector<std::string>(3, "hold_target:gateway_busy"));
  EXPECT_FALSE(interim().has_value());
}

TEST_F(CustodySink, BundlesShareACommit_WhichIsShortWhileRecordsAreQuarantined) {
  BundleInbox inbox{SpoolLimits()};
  inbox.note_space({});
  for (int count = 0; count < 10; ++count)
    (void)inbox.submit(bundle(first_, std::vector<std::string>(50, "reading")), [](const std::vector<Outcome>&) {});
  const auto commit = [&](VerdictKind kind) {
    std::vector<Incoming> records = inbox.take(200);
    for (Incoming& record : records) record.verdict.kind = kind;
    inbox.conclude(records, true);
    return records.size();
  };
  EXPECT_EQ(commit(VerdictKind::refused), 200u);
  EXPECT_EQ(commit(VerdictKind::accepted), 32u);
  EXPECT_EQ(commit(VerdictKind::accepted), 200u);
}

TEST_F(CustodySink, TakenRecord_IsNotKeptTwiceDuringItsCommit) {
  BundleInbox inbox{SpoolLimits()};
  const Opened photo = bundle(first_, {"photo"}, 100'000);
  std::string receipt;
  (void)inbox.submit(photo, [&](const std::vector<Outcome>& outcomes) { receipt = words_of(outcomes); });
  std::vector<Incoming> records = inbox.take(1);
  EXPECT_EQ(photo.use_count(), 1);
  records.at(0).verdict.sequence = 1;
  inbox.conclude(records, true);
  EXPECT_EQ(receipt, "delivered");
}

TEST(CustodyShares, SiteIsHeldWhileItHasAddedMoreThanIsFree_ByTheNearestLimit) {
  SiteShares shares;
  shares.note_stored("early", 1'000'000'000);
  shares.note_fill(0.52, true);
  shares.note_stored("photos", 1'000'000);
  for (int count = 0; count < 100; ++count) shares.note_stored("readings", 10);
  shares.note_fill(0.75, true);
  EXPECT_TRUE(shares.sites_over().empty());
  shares.note_fill(0.8, true);
  EXPECT_EQ(shares.sites_over(), std::vector<std::string>{"photos"});
  shares.note_fill(0.8, false);
  EXPECT_EQ(shares.sites_over(), std::vector<std::string>{"readings"});
  shares.note_fill(0.5, false);
  shares.note_fill(0.99, false);
  EXPECT_TRUE(shares.sites_over().empty());
}

TEST(CustodyAlerts, TargetThatNeverAnswers_IsNamedBeforeItsTimeout) {
  ApplianceStatus status;
  TargetStatus& queue = status.spool.targets.emplace_back();
  ForwarderStatus& target = status.targets.emplace_back().status;
  queue.name = target.target = "webhook";
  queue.active = true;
  queue.waiting_records = 5;
  target.state = ForwarderState::flowing;
  target.step_entered = 1h;
  SilentTargets silent;
  const auto is_down_after = [&](Nanoseconds time) {
    status.monotonic = status.uptime = 1h + time;
    status.gateway_alerts.clear();
    silent.add_alerts(status, status.gateway_alerts);
    return with_custody({}, status).targets.at(0).accepts_nothing;
  };
  EXPECT_FALSE(is_down_after(0s));
  EXPECT_FALSE(is_down_after(29s));
  ASSERT_TRUE(is_down_after(30s));
  EXPECT_EQ(status.gateway_alerts.at(0).about, "webhook");
  target.last_delivered = 1h + 31s;
  EXPECT_FALSE(is_down_after(32s));
}

}  // namespace
}  // namespace holdfast
