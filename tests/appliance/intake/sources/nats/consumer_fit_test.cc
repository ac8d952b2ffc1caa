#include "appliance/intake/sources/nats/consumer_fit.h"
#include "spool/record/subject.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

StreamInfo stream_of(std::vector<std::string> subjects) {
  StreamInfo stream;
  stream.subjects = std::move(subjects);
  return stream;
}

ConsumerConfig asked_for(std::vector<std::string> subjects) {
  return asked_consumer({"holdfast", std::move(subjects), std::chrono::seconds(30)});
}

ConsumerFit fit_of(const ConsumerConfig& asked, const ConsumerConfig& made, const StreamInfo& stream) {
  return holdfast::fit_of(asked, made, stream, NatsCli("nats://edge:4222", ""));
}

TEST(NatsCli, Command_NamesServersAndDomain_WithoutTheLogin_AndQuotesNames) {
  EXPECT_EQ(NatsCli("tls://me:secret@edge:4222,tls://token@[::1]:4223", "hub").command({"consumer", "rm", "T", "a;b"}),
            "`nats --server 'tls://edge:4222,tls://[::1]:4223' --js-domain hub consumer rm T 'a;b'`");
}

TEST(ConsumerFit, ExpiryWarning_SaysHowToEditTheStreamsLimits) {
  ConsumerConfig made = asked_for({});
  made.inactive_threshold = std::chrono::minutes(1);
  StreamInfo stream;
  stream.name = "T";
  const std::string warning = expiry_warning(made, stream, NatsCli("nats://edge:4222", "hub")).value_or(Alert()).action;
  for (const char* command : {"stream edit T --config stream.json`", "consumer edit T holdfast --inactive-threshold"})
    EXPECT_NE(warning.find(std::string("`nats --server nats://edge:4222 --js-domain hub ") + command), warning.npos);
}

TEST(ConsumerFit, WhatWasAskedFor_Fits) {
  const ConsumerConfig asked = asked_for({"a.>"});
  EXPECT_TRUE(is_ours(asked));
  const ConsumerFit fit = fit_of(asked, asked, stream_of({"a.>", "b"}));
  EXPECT_EQ(fit.hold, "");
  EXPECT_EQ(fit.drift, "");
}

TEST(ConsumerFit, FilterThatIsMissing_FitsOnlyWhereTheStreamHasNothingElse) {
  const ConsumerConfig asked = asked_for({"a.>"});
  ConsumerConfig made = asked;
  made.filters.clear();
  EXPECT_EQ(fit_of(asked, made, stream_of({"a.>"})).hold, "");
  EXPECT_EQ(fit_of(asked, made, stream_of({"a.b", "a.c.>"})).hold, "");
  EXPECT_NE(fit_of(asked, made, stream_of({"a.>", "b"})).hold, "");
  EXPECT_NE(fit_of(asked, made, stream_of({">"})).hold, "");
  StreamInfo sourced = stream_of({"a.>"});
  sourced.only_subjects = false;  // who knows what comes from the others
  EXPECT_NE(fit_of(asked, made, sourced).hold, "");
}

TEST(ConsumerFit, SeveralSubjectsThatWereIgnored_AreSaid) {
  const ConsumerConfig asked = asked_for({"a", "b"});
  ConsumerConfig made = asked;
  made.filters.clear();
  EXPECT_NE(fit_of(asked, made, stream_of({"a", "b", "c"})).hold.find("2.10"), std::string::npos);
}

TEST(ConsumerFit, OtherFilters_AreHeld) {
  const ConsumerConfig asked = asked_for({"a.*"});
  for (const char* filter : {"a.b", "a.>", ">", "b"}) {
    ConsumerConfig made = asked;
    made.filters = {filter};
    EXPECT_NE(fit_of(asked, made, stream_of({">"})).hold, "") << filter;
  }
  const ConsumerConfig all = asked_for({});
  ConsumerConfig some = all;
  some.filters = {"a.b"};
  EXPECT_NE(fit_of(all, some, stream_of({"a.>"})).hold, "");
  some.filters = {"a.>"};
  EXPECT_EQ(fit_of(all, some, stream_of({"a.b"})).hold, "");
}

TEST(ConsumerFit, WhatCannotBeAcknowledgedOneByOne_IsHeld) {
  const ConsumerConfig asked = asked_for({});
  for (const char* policy : {"none", "all", ""}) {
    ConsumerConfig made = asked;
    made.ack_policy = policy;
    EXPECT_NE(fit_of(asked, made, stream_of({"a"})).hold, "") << policy;
  }
  ConsumerConfig push = asked;
  push.push = true;
  EXPECT_NE(fit_of(asked, push, stream_of({"a"})).hold, "");
}

TEST(ConsumerFit, PayloadsThatWouldBeLost_AreHeld) {
  const ConsumerConfig asked = asked_for({});
  ConsumerConfig made = asked;
  made.headers_only = true;
  EXPECT_NE(fit_of(asked, made, stream_of({"a"})).hold, "");
  EXPECT_EQ(fit_of(made, made, stream_of({"a"})).hold, "");
  EXPECT_EQ(fit_of(made, asked, stream_of({"a"})).hold, "");
}

// Whoever reads it at night knows what to type.
TEST(ConsumerFit, ADifference_ComesWithTheCommandThatCuresIt) {
  const std::string remade =
      "run `nats --server nats://edge:4222 consumer rm TELEMETRY holdfast`, and holdfast recreates it as configured";
  const std::string theirs =
      "holdfast did not create it: change it (`nats --server nats://edge:4222 consumer edit TELEMETRY holdfast`), or "
      "remove it (`nats --server nats://edge:4222 consumer rm TELEMETRY holdfast`) so that it is recreated as "
      "configured";
  StreamInfo stream = stream_of({"a.>", "b"});
  stream.name = "TELEMETRY";
  const ConsumerConfig asked = asked_for({"a.>"});
  for (const bool ours : {true, false}) {
    ConsumerConfig made = asked;
    if (!ours) made.description.clear();
    const std::string cure = ours ? remade : theirs;
    made.max_ack_pending = 100;
    EXPECT_EQ(fit_of(asked, made, stream).drift, "max_ack_pending is 100, not 20000; " + cure);
    made.max_ack_pending = asked.max_ack_pending;
    made.filters = {"b"};
    EXPECT_EQ(fit_of(asked, made, stream).hold, "its filter differs from `subjects`; " + cure);
    made.filters = asked.filters;
    made.headers_only = true;
    EXPECT_EQ(fit_of(asked, made, stream).hold, "it delivers headers only, so payloads would be lost; " + cure);
  }
  ConsumerConfig ignored = asked_for({"a.>", "b"});
  const ConsumerConfig two = ignored;
  ignored.filters.clear();
  stream.subjects.push_back("c");
  EXPECT_EQ(fit_of(two, ignored, stream).hold.find("`nats"), std::string::npos) << "a new one is no better";
}

// A stream that is kept by interest drops what waits for a consumer together with that consumer.
TEST(ConsumerFit, WhereRemovingOneDestroysWhatWaits_SomethingElseComesFirst) {
  StreamInfo stream = stream_of({"a"});
  stream.name = "TELEMETRY";
  stream.by_interest = true;
  const ConsumerConfig asked = asked_for({});
  for (const bool ours : {true, false}) {
    ConsumerConfig made = asked;
    if (!ours) made.description.clear();
    made.max_ack_pending = 100;
    const std::string drift = fit_of(asked, made, stream).drift;
    const std::size_t first =
        drift.find("first run `nats --server nats://edge:4222 consumer add TELEMETRY keep --pull --defaults`");
    ASSERT_NE(first, std::string::npos) << drift;
    EXPECT_LT(first, drift.find("`nats --server nats://edge:4222 consumer rm TELEMETRY holdfast`")) << drift;
  }
}

TEST(ConsumerFit, SmallDifferences_AreDrift) {
  const ConsumerConfig asked = asked_for({});
  ConsumerConfig made = asked;
  made.description.clear();
  made.ack_wait = std::chrono::seconds(10);
  made.max_deliver = 3;
  made.max_ack_pending = 1000;
  const ConsumerFit fit = fit_of(asked, made, stream_of({"a"}));
  EXPECT_FALSE(is_ours(made));
  EXPECT_EQ(fit.hold, "");
  for (const char* what : {"ack_wait is 10 s", "max_deliver is 3", "max_ack_pending is 1000"}) {
    EXPECT_NE(fit.drift.find(what), std::string::npos) << fit.drift;
  }
}

TEST(ConsumerFit, MaxAckPending_IsComparedOnlyIfItWasSet) {
  ConsumerWish wish;
  ConsumerConfig made = asked_consumer(wish);
  EXPECT_EQ(made.max_ack_pending, kMaxAckPending);
  made.description.clear();
  made.max_ack_pending = 1000;
  EXPECT_EQ(fit_of(required_consumer(wish), made, stream_of({"a"})).drift, "");
  wish.is_max_ack_pending_set = true;
  const std::string drift = fit_of(required_consumer(wish), made, stream_of({"a"})).drift;
  EXPECT_TRUE(drift.starts_with("max_ack_pending is 1000, not 20000")) << drift;
}

TEST(ConsumerFit, WhatWasAskedForInPlaceOfTheUsual_IsNoDrift) {
  ConsumerWish wish;
  wish.deliver_policy = "by_start_sequence";
  wish.start_sequence = 7;
  wish.headers_only = true;
  wish.max_deliver = 5;
  wish.backoff = {std::chrono::seconds(1), std::chrono::seconds(5)};
  const ConsumerConfig asked = asked_consumer(wish);
  ConsumerConfig made = asked;
  made.ack_wait = std::chrono::seconds(1);  // a server takes the first of the backoff
  EXPECT_EQ(fit_of(asked, made, stream_of({"a"})).drift, "");
  made.start_sequence = 100;  // where it was made again
  EXPECT_EQ(fit_of(asked, made, stream_of({"a"})).drift, "");
  made.description.clear();
  made.headers_only = false;
  made.max_deliver = -1;
  made.backoff.clear();
  const std::string drift = fit_of(asked, made, stream_of({"a"})).drift;
  for (const char* what :
       {"no backoff", "payloads despite headers_only", "max_deliver is not limited", "deliver_policy"}) {
    EXPECT_NE(drift.find(what), std::string::npos) << drift;
  }
}

TEST(ConsumerFit, WhereOneOfOthersBegan_IsSaid) {
  ConsumerWish wish;
  wish.deliver_policy = "by_start_time";
  wish.start_time = "2026-01-31T12:00:00Z";
  const ConsumerConfig asked = asked_consumer(wish);
  ConsumerConfig made = asked;
  made.description.clear();
  made.start_time = "2026-01-31T13:00:00+01:00";
  EXPECT_EQ(fit_of(asked, made, stream_of({"a"})).drift, "") << "the same moment";
  made.start_time = "2026-01-31T13:00:00Z";
  const std::string drift = fit_of(asked, made, stream_of({"a"})).drift;
  EXPECT_NE(drift.find("its deliver_policy is by_start_time 2026-01-31T13:00:00"), std::string::npos) << drift;
  made.description = asked.description;
  EXPECT_EQ(fit_of(asked, made, stream_of({"a"})).drift, "") << "ours has begun, and is asked no more";
}

TEST(PatternCovers, IsNotFooledByWildcardsOfTheNarrowOne) {
  EXPECT_TRUE(pattern_covers("a.>", "a.b.>"));
  EXPECT_TRUE(pattern_covers("a.>", "a.*"));
  EXPECT_TRUE(pattern_covers(">", "a.>"));
  EXPECT_TRUE(pattern_covers("a.*", "a.b"));
  EXPECT_TRUE(pattern_covers("*.>", "a.>"));
  EXPECT_FALSE(pattern_covers("a.*", "a.>"));
  EXPECT_FALSE(pattern_covers("a.b.>", "a.>"));
  EXPECT_FALSE(pattern_covers("a.*.>", "a.>"));
  EXPECT_FALSE(pattern_covers("a.b", "a.*"));
}

}  // namespace
}  // namespace holdfast
