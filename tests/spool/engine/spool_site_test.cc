// A spool that is opened under another site: the keys of new records, repeated messages, and the site of old records.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "spool/format/site_history.h"
#include "spool/record/derived_key.h"
#include "spool/record/site_component.h"
#include "spool/stored_facts.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using Texts = std::vector<std::string>;

struct RenamedDevice {
  explicit RenamedDevice(IdentityRule identity) : rule(std::move(identity)) { start("truck-07"); }

  void start(const std::string& site) {
    world.forget();
    world.options.site = site;
    ASSERT_TRUE(world.open()) << world.last_error;
  }
  // `position` is in the stream, and defaults to `number`.
  Arrival message(std::uint64_t number, const std::string& content = "", std::uint64_t position = 0) const {
    Arrival arrival = world.message(number, content);
    Envelope& envelope = arrival.envelope;
    envelope.headers = {{"Nats-Msg-Id", std::to_string(number)}, {"Idempotency-Key", std::to_string(number)}};
    if (position != 0) envelope.origin.sequence = position;
    if (rule.strategy == Strategy::request) envelope.origin = {};
    arrival.identity = std::get<Identity>(identify(rule, world.spool->site(), envelope));
    return arrival;
  }
  // The producer's retry. It has a new stream position, unless the position is its identity.
  Arrival retry(std::uint64_t number, const std::string& content = "") {
    return message(number, content, rule.strategy == Strategy::stream_sequence ? 0 : ++last_position);
  }
  Arrival refused(std::uint64_t number) const {
    Arrival arrival = message(number);
    arrival.refused = Reason::no_route;
    arrival.identity.key = refused_key(world.spool->site(), arrival.envelope);
    return arrival;
  }
  Verdict put(const Arrival& arrival) { return world.spool->put_batch({&arrival, 1})->front(); }
  Requeued requeue(std::uint64_t number) {
    RecordFilter filter;
    filter.everything = true;
    return *world.spool->requeue(filter,
                                 [&](const Envelope&) { return NewWay(world.route, message(number).identity); });
  }
  std::vector<DueRecord> due() {
    DueCursor cursor;
    return *world.spool->due(world.hub, Drain::fifo, cursor, 1000, 1u << 20);
  }
  Texts sites_of_due() {
    Texts sites;
    const std::vector<DueRecord> records = due();
    sites.reserve(records.size());
    for (const DueRecord& one : records) sites.push_back(one.former_site ? *one.former_site : world.spool->site());
    return sites;
  }
  // Fills the journal, so that earlier records are known only to files and the ledger.
  void turn_journal_over() {
    std::vector<Arrival> arrivals;
    arrivals.reserve(12);
    while (arrivals.size() < 12) arrivals.push_back(message(++last_position));
    for (Arrival& arrival : arrivals) arrival.envelope.payload.resize(30'000);
    ASSERT_TRUE(world.spool->put_batch(arrivals).ok() && world.settle_down());
  }

  const IdentityRule rule;
  SpoolWorld world;
  std::uint64_t last_position = 1000;
};

class SiteScopedKeys : public testing::TestWithParam<IdentityRule> {};
INSTANTIATE_TEST_SUITE_P(Strategies, SiteScopedKeys,
                         testing::Values(IdentityRule{Strategy::stream_sequence}, IdentityRule{Strategy::request},
                                         IdentityRule{Strategy::message_id, MessageIdScope::site},
                                         IdentityRule{Strategy::message_id, MessageIdScope::stream}),
                         [](const auto& one) { return std::to_string(one.index); });

TEST_P(SiteScopedKeys, NewRecordsGetTheNewSite_AndRepeatsAreRecognised) {
  RenamedDevice device(GetParam());
  SpoolWorld& world = device.world;
  const Texts sites{"truck-07", "truck:12", "truck-30", "truck-07", "truck-40"};
  std::vector<RecordId> ids;
  const auto expect_repeats = [&](const char* when) {
    for (std::size_t i = 0; i < ids.size(); ++i) {
      SCOPED_TRACE(fmt::format("{}: message {} at {}", when, i + 1, world.spool->site()));
      const Verdict verdict = device.put(device.retry(i + 1));
      EXPECT_EQ(verdict.kind, VerdictKind::duplicate);
      EXPECT_EQ(verdict.id, ids[i]);
      EXPECT_EQ(verdict.former_site ? *verdict.former_site : world.spool->site(), sites[i]);
    }
  };
  ids.reserve(sites.size());
  for (const std::string& site : sites) {
    device.start(site);
    ASSERT_TRUE(world.settle_down());
    ids.push_back(device.put(device.message(ids.size() + 1)).id);
    expect_repeats("in the journal");
  }
  EXPECT_EQ(device.sites_of_due(), sites);
  const std::vector<DueRecord> due = device.due();
  for (std::size_t i = 0; i < due.size(); ++i) EXPECT_EQ(site_component(due[i].key), escape_component(sites[i]));

  device.turn_journal_over();
  expect_repeats("in files");
  ASSERT_TRUE(world.close());
  world.fs.erase("index.sqlite3");
  world.fs.erase("index.sqlite3-wal");
  device.start("truck-50");
  expect_repeats("during an index rebuild");
  ASSERT_TRUE(world.settle_down());
  expect_repeats("after an index rebuild");
  ASSERT_EQ(world.deliver(world.hub), 17);
  ASSERT_TRUE(world.settle_down() && world.close());
  device.start("truck-60");
  ASSERT_TRUE(world.settle_down());
  expect_repeats("delivered");
  EXPECT_EQ(world.spool->status().quarantined, 0u);
  EXPECT_TRUE(device.due().empty());
}

TEST_P(SiteScopedKeys, EarlierConflict_IsRecognised_AndOtherContentIsKept) {
  RenamedDevice device(GetParam());
  device.put(device.message(1));
  const Verdict conflict = device.put(device.retry(1, "second"));
  ASSERT_EQ(conflict.kind, VerdictKind::conflict);
  device.start("truck-12");
  const Verdict again = device.put(device.retry(1, "second"));
  EXPECT_EQ(again.kind, VerdictKind::duplicate);
  EXPECT_EQ(again.id, conflict.id);
  // The spool may be a copy, and this device's producers count from 1 too.
  const bool positional = GetParam().strategy == Strategy::stream_sequence;
  EXPECT_EQ(device.put(device.retry(1, "third")).kind, positional ? VerdictKind::conflict : VerdictKind::accepted);
  for (const char* content : {"", "second", "third"})
    EXPECT_EQ(device.put(device.retry(1, content)).kind, VerdictKind::duplicate) << content;
}

TEST(SiteRename, KeptDuplicate_IsQuarantinedOnce) {
  RenamedDevice device({Strategy::message_id, MessageIdScope::site});
  const auto put_duplicate = [&] {
    Arrival arrival = device.message(1, "", 2);
    arrival.on_duplicate = OnDuplicate::quarantine;
    return device.put(arrival).kind;
  };
  device.put(device.message(1));
  for (const char* site : {"truck-12", "truck-30"}) {
    device.start(site);
    EXPECT_EQ(put_duplicate(), VerdictKind::duplicate);
    EXPECT_EQ(device.world.spool->status().quarantined, 1u);
  }
}

TEST(SiteRename, RefusedMessage_IsRecognised_AndRequeuedUnderTheSiteThatAcceptedIt) {
  RenamedDevice device({Strategy::message_id, MessageIdScope::site});
  device.put(device.refused(1));
  device.start("truck-12");
  EXPECT_EQ(device.put(device.refused(1)).kind, VerdictKind::duplicate);
  ASSERT_EQ(device.requeue(1).changed, 1u);
  EXPECT_EQ(device.due().at(0).key, "msg:truck-07:1");
  EXPECT_EQ(device.sites_of_due(), Texts{"truck-07"});
}

TEST(SiteRename, RefusedMessage_ThatWasAcceptedUnderAnotherSite_IsNotRequeued) {
  RenamedDevice device({Strategy::message_id, MessageIdScope::site});
  device.put(device.refused(1));
  device.start("truck-12");
  ASSERT_EQ(device.put(device.retry(1)).kind, VerdictKind::accepted);
  EXPECT_EQ(device.requeue(1).stayed_by_cause.at(RequeueFailure::duplicate_identity), 1u);
}

TEST(SiteRename, Warning_LastsWhileRecordsOfAFormerSiteAreQueued) {
  RenamedDevice device({Strategy::message_id});
  SpoolWorld& world = device.world;
  const auto warns = [&] { return world.spool->status().site_changed; };
  device.put(device.message(1));
  device.start("mistyped");
  EXPECT_TRUE(warns());
  device.start("truck-07");
  EXPECT_FALSE(warns());
  device.start("truck-12");
  device.put(device.message(2));
  device.start("truck-07");
  device.turn_journal_over();
  ASSERT_EQ(world.deliver(world.hub, 1), 1);
  ASSERT_TRUE(world.settle_down());
  EXPECT_TRUE(warns());
  ASSERT_EQ(world.deliver(world.hub, 1), 1);
  ASSERT_TRUE(world.settle_down());
  EXPECT_FALSE(warns());
}

TEST(SiteRename, PowerLossAtEveryStep_EachRecordKeepsItsSite) {
  for (const IdentityRule& rule : {IdentityRule{Strategy::request}, IdentityRule{Strategy::payload_hash}}) {
    for (const Loss loss : {Loss::drop_all, Loss::keep_names, Loss::random}) {
      bool acknowledged = false;
      for (std::uint64_t step = 1; !acknowledged; ++step) {
        SCOPED_TRACE(fmt::format("step {}, loss {}", step, static_cast<int>(loss)));
        RenamedDevice device(rule);
        SpoolWorld& world = device.world;
        device.put(device.message(1));
        world.forget();
        world.options.site = "truck-12";
        world.fs.fail_at(world.fs.steps() + step, {});
        acknowledged = world.open() && world.spool->put_batch(std::vector{device.message(2)}).ok();
        world.forget();
        world.fs.clear_faults();
        world.fs.lose_power(loss);
        ASSERT_NO_FATAL_FAILURE(device.start("truck-30"));
        EXPECT_EQ(device.put(device.retry(1)).kind, VerdictKind::duplicate);
        const bool kept = device.put(device.retry(2)).kind == VerdictKind::duplicate;
        ASSERT_TRUE(kept || !acknowledged);
        ASSERT_EQ(device.sites_of_due(), (Texts{"truck-07", kept ? "truck-12" : "truck-30"}));
      }
    }
  }
}

TEST(SiteHistory, ManyRenames_BoundTheLookups_AndKeepEveryRecordsSite) {
  Manifest manifest;
  manifest.site = "0";
  for (Sequence i = 1; i <= 40; ++i) note_site(manifest, std::to_string(i), 10 * i);
  const SiteHistory sites(manifest);
  ASSERT_EQ(sites.former().size(), kMaxFormerSites);
  EXPECT_EQ(sites.former().front(), "39");
  EXPECT_EQ(*sites.former_site_of(9, "msg:a"), "0");
  EXPECT_EQ(*sites.former_site_of(10, "msg:a"), "1");
  EXPECT_EQ(*sites.former_site_of(400, "msg:2:a"), "2");
  EXPECT_EQ(sites.former_site_of(400, "msg:2"), nullptr);
}

TEST(SiteComponent, IsReplacedInEveryKeyThatHasOne_AndInNoOther) {
  std::vector<IdentityRule> rules{{Strategy::stream_sequence}, {Strategy::payload_hash}, {Strategy::request}};
  for (const MessageIdScope scope : {MessageIdScope::global, MessageIdScope::site, MessageIdScope::stream})
    rules.insert(rules.end(), {Strategy::message_id, scope});
  for (const IdentityRule& rule : rules) {
    for (const char* id : {"a:b", "conflict", "duplicate"}) {
      for (const char* stream : {"S", "duplicate"}) {
        Envelope envelope;
        envelope.headers = {{"Nats-Msg-Id", id}};
        envelope.origin = {stream, 1, 2};
        const auto keys_at = [&](const char* site) {
          const std::string key = std::get<Identity>(identify(rule, site, envelope)).key;
          return Texts{key, conflict_key(key, envelope), duplicate_key(key, envelope.origin),
                       refused_key(site, envelope)};
        };
        Texts changed = keys_at("conflict");
        for (std::string& key : changed) key = key_with_site(key, "b:%");
        EXPECT_EQ(changed, keys_at("b:%"));
      }
    }
  }
}

}  // namespace
}  // namespace holdfast
