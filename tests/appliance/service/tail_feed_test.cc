// The service's side of `holdfast tail`, on a simulated clock (appliance/service/tail/RULES.md).
#include <gtest/gtest.h>

#include "appliance/service/tail/tail_feed.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

Incoming committed(const std::string& subject, std::string_view payload) {
  Incoming message;
  message.envelope.subject = subject;
  message.envelope.payload.assign(payload.begin(), payload.end());
  message.key = "gen:shed:1";
  message.verdict.sequence = 1;
  return message;
}

class TailFeedTest : public testing::Test {
 protected:
  TailFeedTest() {
    clock_.set_wall(1'800'000'000s);
    feed_->configure("shed", clock_);
  }

  Json join(const Json& arguments = Json()) { return (*feed_->answer(arguments))["reader"]; }
  Result<Json> read(const Json& reader) { return feed_->answer(Json::Fields{{"reader", reader}}); }
  Json page_of(const Json& reader) { return *read(reader); }
  void commit(const Incoming& message, std::size_t copies = 1) { feed_->observe(std::vector(copies, message)); }

  std::string line_of(const Incoming& message, bool json) {
    const Json reader = join(Json::Fields{{"json", json}});
    commit(message);
    std::string line = page_of(reader)["lines"].list().at(0).text();
    EXPECT_TRUE(feed_->answer(Json::Fields{{"reader", reader}, {"close", true}}).ok());
    return line;
  }
  // Without the time.
  std::string text_of(const Incoming& message) {
    const std::string time = "2027-01-15 08:00:00Z ", line = line_of(message, false);
    EXPECT_TRUE(line.starts_with(time)) << line;
    return line.substr(time.size());
  }
  Json json_of(const Incoming& message) { return parse_json(line_of(message, true)).value(); }

  SimulatedClock clock_;
  const std::shared_ptr<TailService> feed_ = make_tail_service();
};

TEST_F(TailFeedTest, ControlCharacters_AreEscaped) {
  const Incoming message = committed("a\x1b[2J", "one\ntwo\x1b[0m\xc2\x9b\xe2\x80\xae\r\n");
  EXPECT_EQ(text_of(message), R"(a\x1b[2J one\x0atwo\x1b[0m\u009b\u202e)");
  EXPECT_TRUE(std::ranges::all_of(line_of(committed("a\x1b", "\xc2\x9b\n"), true), [](char c) { return c >= ' '; }));
}

TEST_F(TailFeedTest, LongOrBinaryPayload_IsSummarised) {
  EXPECT_EQ(text_of(committed("a", "")), "a (empty)");
  EXPECT_EQ(text_of(committed("a", "\xff\xd8")), "a (binary, 2 B)");
  EXPECT_EQ(text_of(committed("a", std::string(2 << 20, '\0'))), "a (binary, 2.0 MiB)");
  const std::string start(999, 'x');
  EXPECT_EQ(text_of(committed("a", start + "y")), "a " + start + "y");
  EXPECT_EQ(text_of(committed("a", start + "é")), "a " + start + "... (1001 B)");
  EXPECT_EQ(text_of(committed("a", start + std::string(2 << 20, 'y'))), "a " + start + "y... (2.0 MiB)");
}

TEST_F(TailFeedTest, Json_HasTheWholePayload_UpToItsLimit) {
  const std::string payload(1 << 20, 'x');
  const Json whole = json_of(committed("a", payload));
  EXPECT_TRUE(whole["payload_text"].text() == payload);
  EXPECT_EQ(whole["site"].text(), "shed");
  const Json larger = json_of(committed("a", payload + 'x'));
  EXPECT_EQ(larger["payload_text"].text(), "");
  EXPECT_EQ(larger["payload_omitted_bytes"].count(), payload.size() + 1);
}

TEST_F(TailFeedTest, MessageThatIsNotQueued_HasItsReason) {
  Incoming message = committed("a", "1");
  message.verdict = {VerdictKind::refused, SeenIn::nowhere, Reason::no_route, {}, 2};
  EXPECT_EQ(text_of(message), "a [quarantined: no_route] 1");
  EXPECT_EQ(json_of(message)["reason"].text(), "no_route");
  message.verdict = {VerdictKind::duplicate, SeenIn::ledger, Reason::duplicate, {}, 2};
  EXPECT_EQ(text_of(message), "a [quarantined: duplicate] 1");
  message.verdict = {VerdictKind::duplicate, SeenIn::ledger, Reason::none, {}, 0};
  EXPECT_EQ(text_of(message), "a [duplicate] 1");
  message.verdict = {VerdictKind::conflict, SeenIn::ledger, Reason::conflict, {}, 2};
  EXPECT_EQ(json_of(message)["outcome"].text(), "conflict");
  message.verdict = {};
  message.ignored = true;
  EXPECT_EQ(json_of(message)["outcome"].text(), "refused");
  message.key.clear();
  EXPECT_EQ(text_of(message), "a [ignored by its route] 1");
}

TEST_F(TailFeedTest, FullQueue_CountsTheRest_AndAffectsNoOtherReader) {
  const Json stopped = join(), working = join();
  for (int round = 0; round < 10; ++round) {
    commit(committed("a", std::string(1000, 'x')), 1000);
    ASSERT_EQ(page_of(working)["lines"].list().size(), 1000U);
  }
  const Json page = page_of(stopped);
  EXPECT_EQ(page["matched"].count(), 10'000U);
  EXPECT_GT(page["lines"].list().size(), 2000U);
  EXPECT_LT(page["lines"].list().size() * 1000, 4U << 20);
  commit(committed("a", "1"));
  EXPECT_EQ(page_of(stopped)["lines"].list().size(), 1U);
}

TEST_F(TailFeedTest, ReaderThatIsAwayForAMinute_KeepsOnlyItsCount) {
  const Json reader = join(Json::Fields{{"subjects", Json::List{"a.*"}}});
  commit(committed("a.1", "1"), 2);
  clock_.advance(1min);
  commit(committed("a.2", "2"), 3);
  commit(committed("b", "3"), 4);
  const Json page = page_of(reader);
  EXPECT_EQ(page["matched"].count(), 5U);
  EXPECT_TRUE(page["lines"].list().empty());
}

TEST_F(TailFeedTest, NinthReader_IsRefused_UnlessAnotherHasStoppedAsking) {
  Json::List readers(8);
  for (Json& reader : readers) reader = join();
  const auto refused = feed_->answer(Json());
  ASSERT_FALSE(refused.ok());
  EXPECT_EQ(refused.error().kind, ErrorKind::full);
  clock_.advance(5s);
  for (const Json& reader : std::span(readers).subspan(1)) ASSERT_TRUE(read(reader).ok());
  EXPECT_TRUE(feed_->answer(Json()).ok());
  EXPECT_FALSE(feed_->answer(Json()).ok());
  EXPECT_EQ(read(readers.front()).error().kind, ErrorKind::not_found);
}

TEST_F(TailFeedTest, BadOrTooManyPatterns_AreRefused) {
  EXPECT_FALSE(feed_->answer(Json::Fields{{"subjects", Json::List{"a..b"}}}).ok());
  EXPECT_TRUE(feed_->answer(Json::Fields{{"subjects", Json::List(64, "a")}}).ok());
  EXPECT_FALSE(feed_->answer(Json::Fields{{"subjects", Json::List(65, "a")}}).ok());
}

}  // namespace
}  // namespace holdfast
