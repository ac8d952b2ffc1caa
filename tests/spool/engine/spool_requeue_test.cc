// What was refused comes back into custody under the name that it has by then, and under no name that another has.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <thread>

#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

RecordFilter everything() {
  RecordFilter filter;
  filter.everything = true;
  return filter;
}

struct Box {
  SpoolWorld world;
  Box() { EXPECT_TRUE(world.open()) << world.last_error; }

  Arrival message(std::uint64_t number, const std::string& key, const std::string& content = "") const {
    Arrival arrival = world.message(number, content);
    arrival.identity = {key, Strategy::message_id};
    return arrival;
  }
  // As it is given to the spool before there is a route.
  Arrival refused(const Arrival& message) {
    Arrival arrival = message;
    arrival.refused = Reason::no_route;
    arrival.identity.key = refused_key("truck-07", arrival.envelope);
    return arrival;
  }
  VerdictKind put(const Arrival& arrival) {
    const auto verdicts = world.spool->put_batch({&arrival, 1});
    EXPECT_TRUE(verdicts.ok());
    return verdicts.ok() ? verdicts->front().kind : VerdictKind::refused;
  }
  Requeued requeue(std::optional<Identity> identity) {
    const auto done =
        world.spool->requeue(everything(), [&](const Envelope&) { return NewWay(world.route, identity); });
    EXPECT_TRUE(done.ok());
    return done.ok() ? *done : Requeued();
  }
  // Of all that waits for the hub.
  std::vector<std::string> keys() {
    DueCursor cursor;
    std::vector<std::string> keys;
    const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 100, 1u << 20);
    EXPECT_TRUE(due.ok());
    for (const DueRecord& record : *due) keys.push_back(record.key);
    return keys;
  }
};

using Keys = std::vector<std::string>;

TEST(Requeue, OfWhatWasRefused_GivesItTheIdentityThatItHasByThen) {
  Box box;
  const Arrival message = box.message(1, "msg:order-1");
  ASSERT_EQ(box.put(box.refused(message)), VerdictKind::refused);
  EXPECT_EQ(box.requeue(message.identity).changed, 1u);
  EXPECT_EQ(box.keys(), Keys{"msg:order-1"});
  EXPECT_EQ(box.world.spool->status().quarantined, 0u);
  EXPECT_EQ(box.put(message), VerdictKind::duplicate) << "the very message, redelivered";
  EXPECT_EQ(box.put(box.refused(message)), VerdictKind::duplicate) << "likewise, and the route is gone again";
  EXPECT_EQ(box.put(box.message(2, "msg:order-1", "other")), VerdictKind::conflict);
  EXPECT_TRUE(box.world.spool->audit()->balanced());
}

TEST(Requeue, AfterTheRecordHasLeftAndThePowerWent_ItsIdentityIsKnown) {
  Box box;
  const Arrival message = box.message(1, "msg:order-1");
  box.put(box.refused(message));
  ASSERT_EQ(box.requeue(message.identity).changed, 1u);
  ASSERT_EQ(box.world.deliver(box.world.hub, 1), 1);
  ASSERT_TRUE(box.world.settle_down());
  box.world.forget();
  box.world.fs.lose_power(Loss::drop_all);
  ASSERT_TRUE(box.world.open()) << box.world.last_error;
  EXPECT_EQ(box.put(message), VerdictKind::duplicate);
  EXPECT_EQ(box.keys(), Keys{});
  EXPECT_TRUE(box.world.spool->audit()->balanced());
}

TEST(Requeue, WithoutAnIdentity_KeepsTheRefusedKey) {
  Box box;
  const Arrival refused = box.refused(box.message(1, "msg:"));
  box.put(refused);
  EXPECT_EQ(box.requeue(std::nullopt).changed, 1u);
  EXPECT_EQ(box.keys(), Keys{refused.identity.key});
}

TEST(Requeue, OfAnIdentityThatAnotherHas_StaysInQuarantine) {
  Box box;
  const Arrival second = box.message(2, "msg:order-1");
  box.put(box.refused(box.message(1, "msg:order-1")));
  ASSERT_EQ(box.put(second), VerdictKind::accepted);
  for (const char* where : {"in the journal", "in a file", "gone"}) {
    const Requeued done = box.requeue(second.identity);
    EXPECT_EQ(done.changed, 0u) << where;
    EXPECT_EQ(done.stayed, 1u) << where;
    if (std::string_view(where) == "in the journal") {
      ASSERT_TRUE(box.world.maintain(5));
    } else if (std::string_view(where) == "in a file") {
      ASSERT_EQ(box.world.deliver(box.world.hub, 1), 1);
    }
    ASSERT_TRUE(box.world.settle_down());
  }
  EXPECT_TRUE(box.world.spool->audit()->balanced());
}

TEST(Requeue, OfTwoWithOneIdentity_TakesTheFirst) {
  Box box;
  box.put(box.refused(box.message(1, "msg:order-1")));
  box.put(box.refused(box.message(2, "msg:order-1")));
  const Requeued done = box.requeue(Identity{"msg:order-1", Strategy::message_id});
  EXPECT_EQ(done.changed, 1u);
  EXPECT_EQ(done.stayed, 1u);
  EXPECT_EQ(box.keys(), Keys{"msg:order-1"});
}

TEST(Requeue, OfWhatHadAnIdentity_KeepsIt) {
  Box box;
  box.put(box.message(1, "msg:order-1"));
  ASSERT_EQ(box.put(box.message(2, "msg:order-1", "other")), VerdictKind::conflict);
  EXPECT_EQ(box.requeue(Identity{"msg:another", Strategy::message_id}).changed, 1u);
  const Keys keys = box.keys();
  ASSERT_EQ(keys.size(), 2u);
  EXPECT_TRUE(keys[1].starts_with("msg:order-1:conflict:")) << keys[1];
}

// A step that cannot be finished leaves the record where it was, or makes it be there twice.
TEST(Requeue, ThatIsCutAtAnyStep_LosesNothing) {
  for (const Loss loss : {Loss::drop_all, Loss::keep_all}) {
    bool struck = true;
    for (std::uint64_t step = 1; struck; step += sweep_stride()) {
      SCOPED_TRACE(step);
      ASSERT_LT(step, 1000u);
      Box box;
      const Arrival message = box.message(1, "msg:order-1");
      box.put(box.refused(message));
      box.world.fs.fail_at(box.world.fs.steps() + step, {FaultKind::power_cut});
      struck = !box.world.spool->requeue(everything(),
                                         [&](const Envelope&) { return NewWay(box.world.route, message.identity); });
      box.world.forget();
      box.world.fs.clear_faults();
      box.world.fs.lose_power(loss);
      ASSERT_TRUE(box.world.open()) << box.world.last_error;
      ASSERT_TRUE(box.world.settle_down());
      EXPECT_EQ(box.put(message), VerdictKind::duplicate);
      EXPECT_GE(box.keys().size() + box.world.spool->status().quarantined, 1u);
      EXPECT_LE(box.keys().size(), 1u);
      EXPECT_EQ(box.world.spool->status().totals.lost, 0u);
      EXPECT_TRUE(box.world.spool->audit()->balanced());
      box.requeue(message.identity);
      EXPECT_EQ(box.keys(), Keys{"msg:order-1"}) << "once, whatever was cut";
    }
  }
}

TEST(Requeue, WithoutRoom_LeavesTheRecordWhereItWas) {
  bool struck = true;
  for (std::uint64_t step = 1; struck; step += sweep_stride()) {
    SCOPED_TRACE(step);
    ASSERT_LT(step, 1000u);
    Box box;
    const Arrival message = box.message(1, "msg:order-1");
    box.put(box.refused(message));
    box.world.fs.fail_at(box.world.fs.steps() + step, {FaultKind::full, true, false});
    struck = !box.world.spool->requeue(everything(),
                                       [&](const Envelope&) { return NewWay(box.world.route, message.identity); });
    box.world.fs.clear_faults();
    if (!struck) break;
    EXPECT_EQ(box.keys(), Keys{});
    EXPECT_EQ(box.requeue(message.identity).changed, 1u);
    EXPECT_EQ(box.keys(), Keys{"msg:order-1"});
    EXPECT_TRUE(box.world.spool->audit()->balanced());
  }
}

// The journal is full in the middle of a batch. While its oldest records go to files an operator has the lock.
void requeue_while_a_batch_waits(std::size_t twin) {
  SCOPED_TRACE(twin);
  SpoolWorld world;
  std::atomic<bool> armed = false;
  std::function<void()> at_write;
  FaultyFileSystem fs(world.fs, [&](std::string_view verb, std::string_view path) -> std::optional<Error> {
    if (verb == "write" && path.starts_with("journal/") && armed.exchange(false)) at_write();
    return std::nullopt;
  });
  auto opened = Spool::open(fs, world.clock, world.options, world.key);
  ASSERT_TRUE(opened.ok());
  Spool& spool = **opened;
  const RouteNumber route = *spool.route_number({{*spool.target_number("hub"), true}});
  while (spool.status().reconciling) ASSERT_TRUE(spool.maintain().ok());

  const auto message = [&](std::uint64_t number, const std::string& key) {
    Arrival arrival = world.message(number);
    arrival.route = route;
    arrival.identity = {key, Strategy::message_id};
    return arrival;
  };
  Arrival refused = message(1, "msg:order-1");
  refused.refused = Reason::no_route;
  refused.identity.key = refused_key("truck-07", refused.envelope);
  ASSERT_EQ(spool.put_batch({&refused, 1})->front().kind, VerdictKind::refused);

  std::vector<Arrival> batch;
  for (std::uint64_t number = 2; number < 600; ++number)
    batch.push_back(message(number, fmt::format("msg:{}", number)));
  batch[twin].identity.key = "msg:order-1";
  batch[twin].envelope.payload = refused.envelope.payload;
  batch[twin].envelope.subject = refused.envelope.subject;
  std::uint64_t requeued = 0;
  std::thread requeuing;
  at_write = [&] {
    std::promise<void> begun;
    requeuing = std::thread([&] {
      const auto done = spool.requeue(everything(), [&](const Envelope&) {
        begun.set_value();  // it has the upkeep's lock, and goes for the commit's
        return NewWay(route, Identity{"msg:order-1", Strategy::message_id});
      });
      EXPECT_TRUE(done.ok());
      if (done.ok()) requeued = done->changed;
    });
    begun.get_future().wait();
  };
  armed = true;
  const auto verdicts = spool.put_batch(batch);
  requeuing.join();
  ASSERT_TRUE(verdicts.ok()) << verdicts.error().text;
  // One of the two is in custody, whoever came first.
  EXPECT_EQ(verdicts->at(twin).kind, requeued == 1 ? VerdictKind::duplicate : VerdictKind::accepted);
}

// At every place: the one that finds the journal full is among them.
TEST(Requeue, WhileABatchWaitsForTheJournal_IsKnownToTheRestOfThatBatch) {
  for (std::size_t twin = 0; twin < 598 && !testing::Test::HasFailure(); ++twin) requeue_while_a_batch_waits(twin);
}

}  // namespace
}  // namespace holdfast
