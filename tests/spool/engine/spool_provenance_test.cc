// A spool that stores the records of other devices: their keys, the format version, and power loss.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "spool/format/manifest.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

struct HubSpool : SpoolWorld {
  HubSpool() { EXPECT_TRUE(open()) << last_error; }

  Arrival from(const std::string& site, std::uint64_t number, const std::string& content = "") const {
    Arrival arrival = message(number, content);
    arrival.identity = std::get<Identity>(identify({}, site, arrival.envelope));
    arrival.envelope.provenance = Provenance{site, {number + 70, 12'345, number % 2 == 0}};
    arrival.priority = 1;
    return arrival;
  }
  VerdictKind store(const Arrival& arrival) const { return spool->put_batch({&arrival, 1})->front().kind; }
  bool requeue_all() const {
    RecordFilter all;
    all.everything = true;
    return spool->requeue(all, [&](const Envelope&) { return NewWay(route, Identity{"msg:of-the-hub"}); }).ok();
  }
  std::map<std::string, DueRecord> due_by_key() const {
    DueCursor cursor;
    const auto due = spool->due(hub, Drain::fifo, cursor, 1000, 1U << 20U);
    std::map<std::string, DueRecord> records;
    for (const DueRecord& record : *due) EXPECT_TRUE(records.emplace(record.key, record).second) << record.key;
    return records;
  }
  bool knows_stream(const std::string& stream) const { return !spool->last_committed(stream, 1000)->empty(); }
};

TEST(SpoolProvenance, OnlySuchARecord_MarksTheSpoolAsAHubs_AlsoAfterARename) {
  HubSpool world;
  ASSERT_TRUE(world.put(1, 3));
  EXPECT_FALSE(world.spool->serves_other_devices());
  EXPECT_EQ(world.store(world.from("boat-1", 1)), VerdictKind::accepted);
  world.forget();
  world.options.site = "office";
  ASSERT_TRUE(world.open());
  EXPECT_TRUE(world.spool->serves_other_devices());
  EXPECT_EQ(world.store(world.from("boat-2", 2)), VerdictKind::accepted) << "not a repeat of the former site's record";
}

TEST(SpoolProvenance, DevicesWithEqualStreamPositions_AreKeptApart_AndResendsAreDropped) {
  HubSpool world;
  // The last has the spool's own site.
  const std::vector arrivals{world.from("boat-1", 1), world.from("boat-2", 1), world.from("truck-07", 1)};
  for (const Arrival& arrival : arrivals) {
    EXPECT_EQ(world.store(arrival), VerdictKind::accepted);
    EXPECT_EQ(world.store(arrival), VerdictKind::duplicate);
    world.forget();
    ASSERT_TRUE(world.open() && world.close() && world.open() && world.settle_down());
  }
  ASSERT_EQ(world.deliver(world.hub), 3);
  ASSERT_TRUE(world.close() && world.open() && world.settle_down());
  for (const Arrival& arrival : arrivals) EXPECT_EQ(world.store(arrival), VerdictKind::duplicate);
  EXPECT_FALSE(world.knows_stream("TELEMETRY"));
}

TEST(SpoolProvenance, OtherContentUnderAKnownKey_IsQuarantinedOnce) {
  HubSpool world;
  world.store(world.from("boat-1", 1));
  const Arrival of_clone = world.from("boat-1", 1, "other");
  EXPECT_EQ(world.store(of_clone), VerdictKind::conflict);
  EXPECT_EQ(world.store(of_clone), VerdictKind::duplicate);
  const auto quarantined = world.spool->list_quarantine(0, 10);
  ASSERT_EQ(quarantined->size(), 1U);
  EXPECT_EQ(quarantined->front().reason, Reason::conflict);
  EXPECT_EQ(world.spool->show_quarantined(quarantined->front().id.hex())->body.envelope, of_clone.envelope);
}

// The NATS source detects a rollback of its stream by these positions.
TEST(SpoolProvenance, PositionInTheStreamThatBroughtIt_IsRemembered_AlsoOfAResend) {
  HubSpool world;
  Arrival arrival = world.from("boat-1", 1);
  for (const std::uint64_t position : {5U, 6U}) {
    arrival.envelope.provenance = Provenance{"boat-1", {}, {"FLEET", position, 9}};
    EXPECT_EQ(world.store(arrival), position == 5 ? VerdictKind::accepted : VerdictKind::duplicate);
    world.forget();
    ASSERT_TRUE(world.open());
    EXPECT_EQ(world.spool->last_committed("FLEET", 1000)->at(0).sequence, position);
  }
}

// One for each way to the disk: the journal, the quarantine, and a file of its own. `first` comes first.
std::vector<Arrival> arrivals_of_each_kind(const HubSpool& world, int first) {
  std::vector arrivals{world.from("boat-1", 1), world.from("boat-1", 2), world.from("boat-1", 3),
                       world.from("boat-2", 1)};
  arrivals[1].refused = Reason::no_route;
  arrivals[1].identity.key = refused_key("boat-1", arrivals[1].envelope);  // a device can requeue under such a key
  arrivals[2].envelope.payload.resize(70'000);
  std::rotate(arrivals.begin(), arrivals.begin() + first, arrivals.end());
  return arrivals;
}

void expect_kept_after_power_loss(HubSpool& world, std::span<const Arrival> arrivals, std::size_t acknowledged) {
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_FALSE(world.knows_stream("TELEMETRY"));
  ASSERT_TRUE(world.settle_down() && world.requeue_all()) << world.last_error;
  const auto due = world.due_by_key();
  ASSERT_TRUE(due.empty() || world.spool->serves_other_devices());
  for (std::size_t i = 0; i < arrivals.size(); ++i) {
    const auto found = due.find(arrivals[i].identity.key);
    ASSERT_TRUE(found != due.end() || i >= acknowledged) << "record " << i << " is lost";
    if (found == due.end()) continue;
    Envelope expected = arrivals[i].envelope;
    if (found->second.envelope.reading.first_sequence != 0)  // it was requeued
      expected.reading.first_sequence = expected.provenance->accepted.sequence;
    ASSERT_EQ(found->second.envelope, expected);
    ASSERT_EQ(found->second.priority, arrivals[i].priority);
    ASSERT_EQ(world.store(arrivals[i]), VerdictKind::duplicate);
  }
}

TEST(SpoolProvenance, PowerLossAtEveryStep_NoAcknowledgedRecordIsLostOrChanged) {
  for (const auto& scenario : {std::pair(Loss::drop_all, 0), {Loss::keep_names, 1}, {Loss::random, 2}}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; step += sweep_stride()) {
      SCOPED_TRACE(fmt::format("step {}, scenario {}", step, scenario.second));
      HubSpool world;
      const std::vector<Arrival> arrivals = arrivals_of_each_kind(world, scenario.second);
      world.fs.fail_at(world.fs.steps() + step, {});
      std::size_t acknowledged = 0;
      while (acknowledged < arrivals.size() && world.spool->put_batch({&arrivals[acknowledged], 1}).ok())
        ++acknowledged;
      finished = acknowledged == arrivals.size() && world.requeue_all() && world.close();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(scenario.first);
      ASSERT_NO_FATAL_FAILURE(expect_kept_after_power_loss(world, arrivals, acknowledged));
    }
  }
}

SiteCensus census_of(const HubSpool& world, SiteCensus census = {}) {
  EXPECT_TRUE(world.spool->count_by_site(census).ok());
  return census;
}

void store_of_two_sites(const HubSpool& world, std::uint64_t first, std::uint64_t count) {
  for (std::uint64_t number = first; number < first + count; ++number)
    ASSERT_EQ(world.store(world.from(number % 2 == 0 ? "boat-1" : "boat-2", number)), VerdictKind::accepted);
}

TEST(SpoolCensus, FollowsEachSite_ThroughTheJournalFilesAndTheQuarantine) {
  HubSpool world;
  store_of_two_sites(world, 2, 6);
  SiteCensus census = census_of(world);
  EXPECT_EQ(census.sites.at("boat-1"), (SiteHoldings{3, 0, Nanoseconds(12'345)}));
  EXPECT_EQ(census.sites.at("boat-2"), (SiteHoldings{3, 0, Nanoseconds(0)})) << "its times are not trusted";

  ASSERT_TRUE(world.pass(std::chrono::minutes(11)));
  ASSERT_EQ(world.spool->status().in_files, 6U);
  store_of_two_sites(world, 8, 2);
  census = census_of(world, census);
  EXPECT_EQ(census.sites.at("boat-1").waiting, 4U);

  ASSERT_EQ(world.deliver(world.hub, 1), 1);
  ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
  census = census_of(world, census);
  ASSERT_TRUE(world.pass(kSettlementsWritten));
  census = census_of(world, census);
  EXPECT_EQ(census.sites.at("boat-1").waiting, 3U);
  EXPECT_EQ(census.sites.at("boat-2"), (SiteHoldings{3, 1, Nanoseconds(0)}));

  ASSERT_TRUE(world.requeue_all());
  census = census_of(world, census);
  EXPECT_EQ(census.sites.at("boat-2"), (SiteHoldings{4, 0, Nanoseconds(0)}));
  EXPECT_EQ(census.unattributed, 0U);
}

constexpr std::chrono::seconds kPieceAccepted(5000);

// `began` is the header of a closing piece, which lacks it if that is empty. A data piece has none.
void store_piece(const HubSpool& world, std::uint64_t number, const std::optional<std::string>& began = {}) {
  Arrival piece = world.from("boat-1", number);
  piece.envelope.provenance = Provenance{"boat-1", {number, Nanoseconds(kPieceAccepted).count(), true}};
  piece.envelope.headers.push_back({"Holdfast-Piece", "any"});
  if (began) piece.envelope.payload.clear();
  if (began && !began->empty()) piece.envelope.headers.push_back({"Holdfast-Began", *began});
  ASSERT_EQ(world.store(piece), VerdictKind::accepted);
}

TEST(SpoolCensus, LargeFiles_HoldTheSiteAtTheStartOfTheOldest_WhileSomePieceAlwaysWaits) {
  HubSpool world;
  SiteCensus census;
  const auto oldest_after = [&](std::size_t delivered) {
    EXPECT_GT(world.deliver(world.hub, delivered), 0);
    EXPECT_TRUE(world.pass(kSettlementsWritten));
    census = census_of(world, census);
    return census.sites.at("boat-1").oldest;
  };
  store_piece(world, 1);
  store_piece(world, 2, "1000");
  store_piece(world, 3);
  store_piece(world, 4, "2000");
  store_piece(world, 5);
  EXPECT_EQ(oldest_after(1), std::chrono::seconds(1000));
  EXPECT_EQ(oldest_after(1), std::chrono::seconds(2000));
  EXPECT_EQ(oldest_after(2), kPieceAccepted) << "the device has the closing piece, and reports that file's start";
}

TEST(SpoolCensus, LargeFileWithoutAValidStart_ProvesNoTime_AndNoStartIsLaterThanItsPiece) {
  for (const std::string began : {"", "soon", "-1", "99999999999999999999", "6000"}) {
    const HubSpool world;
    store_piece(world, 1, began);
    EXPECT_EQ(census_of(world).sites.at("boat-1").oldest, began == "6000" ? kPieceAccepted : std::chrono::seconds(0))
        << began;
  }
}

TEST(SpoolCensus, PowerLossAtEveryStep_EachRecordIsHeldOrCountedAsDropped) {
  for (const Loss loss : {Loss::drop_all, Loss::random}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; step += sweep_stride()) {
      SCOPED_TRACE(step);
      HubSpool world;
      world.route = *world.spool->route_number({{world.hub}}, std::chrono::minutes(1));
      world.spool->set_configured_routes({world.route});
      store_of_two_sites(world, 2, 6);
      ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
      ASSERT_TRUE(world.settle_down());
      world.fs.fail_at(world.fs.steps() + step, {});
      RecordFilter all, one_site;
      all.everything = true;
      one_site.site = "boat-1";
      finished = world.spool->drop_quarantined(all, false).ok() && world.spool->discard(one_site, false).ok() &&
                 world.pass(std::chrono::minutes(2)) && world.pass(std::chrono::minutes(2));
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(loss);
      ASSERT_TRUE(world.open()) << world.last_error;
      SiteCensus census = census_of(world);
      for (const char* site : {"boat-1", "boat-2"}) {
        const SiteHoldings held = census.sites[site];
        ASSERT_EQ(held.waiting + held.quarantined + world.spool->dropped_of(site), 3U) << site;
        ASSERT_TRUE(!finished || world.spool->dropped_of(site) == 3) << site;
      }
      ASSERT_EQ(census.unattributed, 0U);
    }
  }
}

// Each memo is the number of records that are settled once the delivery after it is.
bool deliver_with_memos(SpoolWorld& world, std::uint8_t& settled) {
  const auto deliver_two = [&] {
    world.spool->set_memo({settled += 2});
    return world.deliver(world.hub, 2) == 2;
  };
  // From the journal, with the next commit and alone; then from files.
  return world.put(1, 4) && deliver_two() && world.put(5, 4) && deliver_two() && world.pass(2 * kSettlementsWritten) &&
         world.pass(std::chrono::minutes(11)) && deliver_two() && world.pass(2 * kSettlementsWritten);
}

TEST(SpoolMemo, PowerLossAtEveryStep_KeepsTheMemoOfEachRemovedRecord) {
  for (const Loss loss : {Loss::drop_all, Loss::random}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; step += sweep_stride()) {
      SCOPED_TRACE(step);
      HubSpool world;
      world.fs.fail_at(world.fs.steps() + step, {});
      std::uint8_t settled = 0;
      finished = deliver_with_memos(world, settled);
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(loss);
      ASSERT_TRUE(world.open()) << world.last_error;
      const Bytes memo = world.spool->memo();
      const std::uint64_t delivered = world.spool->status().totals.delivered;
      ASSERT_GE(memo.empty() ? 0U : memo[0], delivered);
      ASSERT_TRUE(!finished || delivered == 6) << delivered;
    }
  }
}

TEST(SpoolMemo, BacklogWithPowerLossAtEveryStep_KeepsTheMemoWithoutIndexAndJournal) {
  const Bytes older(Spool::kMostMemoBytes, 1), newer(1000, 2);
  bool finished = false;
  for (std::uint64_t step = 1; !finished; step += sweep_stride()) {
    SCOPED_TRACE(step);
    HubSpool world;
    world.spool->set_memo(older);
    ASSERT_TRUE(world.put(1, 2) && world.pass(std::chrono::minutes(11)) && world.pass(std::chrono::minutes(2)));
    world.spool->set_memo(newer);
    world.fs.fail_at(world.fs.steps() + step, {});
    finished = world.put(3, 2) && world.close();
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(Loss::random);
    world.fs.erase("journal");
    for (const std::string& file : world.fs.files("index.sqlite3")) world.fs.erase(file);
    ASSERT_TRUE(world.open()) << world.last_error;
    const Bytes memo = world.spool->memo();
    ASSERT_TRUE(memo == newer || (memo == older && !finished)) << memo.size();
  }
}

TEST(SpoolMemo, AddsNoStepOnTheDiskToSettlements_AndSurvivesAStopWithoutOne) {
  const auto steps_of_a_trickle = [](SpoolWorld& world, bool has_memo) {
    const std::uint64_t before = world.fs.steps();
    for (std::uint8_t number = 1; number <= 20; ++number) {
      EXPECT_TRUE(world.put(number, 1));
      if (has_memo) world.spool->set_memo(Bytes(100, number));
      EXPECT_TRUE(world.deliver(world.hub) == 1 && world.pass(std::chrono::seconds(number % 2 == 0 ? 1 : 10)));
    }
    return world.fs.steps() - before;
  };
  HubSpool plain, world;
  EXPECT_EQ(steps_of_a_trickle(world, true), steps_of_a_trickle(plain, false));
  for (const Bytes& last : {Bytes{7}, Bytes{8}}) {
    world.spool->set_memo(last);
    ASSERT_TRUE(world.close());
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    ASSERT_TRUE(world.open());
    EXPECT_EQ(world.spool->memo(), last);
  }
}

}  // namespace
}  // namespace holdfast
