// What a message is taken for when its identity is known: wherever the spool knows it from.
#include <gtest/gtest.h>

#include "spool/files/record_files.h"
#include "spool/format/keyring.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

Arrival message_with_id(SpoolWorld& world, std::uint64_t number, bool positional, const std::string& payload = {}) {
  Arrival arrival = payload.empty() ? world.message(number) : world.message(number, payload);
  if (!positional) arrival.identity = {"msg:" + std::to_string(number), Strategy::message_id};
  return arrival;
}

class SpoolVerdicts : public testing::TestWithParam<bool> {};

TEST_P(SpoolVerdicts, OtherContentUnderAnIdentityThatOnlyTheLedgerKnows_IsAConflict) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.spool->put_batch(std::vector<Arrival>{message_with_id(world, 1, GetParam())}).ok());
  ASSERT_EQ(world.deliver(world.hub), 1);
  ASSERT_TRUE(world.close());
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.settle_down());
  auto verdicts = world.spool->put_batch(std::vector<Arrival>{message_with_id(world, 1, GetParam(), "other")});
  ASSERT_TRUE(verdicts.ok());
  EXPECT_EQ(verdicts->at(0).kind, VerdictKind::conflict);
  EXPECT_EQ(verdicts->at(0).seen_in, SeenIn::ledger);
  EXPECT_EQ(world.spool->list_quarantine(0, 10)->size(), 1u);
}

// Its key says nothing of a place in the stream: what is kept under it does not answer for the original.
TEST_P(SpoolVerdicts, AConflict_IsKeptUnderItsOwnIdentityAndDigest) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.spool->put_batch(std::vector<Arrival>{message_with_id(world, 1, GetParam())}).ok());
  ASSERT_TRUE(world.spool->put_batch(std::vector<Arrival>{message_with_id(world, 1, GetParam(), "other")}).ok());
  ASSERT_TRUE(world.settle_down());
  const auto kept = world.spool->list_quarantine(0, 10);
  ASSERT_TRUE(kept.ok());
  ASSERT_EQ(kept->size(), 1u);
  const auto keys = Keyring::open(load_manifest(world.fs)->manifest, world.key);
  ASSERT_TRUE(keys.ok());
  const Namer& namer = keys->namer();
  const Bytes file = world.fs.bytes(quarantine_path(kept->front().id, kept->front().sequence));
  const auto header = read_header(file, namer);
  ASSERT_TRUE(bool(header));
  const Envelope envelope = message_with_id(world, 1, GetParam(), "other").envelope;
  EXPECT_EQ(header->content, namer.content_digest(header->id, envelope.subject, envelope.payload));
}

TEST_P(SpoolVerdicts, AConflictThatIsForwarded_IsARecordOfItsOwn_AndKnownAgain) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.spool->put_batch(std::vector<Arrival>{message_with_id(world, 1, GetParam())}).ok());
  Arrival other = message_with_id(world, 1, GetParam(), "other");
  other.on_conflict = OnConflict::forward;
  const auto first = world.spool->put_batch(std::vector<Arrival>{other});
  ASSERT_TRUE(first.ok());
  EXPECT_EQ(first->front().kind, VerdictKind::conflict);
  EXPECT_GT(first->front().sequence, 0u);
  DueCursor cursor;
  const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 10, 1u << 20);
  ASSERT_TRUE(due.ok());
  ASSERT_EQ(due->size(), 2u);
  EXPECT_EQ(due->at(1).key.rfind(due->at(0).key + ":conflict:", 0), 0u);
  EXPECT_TRUE(world.spool->list_quarantine(0, 10)->empty());
  for (int life = 0; life < 2; ++life) {
    const auto again = world.spool->put_batch(std::vector<Arrival>{other});
    ASSERT_TRUE(again.ok());
    EXPECT_EQ(again->front().kind, VerdictKind::duplicate);
    while (world.deliver(world.hub) > 0) {
    }
    ASSERT_TRUE(world.close());
    world.forget();
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.settle_down());
  }
}

INSTANTIATE_TEST_SUITE_P(Identities, SpoolVerdicts, testing::Bool(),
                         [](const auto& param) { return param.param ? "stream_sequence" : "message_id"; });

// One event that two messages describe, and the source wants to see the second.
TEST(SpoolVerdictsToo, ADuplicateThatIsKept_IsKeptOnce_AndARedeliveryNever) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  Arrival one = message_with_id(world, 1, false), two = one;
  one.on_duplicate = two.on_duplicate = OnDuplicate::quarantine;
  two.envelope.origin.sequence = 2;
  const auto put = [&](const Arrival& arrival) {
    const auto verdicts = world.spool->put_batch(std::vector<Arrival>{arrival});
    EXPECT_TRUE(verdicts.ok());
    return verdicts.ok() ? verdicts->front() : Verdict{};
  };
  EXPECT_EQ(put(one).kind, VerdictKind::accepted);
  for (const char* known : {"in the journal", "in the ledger", "in the ledger for long"}) {
    EXPECT_EQ(put(one).sequence, 0u) << known;
    const Verdict kept = put(two);
    EXPECT_EQ(kept.kind, VerdictKind::duplicate) << known;
    EXPECT_EQ(kept.sequence > 0, known == std::string("in the journal")) << known;
    EXPECT_EQ(world.spool->list_quarantine(0, 10)->size(), 1u) << known;
    while (world.deliver(world.hub) > 0) {
    }
    ASSERT_TRUE(world.close());
    world.forget();
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.settle_down());
  }
  EXPECT_EQ(world.spool->list_quarantine(0, 10)->front().reason, Reason::duplicate);
  const auto audit = world.spool->audit();
  ASSERT_TRUE(audit.ok());
  EXPECT_TRUE(audit->balanced());
}

// Three messages of one id, the second and the third of the same content: by what the source wants of the second.
TEST(SpoolVerdictsToo, AConflict_GoesWhereItIsWanted_AndWhatEqualsItIsSkipped) {
  struct Case {
    OnConflict on_conflict;
    bool fits;  // under its own key, which is longer
    std::size_t due, kept;
  };
  const std::vector<Case> cases{
      {OnConflict::quarantine, true, 1, 1}, {OnConflict::forward, true, 2, 0}, {OnConflict::forward, false, 1, 1}};
  for (const Case& one : cases) {
    for (const OnDuplicate on_duplicate : {OnDuplicate::skip, OnDuplicate::quarantine}) {
      SCOPED_TRACE(testing::Message() << "case " << &one - cases.data() << ", " << static_cast<int>(on_duplicate));
      SpoolWorld world;
      const Arrival largest = message_with_id(world, 1, false);
      if (!one.fits) world.options.limits.max_record_bytes = encoded_size(largest.identity.key, largest.envelope);
      ASSERT_TRUE(world.open());
      const auto put = [&](std::uint64_t place, const std::string& content) {
        Arrival arrival = message_with_id(world, 1, false, content);
        arrival.envelope.origin.sequence = place;
        arrival.on_conflict = one.on_conflict;
        arrival.on_duplicate = on_duplicate;
        const auto verdicts = world.spool->put_batch(std::vector<Arrival>{arrival});
        EXPECT_TRUE(verdicts.ok());
        return verdicts.ok() ? verdicts->front() : Verdict{};
      };
      EXPECT_EQ(put(1, "one").kind, VerdictKind::accepted);
      const Verdict second = put(2, "other"), third = put(3, "other");
      EXPECT_EQ(second.kind, VerdictKind::conflict);
      EXPECT_GT(second.sequence, 0u);
      EXPECT_EQ(third.kind, VerdictKind::duplicate);
      EXPECT_EQ(third.sequence, 0u) << "not kept";
      EXPECT_EQ(world.due_count(world.hub), one.due);
      const auto kept = world.spool->list_quarantine(0, 10);
      ASSERT_TRUE(kept.ok());
      ASSERT_EQ(kept->size(), one.kept);
      for (const auto& record : *kept) EXPECT_EQ(record.reason, Reason::conflict);
    }
  }
}

// What a headers-only consumer hands out has no payload to compare, but the size of it.
TEST(SpoolVerdictsToo, PayloadsThatWereLeftOut_AreToldApartByTheirSizes) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  const auto put = [&](std::uint64_t number, std::uint64_t size) {
    Arrival arrival = world.message(number);
    arrival.identity = {"msg:one", Strategy::message_id};
    arrival.envelope.subject = "telemetry.a";
    arrival.envelope.payload.clear();
    arrival.envelope.payload_omitted = true;
    arrival.envelope.original_size = size;
    const auto verdicts = world.spool->put_batch(std::vector<Arrival>{arrival});
    return verdicts.ok() ? verdicts->front().kind : VerdictKind::refused;
  };
  EXPECT_EQ(put(1, 500), VerdictKind::accepted);
  EXPECT_EQ(put(2, 500), VerdictKind::duplicate);
  EXPECT_EQ(put(3, 501), VerdictKind::conflict);
  EXPECT_EQ(put(4, 502), VerdictKind::conflict) << "another one than the last";
  EXPECT_EQ(put(5, 502), VerdictKind::duplicate);
  EXPECT_EQ(world.spool->list_quarantine(0, 10)->size(), 2u);
}

TEST(SpoolVerdictsToo, OtherContentUnderTheIdentityOfAFile_IsAConflict) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 1));
  ASSERT_TRUE(world.close());
  world.forget();
  ASSERT_TRUE(world.open());
  ASSERT_EQ(world.spool->status().in_files, 1u);
  auto verdicts = world.spool->put_batch(std::vector<Arrival>{world.message(1, "other")});
  ASSERT_TRUE(verdicts.ok());
  EXPECT_EQ(verdicts->at(0).kind, VerdictKind::conflict);
  EXPECT_EQ(verdicts->at(0).seen_in, SeenIn::custody);
}

TEST(SpoolVerdictsToo, TwoStreamsInOneBatch_EachHasItsOwnPositions) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  std::vector<Arrival> two{world.message(1), world.message(2)};
  two[1].envelope.origin.stream = "OTHER";
  two[1].identity.key = "seq:truck-07:OTHER:2:2000";
  ASSERT_TRUE(world.spool->put_batch(two).ok());
  const auto other = world.spool->last_committed("OTHER", 100);
  ASSERT_TRUE(other.ok() && other->size() == 1);
  EXPECT_EQ(other->front().sequence, 2u);
  EXPECT_EQ(world.spool->last_committed("TELEMETRY", 100)->front().sequence, 1u);
}

}  // namespace
}  // namespace holdfast
