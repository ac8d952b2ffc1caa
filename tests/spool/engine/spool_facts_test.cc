// A record's reading facts outlast everything that happens to it in the spool.
#include <gtest/gtest.h>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kRecordsWithFacts = 4;

// The first record is of an earlier release.
ReadingFacts facts_of_message(std::uint64_t number) {
  if (number <= 2) return {.is_marked = number == 2};
  return {.is_marked = true,
          .has_own_time = true,
          .names_file = number % 2 == 0,
          .own_time_ns = 1'772'359'200'000'000'000 - static_cast<std::int64_t>(number),
          .settings = 0xfeed'f00d,
          .step = number - 3,
          .shift_ms = number};
}

struct FactsWorld : SpoolWorld {
  FactsWorld() {
    CHECK(open());
    std::vector<Arrival> arrivals;
    for (std::uint64_t number = 1; number <= kRecordsWithFacts; ++number)
      arrivals.emplace_back(message(number)).envelope.reading = facts_of_message(number);
    CHECK(spool->put_batch(arrivals).ok());
    for (const DueRecord& record : due()) first_sequences[message_number(record.envelope)] = record.sequence;
  }
  std::vector<DueRecord> due() {
    DueCursor cursor;
    return *spool->due(hub, Drain::fifo, cursor, 100, 1U << 20U);
  }
  bool reject_all() { return deliver(hub, 100, Fate::rejected) > 0 && settle_down(); }
  bool requeue_all() {
    RecordFilter all;
    all.everything = true;
    return spool->requeue(all, [this](const Envelope&) { return NewWay(route); }).ok();
  }
  void restart_after(Loss loss) {
    forget();
    fs.clear_faults();
    fs.lose_power(loss);
    ASSERT_TRUE(open() && settle_down());
  }
  void expect_facts() {
    const std::vector<DueRecord> records = due();
    EXPECT_EQ(records.size(), kRecordsWithFacts);
    for (const DueRecord& record : records) {
      const std::uint64_t number = message_number(record.envelope);
      ReadingFacts expected = facts_of_message(number);
      if (record.sequence != first_sequences.at(number)) expected.first_sequence = first_sequences.at(number);
      EXPECT_TRUE(record.envelope.reading == expected) << "message " << number;
    }
  }

  std::map<std::uint64_t, Sequence> first_sequences;
};

TEST(StoredFacts, PowerLossAtEveryStepOfAFlush_KeepsThem) {
  bool finished = false;
  for (std::uint64_t step = 1; !finished; ++step) {
    SCOPED_TRACE(step);
    FactsWorld world;
    world.fs.fail_at(world.fs.steps() + step, {});
    finished = world.pass(std::chrono::minutes(11)) && !world.fs.power_is_off();
    EXPECT_TRUE(!finished || world.names().size() == kRecordsWithFacts);
    ASSERT_NO_FATAL_FAILURE(world.restart_after(Loss::random));
    world.expect_facts();
  }
}

TEST(StoredFacts, PowerLossAtEveryStepOfARequeue_KeepsTheFirstSequence) {
  bool finished = false;
  for (std::uint64_t step = 1; !finished; ++step) {
    SCOPED_TRACE(step);
    FactsWorld world;
    ASSERT_TRUE(world.reject_all());
    world.fs.fail_at(world.fs.steps() + step, {});
    finished = world.requeue_all() && !world.fs.power_is_off();
    ASSERT_NO_FATAL_FAILURE(world.restart_after(Loss::random));
    ASSERT_TRUE(world.requeue_all());
    world.expect_facts();
    ASSERT_TRUE(world.reject_all() && world.requeue_all());
    world.expect_facts();
  }
}

TEST(StoredFacts, BodyWithAnotherEncoding_IsRefused) {
  Envelope envelope;
  envelope.reading = {.is_marked = true, .names_file = true};
  Bytes body;
  encode_body("", envelope, body);
  ASSERT_EQ(body.size(), encoded_size("", envelope));
  EXPECT_TRUE(decode_body(body).value_or(RecordBody()).envelope == envelope);
  constexpr std::size_t kMaskAt = 34;
  ASSERT_EQ(body[kMaskAt], 1);
  for (const auto& [at, value] : {std::pair{kMaskAt, 65}, {kMaskAt + 1, 0}, {kMaskAt + 1, 64}}) {
    Bytes changed = body;
    changed[at] = static_cast<std::uint8_t>(value);
    EXPECT_FALSE(decode_body(changed)) << at << ' ' << value;
  }
}

}  // namespace
}  // namespace holdfast
