// Records enter and leave the quarantine in pages (R293).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <functional>
#include <future>
#include <set>

#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kThreePages = 600, kFewRecords = 4;

struct PagedSpool : SpoolWorld {
  explicit PagedSpool(bool syncs_whole = true, bool packs = true) {
    fs.set_type("simulated", true, syncs_whole);
    options.pack = packs;
    seam = &gated;
    CHECK(open() && settle_down());
    all.everything = true;
  }

  // Returns false unless each message has a verdict.
  bool refuse(std::uint64_t first, std::uint64_t count) {
    std::vector<Arrival> arrivals;
    for (std::uint64_t number = first; number < first + count; ++number) {
      Arrival& arrival = arrivals.emplace_back(message(number));
      arrival.refused = Reason::no_route;
      arrival.identity.key = refused_key("truck-07", arrival.envelope);
    }
    return spool->put_batch(arrivals).ok();
  }
  bool reject(std::uint64_t count) { return deliver(hub, count, Fate::rejected) == static_cast<int>(count); }
  // Message N gets the identity N % `identities`.
  Result<Requeued> requeue(const OnProgress& progress = {}, std::uint64_t identities = UINT64_MAX) {
    const auto reroute = [&](const Envelope& envelope) {
      const std::string name = fmt::format("msg:truck-07:local::{}", message_number(envelope) % identities);
      return NewWay(route, Identity{name, Strategy::message_id});
    };
    return spool->requeue(all, reroute, progress);
  }
  std::uint64_t syncs() const {
    const StepCounts counts = fs.counts();
    return counts.file_syncs + counts.directory_syncs + counts.whole_syncs;
  }
  std::uint64_t syncs_of(const std::function<bool()>& work) const {
    const std::uint64_t before = syncs();
    EXPECT_TRUE(work()) << last_error;
    return syncs() - before;
  }
  std::vector<std::uint64_t> due_numbers() const {
    DueCursor cursor;
    std::vector<std::uint64_t> numbers;
    const auto due = spool->due(hub, Drain::fifo, cursor, kThreePages, std::size_t{1} << 30);
    EXPECT_TRUE(due.ok());
    for (const DueRecord& record : *due) numbers.push_back(message_number(record.envelope));
    return numbers;
  }
  // Each readable record, as often as it is there.
  std::multiset<std::uint64_t> quarantined_numbers() const {
    std::multiset<std::uint64_t> numbers;
    const auto listed = spool->list_quarantine(0, kThreePages);
    for (const QuarantinedRecord& record : *listed) {
      const auto read = spool->read(record);
      if (const auto* opened = std::get_if<OpenedRecord>(&*read)) numbers.insert(message_number(opened->body.envelope));
    }
    return numbers;
  }
  bool is_balanced() const {
    const auto audit = spool->audit();
    return audit && audit->balanced() && audit->lost == 0;
  }

  Gate gate;
  FaultyFileSystem gated{fs, [this](auto verb, auto path) { return gate ? gate(verb, path) : std::nullopt; }};
  RecordFilter all;

  ~PagedSpool() { forget(); }
};

std::vector<std::uint64_t> numbers_up_to(std::uint64_t last) {
  std::vector<std::uint64_t> numbers;
  for (std::uint64_t number = 1; number <= last; ++number) numbers.push_back(number);
  return numbers;
}

std::multiset<std::uint64_t> each_once(std::uint64_t last) {
  const std::vector<std::uint64_t> numbers = numbers_up_to(last);
  return {numbers.begin(), numbers.end()};
}

// Strikes each step of `work` with each fault, then cuts the power and starts again. `check` learns whether it ended.
void fail_every_step(const std::function<bool(PagedSpool&)>& prepare, const std::function<bool(PagedSpool&)>& work,
                     const std::function<void(PagedSpool&, bool)>& check, bool packs = true) {
  const std::vector<std::pair<FaultKind, Loss>> faults{{FaultKind::power_cut, Loss::drop_all},
                                                       {FaultKind::power_cut, Loss::keep_names},
                                                       {FaultKind::power_cut, Loss::random},
                                                       {FaultKind::full, Loss::keep_names},
                                                       {FaultKind::unavailable, Loss::random}};
  for (const bool syncs_whole : {true, false}) {
    for (const auto& [kind, loss] : faults) {
      for (std::uint64_t step = 1, struck = 1; struck > 0; ++step) {
        SCOPED_TRACE(fmt::format("step {}, fault {}, loss {}, whole {}", step, static_cast<int>(kind),
                                 static_cast<int>(loss), syncs_whole));
        PagedSpool world(syncs_whole, packs);
        ASSERT_TRUE(prepare(world)) << world.last_error;
        world.fs.fail_at(world.fs.steps() + step, {kind});
        const bool has_ended = work(world);
        struck = world.fs.counts().struck;
        world.forget();
        world.fs.clear_faults();
        world.fs.lose_power(loss);
        ASSERT_TRUE(world.open() && world.settle_down()) << world.last_error;
        check(world, has_ended);
        ASSERT_TRUE(world.is_balanced());
        if (testing::Test::HasFailure()) return;
      }
    }
  }
}

TEST(QuarantinePages, RefusedMessages_TakeTwoSyncsAPage_AndARequeueFour) {
  PagedSpool world;
  EXPECT_LE(world.syncs_of([&] { return world.refuse(1, kThreePages); }), 3 * 2 + 4);
  EXPECT_LE(world.syncs_of([&] { return world.requeue()->changed == kThreePages; }), 3 * 4 + 4);
  EXPECT_EQ(world.due_numbers(), numbers_up_to(kThreePages));
  EXPECT_TRUE(world.fs.files("quarantine/").empty());
  EXPECT_TRUE(world.is_balanced());
}

TEST(QuarantinePages, RejectedRecords_AndTheirDrop_TakeAFewSyncsAPage) {
  PagedSpool world;
  ASSERT_TRUE(world.put(1, kThreePages) && world.pass(std::chrono::seconds(5)) && world.reject(kThreePages));
  EXPECT_LE(world.syncs_of([&] { return world.maintain(); }), 30U);
  EXPECT_EQ(world.quarantined_numbers(), each_once(kThreePages));
  EXPECT_LE(world.syncs_of([&] { return *world.spool->drop_quarantined(world.all, false) == kThreePages; }), 30U);
  EXPECT_EQ(world.spool->status().totals.discarded, kThreePages);
  EXPECT_TRUE(world.is_balanced());
}

TEST(QuarantinePages, LoneRefusedMessage_DoesNotSyncTheFileSystem) {
  PagedSpool world;
  const std::uint64_t before = world.fs.counts().whole_syncs;
  ASSERT_TRUE(world.refuse(1, 1));
  EXPECT_EQ(world.fs.counts().whole_syncs, before);
}

TEST(QuarantinePages, TwoRecordsOfAPage_DoNotGetOneIdentity) {
  PagedSpool world;
  ASSERT_TRUE(world.refuse(1, kFewRecords));
  auto done = world.requeue({}, 2);
  EXPECT_EQ(done->stayed_by_cause[RequeueFailure::duplicate_identity], 2U);
  EXPECT_EQ(world.due_numbers(), numbers_up_to(2));
  EXPECT_TRUE(world.is_balanced());
}

TEST(QuarantinePages, List_RespondsDuringARequeue) {
  PagedSpool world(/*syncs_whole=*/false);
  ASSERT_TRUE(world.refuse(1, kThreePages));
  std::future<std::size_t> listed;
  const auto progress = [&](std::uint64_t) {
    if (!listed.valid()) listed = std::async(std::launch::async, [&] { return world.spool->list(0, 1000)->size(); });
    listed.wait_for(std::chrono::milliseconds(10));
  };
  ASSERT_EQ(world.requeue(progress)->changed, kThreePages);
  EXPECT_LT(listed.get(), kThreePages);
}

TEST(QuarantinePages, RecordsThatComeDuringARequeue_Stay) {
  PagedSpool world(/*syncs_whole=*/false);
  ASSERT_TRUE(world.refuse(1, 40));
  std::uint64_t next = 41;
  EXPECT_EQ(world.requeue([&](std::uint64_t) { EXPECT_TRUE(next > 100 || world.refuse(next++, 1)); })->changed, 40U);
  EXPECT_EQ(world.spool->status().quarantined, 40U);
}

TEST(QuarantinePages, PageThatDoesNotFit_IsRequeuedRecordByRecord) {
  PagedSpool world;
  ASSERT_TRUE(world.refuse(1, kFewRecords));
  // Like a quota, which the free space does not show.
  world.gate = [&](std::string_view verb, std::string_view path) -> std::optional<Error> {
    const bool is_full = world.names().size() + world.fs.files("quarantine/").size() > kFewRecords + 1;
    if (is_full && verb == "write" && path.starts_with("records/")) return Error{ErrorKind::full, "quota"};
    return std::nullopt;
  };
  EXPECT_EQ(world.requeue()->changed, kFewRecords);
  EXPECT_EQ(world.due_numbers(), numbers_up_to(kFewRecords));
  EXPECT_TRUE(world.is_balanced());
}

TEST(QuarantinePages, FaultAtEveryStepOfTheIntake_NoVerdictPrecedesItsFile) {
  fail_every_step([](PagedSpool&) { return true; }, [](PagedSpool& world) { return world.refuse(1, kFewRecords); },
                  [](PagedSpool& world, bool was_acknowledged) {
                    ASSERT_TRUE(was_acknowledged || world.refuse(1, kFewRecords));
                    EXPECT_EQ(world.quarantined_numbers(), each_once(kFewRecords));
                  });
}

void expect_each_in_one_place(PagedSpool& world, bool /*has_ended*/) {
  std::multiset<std::uint64_t> numbers = world.quarantined_numbers();
  for (const std::uint64_t number : world.due_numbers()) numbers.insert(number);
  EXPECT_EQ(numbers, each_once(kFewRecords));
  EXPECT_EQ(world.spool->status().totals.taken, kFewRecords);
}

TEST(QuarantinePages, FaultAtEveryStepOfARejection_EachRecordIsInOnePlace) {
  // Half of them are in the journal, and half in a pack or in files.
  const auto prepare = [](PagedSpool& world) {
    return world.put(1, 2) && world.pass(std::chrono::seconds(5)) && world.put(3, 2) && world.reject(kFewRecords);
  };
  for (const bool packs : {true, false})
    fail_every_step(prepare, [](PagedSpool& world) { return world.maintain(2); }, expect_each_in_one_place, packs);
}

TEST(QuarantinePages, FaultAtEveryStepOfARequeue_EachRecordIsInOnePlace) {
  fail_every_step([](PagedSpool& world) { return world.refuse(1, kFewRecords); },
                  [](PagedSpool& world) { return world.requeue().ok(); },
                  [](PagedSpool& world, bool has_ended) {
                    expect_each_in_one_place(world, has_ended);
                    ASSERT_TRUE(has_ended || world.requeue().ok());
                    EXPECT_EQ(world.due_numbers(), numbers_up_to(kFewRecords));
                  });
}

TEST(QuarantinePages, FaultAtEveryStepOfADrop_EachRecordIsKeptOrCounted) {
  fail_every_step([](PagedSpool& world) { return world.refuse(1, kFewRecords); },
                  [](PagedSpool& world) { return world.spool->drop_quarantined(world.all, false).ok(); },
                  [](PagedSpool& world, bool has_ended) {
                    const std::size_t left = world.quarantined_numbers().size();
                    EXPECT_EQ(left + world.spool->status().totals.discarded, kFewRecords);
                    EXPECT_TRUE(!has_ended || left == 0);
                  });
}

}  // namespace
}  // namespace holdfast
