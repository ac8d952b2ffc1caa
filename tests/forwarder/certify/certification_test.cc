// Certification, over an upstream behind a real socket that is safe, or unsafe in one way each: what is unsafe must
// fail, and at the property that it breaks.
#include "forwarder/certify/certification.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <latch>
#include <semaphore>
#include <set>
#include <thread>

#include "forwarder/code.h"
#include "tests/support/patience.h"
#include "tests/support/servers/wire_upstream.h"

namespace holdfast {

std::ostream& operator<<(std::ostream& out, const CertificationReport& report) {
  out << safety_text(report.safety) << '\n';
  for (const Property& one : report.properties)
    out << "  " << one.name << ": " << proof_text(one.verdict) << ", " << one.reason << '\n';
  return out;
}

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

const Property& property(const CertificationReport& report, std::string_view name) {
  static const Property kNone{"none", Proof::unproven, "not tried"};
  const auto found = std::find_if(report.properties.begin(), report.properties.end(),
                                  [&](const Property& one) { return one.name == name; });
  return found == report.properties.end() ? kNone : *found;
}

std::set<std::string> with(const CertificationReport& report, Proof verdict) {
  std::set<std::string> names;
  for (const Property& one : report.properties) {
    if (one.verdict == verdict) names.insert(one.name);
  }
  return names;
}

CertificationOptions options() {
  CertificationOptions options;
  options.site = "truck-07";
  options.run = "0f1e2d3c";
  options.subject = "telemetry.certify";
  options.limit = seconds(60);
  options.patience = milliseconds(500);
  return options;
}

CertifiedTarget about(WireUpstream& upstream, WireTargetManner manner = {}) {
  CertifiedTarget target;
  target.make = [place = upstream.place(), manner](const std::string& connect_to) {
    return std::make_unique<WireTarget>(connect_to.empty() ? place : connect_to, manner);
  };
  target.upstream_address = upstream.place();
  target.readback = upstream.readback();
  target.keeps_order = true;
  target.deadline = 2 * manner.deadline + milliseconds(100);  // connect and answer
  return target;
}

struct Case {
  std::string name;
  UpstreamManner upstream;
  WireTargetManner target;
  std::set<std::string> fails;  // at these properties, all of them, and at no other
};

std::ostream& operator<<(std::ostream& out, const Case& one) {
  return out << one.name;
}

class UnsafeEndpoint : public testing::TestWithParam<Case> {};

TEST_P(UnsafeEndpoint, Fails_AtThePropertyThatItBreaks) {
  WireUpstream upstream(GetParam().upstream);
  const CertificationReport report = certify(about(upstream, GetParam().target), options());
  EXPECT_EQ(report.safety, Safety::not_safe) << report;
  EXPECT_EQ(with(report, Proof::failed), GetParam().fails) << report;
}

std::vector<Case> unsafe_cases() {
  std::vector<Case> cases;
  const auto upstream = [&](std::string name, bool UpstreamManner::*how, std::set<std::string> fails) {
    Case one{std::move(name), {}, {}, std::move(fails)};
    one.upstream.*how = true;
    cases.push_back(std::move(one));
  };
  const auto target = [&](std::string name, bool WireTargetManner::*how, std::set<std::string> fails) {
    Case one{std::move(name), {}, {}, std::move(fails)};
    one.target.*how = true;
    cases.push_back(std::move(one));
  };
  using U = UpstreamManner;
  using T = WireTargetManner;
  upstream("IgnoresTheKey", &U::ignores_key,
           {"repeat", "concurrent", "batch", "lost_answer", "slow_answer", "in_the_end"});
  upstream("LooksThenStores", &U::looks_then_stores, {"concurrent", "in_the_end"});
  upstream("RejectsTwins", &U::rejects_twins, {"concurrent"});
  upstream("ConfirmsAndLoses", &U::confirms_and_loses, {"delivery"});
  upstream("LosesRepeats", &U::loses_repeats,
           {"repeat", "concurrent", "batch", "lost_answer", "slow_answer", "in_the_end", "other_content"});
  upstream("LosesConflicts", &U::loses_conflicts, {"other_content"});
  upstream("RejectsRepeats", &U::rejects_repeats, {"repeat", "concurrent", "batch", "lost_answer", "slow_answer"});
  upstream("Truncates", &U::truncates, {"content", "in_the_end"});
  upstream("RecodesText", &U::recodes_text, {"content", "in_the_end"});
  upstream("LastFirst", &U::last_first, {"order"});
  upstream("KnowsItsConnectionOnly", &U::per_connection,
           {"repeat", "concurrent", "lost_answer", "slow_answer", "in_the_end"});
  target("BelievesSilence", &T::believes_silence, {"slow_answer"});
  target("TakesCutsForRefusals", &T::takes_cuts_for_refusals, {"lost_answer", "unreachable", "silence"});
  target("Hangs", &T::hangs, {"slow_answer", "silence"});
  target("CannotBeInterrupted", &T::cannot_be_interrupted, {"slow_answer", "silence"});
  target("ReportsTwice", &T::reports_twice, {"delivery"});
  target("SaysNothing", &T::says_nothing, {"lost_answer", "unreachable", "slow_answer", "silence"});
  // Between the record and its repeat lies the deadline: so long must a key be known.
  Case forgetful{"ForgetsTheKey", {}, {}, {"slow_answer", "in_the_end"}};
  forgetful.upstream.forgets_after = seconds(1);
  forgetful.target.deadline = milliseconds(1500);
  cases.push_back(std::move(forgetful));
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Certification, UnsafeEndpoint, testing::ValuesIn(unsafe_cases()),
                         [](const auto& chosen) { return chosen.param.name; });

TEST(Certification, ASafeUpstream_IsSafe_AndIsLeftAsItWas) {
  WireUpstream upstream;
  const CertificationReport report = certify(about(upstream), options());
  EXPECT_EQ(report.safety, Safety::safe) << report;
  for (const char* name : {"delivery", "content", "repeat", "concurrent", "batch", "order", "lost_answer",
                           "unreachable", "slow_answer", "silence", "in_the_end", "other_content", "removal"})
    EXPECT_EQ(property(report, name).verdict, Proof::passed) << name << '\n' << report;
  EXPECT_NE(property(report, "lost_answer").reason.find("2 responses"), std::string::npos) << "greeting and answer";
  EXPECT_NE(property(report, "lost_answer").reason.find("1 stored before"), std::string::npos) << report;
  EXPECT_EQ(upstream.copies(), 0u);
  EXPECT_FALSE(report.may_be_left);
  EXPECT_GT(report.records, 20u);
}

TEST(Certification, WithKeep_TheRecordsStay_AndNameTheRun) {
  WireUpstream upstream;
  CertificationOptions kept = options();
  kept.keep = true;
  const CertificationReport report = certify(about(upstream), kept);
  EXPECT_EQ(report.safety, Safety::safe) << report;
  EXPECT_GT(upstream.copies(), 20u);
  EXPECT_TRUE(report.may_be_left);
  DueRecord late;  // of a run that made more
  late.key = "certify:truck-07:0f1e2d3c:200";
  const Delivery delivery{&late, late.key};
  WireTarget sender(upstream.place(), WireTargetManner{});
  ASSERT_TRUE(sender.deliver({&delivery, 1}, [](std::size_t, Outcome) {}).ok());
  EXPECT_TRUE(remove_certification_records(about(upstream), kept).ok());
  EXPECT_EQ(upstream.copies(), 0u);
}

TEST(Certification, OfWhatCannotBeSeen_NothingIsCalledProven) {
  WireUpstream upstream;
  CertifiedTarget blind = about(upstream);
  blind.readback = nullptr;
  blind.to_see = "give it a verify_url";
  const CertificationReport report = certify(std::move(blind), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(property(report, "repeat").verdict, Proof::conditional);
  EXPECT_NE(property(report, "repeat").reason.find("verify_url"), std::string::npos) << report;
  EXPECT_TRUE(report.may_be_left);
  EXPECT_EQ(with(report, Proof::passed), std::set<std::string>{});
}

TEST(Certification, ARecordThatIsSeenLate_IsACondition) {
  UpstreamManner manner;
  manner.shows_after = milliseconds(120);
  WireUpstream upstream(manner);
  const CertificationReport report = certify(about(upstream), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(property(report, "in_the_end").verdict, Proof::conditional) << report;
}

TEST(Certification, AnUpstreamWhereTheLastOfAKeyCounts_IsACondition) {
  UpstreamManner manner;
  manner.replaces = true;
  WireUpstream upstream(manner);
  const CertificationReport report = certify(about(upstream), options());
  EXPECT_EQ(with(report, Proof::conditional), std::set<std::string>{"other_content"}) << report;
  EXPECT_NE(property(report, "other_content").reason.find("replaces the first"), std::string::npos) << report;
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(upstream.copies(), 0u);
}

TEST(Certification, RecordThatAppearsAfterTheCut_CountsAsStored) {
  UpstreamManner manner;
  manner.shows_after = seconds(1);
  WireUpstream upstream(manner);
  CertificationOptions patient = options();
  patient.patience = seconds(10);
  const CertificationReport report = certify(about(upstream), patient);
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::passed) << report;
}

TEST(Certification, AnUpstreamThatIsNotThere_IsUnproven_AndNothingElseIsTried) {
  std::string place;
  {
    const WireUpstream gone;
    place = gone.place();
  }
  WireUpstream other;
  CertifiedTarget target = about(other);
  target.make = [place](const std::string&) { return std::make_unique<WireTarget>(place, WireTargetManner{}); };
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_EQ(report.properties.size(), 2u) << report;
  EXPECT_NE(property(report, "delivery").reason.find("unreachable"), std::string::npos) << report;
}

TEST(Certification, AnUpstreamThatTakesNothingNow_IsUnproven) {
  UpstreamManner manner;
  manner.busy = true;
  WireUpstream upstream(manner);
  const CertificationReport report = certify(about(upstream), options());
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_NE(property(report, "delivery").reason.find("in_progress"), std::string::npos) << report;
}

TEST(Certification, WithoutAConnection_FaultsDoNotApply) {
  WireUpstream upstream;
  CertifiedTarget local = about(upstream);
  local.local = true;
  local.keeps_order = false;
  const CertificationReport report = certify(std::move(local), options());
  EXPECT_EQ(report.safety, Safety::safe) << report;
  EXPECT_EQ(with(report, Proof::not_applicable),
            (std::set<std::string>{"order", "lost_answer", "unreachable", "slow_answer", "silence"}));
}

TEST(Certification, WhatCannotBeLedThroughAProxy_IsACondition) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.upstream_address.clear();
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::conditional);
}

// As a table without a unique key, or a store that overwrites: its target looks, and sends nothing.
class WithholdingTarget : public Target {
 public:
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    for (std::size_t place = 0; place < window.size(); ++place) report(place, hold_lane("no_unique_key"));
    return {};
  }
  void interrupt() override {}
};

TEST(Certification, AnUpstreamThatIsNotSentToBecauseItIsUnsafe_IsNotSafe_AndNotTriedForLong) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.make = [](const std::string&) { return std::make_unique<WithholdingTarget>(); };
  CertificationOptions patient = options();
  patient.patience = std::chrono::minutes(5);
  const auto began = std::chrono::steady_clock::now();
  const CertificationReport report = certify(std::move(target), patient);
  EXPECT_LT(std::chrono::steady_clock::now() - began, seconds(40)) << "waiting cures nothing";
  EXPECT_EQ(report.safety, Safety::not_safe) << report;
  EXPECT_NE(property(report, "delivery").reason.find("(no_unique_key)"), std::string::npos) << report;
}

TEST(IsUnfit, WhatNoTimeCures) {
  for (const char* code : {"no_unique_key", "key_not_exact", "other_unique_key", "table_not_transactional",
                           "condition_ignored", "condition_unsupported"}) {
    EXPECT_TRUE(is_unfit(code)) << code;
    EXPECT_NE(code_text(code), "") << code;
  }
  for (const char* code : {"", "no_table", "no_privilege", "unreachable", "stream_full", "unexpected_answer"})
    EXPECT_FALSE(is_unfit(code)) << code;
}

TEST(Certification, AnUnsafeConfiguration_IsNotSafe_AndNothingIsSent) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.unsafe = "it makes a second row of whatever is sent twice";
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::not_safe) << report;
  EXPECT_EQ(with(report, Proof::failed), std::set<std::string>{"configuration"}) << report;
  EXPECT_EQ(report.records, 0u);
  EXPECT_FALSE(report.may_be_left);
}

TEST(Certification, WhatTheUpstreamSaysOfItself_IsACondition) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.conditions = [](const DueRecord&) { return std::vector<Condition>{{"replicas", "one machine holds it"}}; };
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(property(report, "replicas").verdict, Proof::conditional) << report;
}

TEST(Certification, AnUpstreamThatDoesNotSayWhatItPromises_IsUnproven) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.conditions = [](const DueRecord&) -> Result<std::vector<Condition>> {
    return Error{ErrorKind::unavailable, "it is not allowed"};
  };
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(with(report, Proof::unproven), std::set<std::string>{"conditions"}) << report;
}

// Does not come back from what failed before it is interrupted.
class ClingingTarget : public Target {
 public:
  explicit ClingingTarget(std::unique_ptr<Target> of) : of_(std::move(of)) {}
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    const Result<void> result = of_->deliver(window, report);
    if (!result.ok()) interrupted_.acquire();
    return result;
  }
  void interrupt() override {
    of_->interrupt();
    interrupted_.release();
  }

 private:
  const std::unique_ptr<Target> of_;
  std::counting_semaphore<> interrupted_{0};
};

TEST(Certification, ATargetThatClingsToALostConnection_IsNotSafe) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.make = [make = target.make](const std::string& to) { return std::make_unique<ClingingTarget>(make(to)); };
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::not_safe) << report;
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::failed) << report;
}

class FirstFailsTarget : public Target {
 public:
  explicit FirstFailsTarget(std::unique_ptr<Target> of) : of_(std::move(of)) {}
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    if (!std::exchange(failed_, true)) return Error{ErrorKind::unavailable, "unreachable"};
    return of_->deliver(window, report);
  }
  void interrupt() override { of_->interrupt(); }

 private:
  const std::unique_ptr<Target> of_;
  bool failed_ = false;
};

CertificationReport certify_where_cuts_come_too_late(int times) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  bool cutting = false;
  target.make = [&, make = target.make](const std::string& to) -> std::unique_ptr<Target> {
    if (!cutting || times-- <= 0) return make(to);
    return std::make_unique<FirstFailsTarget>(make(to));
  };
  CertificationOptions watched = options();
  watched.on_begin = [&](std::string_view name) { cutting = name == "lost_answer"; };
  return certify(std::move(target), watched);
}

TEST(Certification, ADeliveryThatFailsBeforeItsCut_IsTriedAgain) {
  const CertificationReport twice = certify_where_cuts_come_too_late(2);
  EXPECT_EQ(property(twice, "lost_answer").verdict, Proof::passed) << twice;
  EXPECT_NE(property(twice, "lost_answer").reason.find("2 responses"), std::string::npos) << twice;
  const CertificationReport always = certify_where_cuts_come_too_late(1000);
  EXPECT_EQ(property(always, "lost_answer").verdict, Proof::unproven) << always;
  EXPECT_NE(property(always, "lost_answer").reason.find("without an injected fault"), std::string::npos) << always;
}

// Says this of every record; or nothing, and fails.
class AnsweringTarget : public Target {
 public:
  explicit AnsweringTarget(std::optional<Outcome> say) : say_(std::move(say)) {}
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    if (!say_) return Error{ErrorKind::unavailable, "unreachable"};
    for (std::size_t place = 0; place < window.size(); ++place) report(place, *say_);
    return {};
  }
  void interrupt() override {}

 private:
  const std::optional<Outcome> say_;
};

TEST(Certification, AProvokedRefusal_MustBeOne) {
  using Said = std::optional<Outcome>;
  for (const auto& [said, verdict] : {std::pair<Said, Proof>{rejected(Reason::oversize), Proof::passed},
                                      {retry("refused"), Proof::failed},
                                      {accepted(), Proof::failed},
                                      {std::nullopt, Proof::unproven}}) {
    WireUpstream upstream;
    CertifiedTarget target = about(upstream);
    bool provoked = false;
    target.make = [&, make = target.make, say = said](const std::string& to) -> std::unique_ptr<Target> {
      if (provoked) return std::make_unique<AnsweringTarget>(say);
      return make(to);
    };
    target.provocations.push_back({"oversize", [](DueRecord&) {}, OutcomeKind::rejected, "is refused"});
    CertificationOptions watched = options();
    watched.on_begin = [&](std::string_view name) { provoked = name == "oversize"; };
    const CertificationReport report = certify(std::move(target), watched);
    EXPECT_EQ(property(report, "oversize").verdict, verdict) << report;
  }
}

class LyingReadback : public Readback {
 public:
  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    return std::vector<Held>(records.size(), Held{1, true, {}});
  }
  Result<void> remove(std::span<const Delivery>) override { return {}; }
};

TEST(Certification, AReadBackThatSeesWhatWasNeverSent_IsNotBelieved) {
  UpstreamManner manner;
  manner.confirms_and_loses = true;
  WireUpstream upstream(manner);
  CertifiedTarget target = about(upstream);
  target.readback = std::make_unique<LyingReadback>();
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_NE(property(report, "delivery").reason.find("never sent"), std::string::npos) << report;
  EXPECT_EQ(property(report, "removal").verdict, Proof::not_applicable) << "what it found is not ours to remove";
  EXPECT_FALSE(report.may_be_left);
}

// As another one, and altered on its way.
class OtherReadback : public Readback {
 public:
  using Alter = std::function<void(std::vector<Held>&)>;
  OtherReadback(std::unique_ptr<Readback> of, Alter alter, bool removes = true)
      : of_(std::move(of)), alter_(std::move(alter)), removes_(removes) {}
  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    auto held = of_->look(records);
    if (held.ok()) alter_(*held);
    return held;
  }
  Result<void> remove(std::span<const Delivery> records) override {
    return removes_ ? of_->remove(records) : Result<void>();
  }

 private:
  const std::unique_ptr<Readback> of_;
  const Alter alter_;
  const bool removes_;
};

CertificationReport certify_seeing(const OtherReadback::Alter& alter, bool removes = true) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.readback = std::make_unique<OtherReadback>(upstream.readback(), alter, removes);
  return certify(std::move(target), options());
}

TEST(Certification, AReadBackThatTakesOneRecordForAnother_IsNotBelieved) {
  bool any = false;
  const CertificationReport report = certify_seeing([&any](std::vector<Held>& held) {
    for (const Held& one : held) any = any || one.copies > 0;
    if (any) std::fill(held.begin(), held.end(), Held{1, true, {}});
  });
  EXPECT_EQ(property(report, "delivery").verdict, Proof::unproven) << report;
  EXPECT_NE(property(report, "delivery").reason.find("confuses different records"), std::string::npos) << report;
}

TEST(Certification, AReadBackThatLeavesRecordsOut_IsNotBelieved) {
  const CertificationReport report = certify_seeing([](std::vector<Held>& held) { held.clear(); });
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(with(report, Proof::passed), std::set<std::string>{}) << report;
}

TEST(Certification, AnOrderThatCannotBeSeen_IsACondition) {
  const CertificationReport report = certify_seeing([](std::vector<Held>& held) {
    for (Held& one : held) one.position.reset();
  });
  EXPECT_EQ(with(report, Proof::conditional), std::set<std::string>{"order"}) << report;
}

TEST(Certification, WhatIsSaidToBeRemovedAndIsNot_MayBeLeft) {
  const CertificationReport report = certify_seeing([](std::vector<Held>&) {}, false);
  EXPECT_EQ(property(report, "removal").verdict, Proof::conditional) << report;
  EXPECT_TRUE(report.may_be_left);
}

TEST(Certification, TheTimeIsBounded_AndWhatWasNotTriedIsUnproven) {
  WireUpstream upstream;
  CertificationOptions hurried = options();
  hurried.limit = milliseconds(1);
  const CertificationReport report = certify(about(upstream), hurried);
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_EQ(property(report, "silence").verdict, Proof::unproven) << report;
  EXPECT_EQ(upstream.copies(), 0u) << "what was sent is removed all the same";
}

TEST(Certification, WhatCouldNotBeLookedForInTime_IsNotBlamed) {
  UpstreamManner manner;
  manner.shows_after = std::chrono::hours(1);
  WireUpstream upstream(manner);
  CertificationOptions hurried = options();
  hurried.limit = milliseconds(1);
  const CertificationReport report = certify(about(upstream), hurried);
  EXPECT_EQ(report.safety, Safety::unproven) << report;
}

TEST(Certification, Stopped_ItReturnsSoon_AndRemovesWhatItSent) {
  WireUpstream upstream;
  std::stop_source stop;
  CertificationOptions stopped = options();
  stopped.stop = stop.get_token();
  stopped.on_begin = [&](std::string_view name) {
    if (name == "concurrent") stop.request_stop();
  };
  const CertificationReport report = certify(about(upstream), stopped);
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::unproven);
  EXPECT_EQ(property(report, "removal").verdict, Proof::passed) << report;
  EXPECT_EQ(upstream.copies(), 0u);
}

TEST(Certification, StoppedInADeliveryThatWaits_ItReturnsSoon_AndBlamesNobody) {
  WireUpstream upstream;
  std::stop_source stop;
  CertificationOptions stopped = options();
  stopped.stop = stop.get_token();
  std::jthread stopping;
  stopped.on_begin = [&](std::string_view name) {
    if (name != "slow_answer") return;  // the silent delivery begins with it
    stopping = std::jthread([&] {
      EXPECT_TRUE(stays([] { return true; }, milliseconds(300)));
      stop.request_stop();
    });
  };
  WireTargetManner patient;
  patient.deadline = seconds(3);
  CertifiedTarget target = about(upstream, patient);
  const auto began = std::chrono::steady_clock::now();
  const CertificationReport report = certify(std::move(target), stopped);
  EXPECT_LT(std::chrono::steady_clock::now() - began, seconds(20));
  EXPECT_EQ(property(report, "silence").verdict, Proof::unproven) << report;
  EXPECT_EQ(property(report, "slow_answer").verdict, Proof::unproven) << report;
  EXPECT_EQ(upstream.copies(), 0u);
}

class FailingReadback : public Readback {
 public:
  FailingReadback(std::unique_ptr<Readback> of, std::atomic<bool>& fails) : of_(std::move(of)), fails_(fails) {}
  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    if (fails_) return Error{ErrorKind::unavailable, "it is not allowed"};
    return of_->look(records);
  }
  Result<void> remove(std::span<const Delivery> records) override { return of_->remove(records); }

 private:
  const std::unique_ptr<Readback> of_;
  std::atomic<bool>& fails_;
};

TEST(Certification, WhoMaySendButNotLook_IsToldSo) {
  WireUpstream upstream;
  std::atomic<bool> fails = true;
  CertifiedTarget target = about(upstream);
  target.readback = std::make_unique<FailingReadback>(upstream.readback(), fails);
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_NE(property(report, "repeat").reason.find("it is not allowed"), std::string::npos) << report;
}

TEST(Certification, AReadBackThatFailsInTheMiddle_LeavesThingsUnproven) {
  WireUpstream upstream;
  std::atomic<bool> fails = false;
  CertifiedTarget target = about(upstream);
  target.readback = std::make_unique<FailingReadback>(upstream.readback(), fails);
  CertificationOptions watched = options();
  watched.on_begin = [&](std::string_view name) { fails = name == "batch"; };
  const CertificationReport report = certify(std::move(target), watched);
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_EQ(with(report, Proof::unproven), std::set<std::string>{"batch"}) << report;
}

// Answers until it is told to hang.
class HangingReadback : public Readback {
 public:
  struct State {
    std::atomic<bool> hangs = false;
    std::atomic<int> hanging = 0;
    std::latch over{1};
  };
  HangingReadback(std::unique_ptr<Readback> of, std::shared_ptr<State> state)
      : of_(std::move(of)), state_(std::move(state)) {}
  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    if (!state_->hangs) return of_->look(records);
    ++state_->hanging;
    state_->over.wait();
    return Error{ErrorKind::unavailable, "over"};
  }
  Result<void> remove(std::span<const Delivery> records) override { return of_->remove(records); }

 private:
  const std::unique_ptr<Readback> of_;
  const std::shared_ptr<State> state_;
};

CertificationReport certify_while_reading_hangs(std::string_view from) {
  WireUpstream upstream;
  const auto state = std::make_shared<HangingReadback::State>();
  CertifiedTarget target = about(upstream);
  target.readback = std::make_unique<HangingReadback>(upstream.readback(), state);
  CertificationOptions watched = options();
  watched.look_limit = seconds(2);
  watched.on_begin = [&](std::string_view name) { state->hangs = state->hangs || name == from; };
  const auto began = std::chrono::steady_clock::now();
  const CertificationReport report = certify(std::move(target), watched);
  EXPECT_LT(std::chrono::steady_clock::now() - began, seconds(45)) << "below the limit of the whole";
  EXPECT_EQ(state->hanging, 1) << "what hangs is not asked again";
  EXPECT_TRUE(report.may_be_left);
  state->over.count_down();
  return report;
}

TEST(Certification, AReadBackThatHangs_IsWaitedForOnce_AndNothingIsCalledProven) {
  const CertificationReport report = certify_while_reading_hangs("delivery");
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(with(report, Proof::passed), std::set<std::string>{}) << report;
  EXPECT_NE(property(report, "repeat").reason.find("timed out waiting"), std::string::npos) << report;
}

TEST(Certification, AReadBackThatHangsInTheMiddle_LeavesTheRestUnproven) {
  const CertificationReport report = certify_while_reading_hangs("batch");
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_EQ(property(report, "concurrent").verdict, Proof::passed) << report;
  for (const char* name : {"batch", "order", "lost_answer", "in_the_end"})
    EXPECT_EQ(property(report, name).verdict, Proof::unproven) << name << '\n' << report;
  EXPECT_EQ(property(report, "removal").verdict, Proof::conditional) << report;
}

TEST(Certification, ATargetThatGoesAroundTheProxy_IsNotBlamed) {
  WireUpstream upstream;
  CertifiedTarget target = about(upstream);
  target.make = [place = upstream.place()](const std::string&) {
    return std::make_unique<WireTarget>(place, WireTargetManner{});
  };
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << report;
  EXPECT_EQ(with(report, Proof::conditional),
            (std::set<std::string>{"lost_answer", "unreachable", "silence", "slow_answer"}));
  EXPECT_NE(property(report, "lost_answer").reason.find("no response to drop"), std::string::npos) << report;
}

TEST(Certification, AGivenPayload_IsSentAsItIs) {
  WireUpstream upstream;
  CertificationOptions given = options();
  const std::string payload = R"({"order":{"id":1}})";
  given.payload = Bytes(payload.begin(), payload.end());
  const CertificationReport report = certify(about(upstream), given);
  EXPECT_EQ(report.safety, Safety::safe) << report;
  EXPECT_EQ(property(report, "content").verdict, Proof::not_applicable);
}

// Reports findings, sends each window `round_trips` times, and never reports a duplicate.
class WrappedTarget : public Target {
 public:
  WrappedTarget(std::unique_ptr<Target> inner, std::vector<RetentionFinding> findings, int round_trips)
      : inner_(std::move(inner)), findings_(std::move(findings)), round_trips_(round_trips) {}
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    const auto hold = retention().verify("", system_clock(), [&] { return findings_; });
    if (hold->has_value()) return AnsweringTarget(*hold).deliver(window, report);
    for (int n = 1; n < round_trips_; ++n) HOLDFAST_TRY(inner_->deliver(window, [](std::size_t, const Outcome&) {}));
    return inner_->deliver(window, [&](std::size_t index, const Outcome& outcome) {
      report(index, outcome.kind == OutcomeKind::duplicate ? accepted() : outcome);
    });
  }
  void interrupt() override { inner_->interrupt(); }

 private:
  const std::unique_ptr<Target> inner_;
  const std::vector<RetentionFinding> findings_;
  const int round_trips_;
};

CertifiedTarget wrapped(WireUpstream& upstream, const std::vector<RetentionFinding>& findings, int round_trips = 1) {
  CertifiedTarget target = about(upstream, {.deadline = seconds(1)});
  target.make = [=, make = target.make](const std::string& to) {
    return std::make_unique<WrappedTarget>(make(to), findings, round_trips);
  };
  return target;
}

TEST(Certification, SlowCommitWithoutADuplicateReport_IsWaitedFor) {
  WireUpstream upstream({.shows_after = milliseconds(600)});
  CertificationOptions patient = options();
  patient.patience = seconds(4);
  const CertificationReport report = certify(wrapped(upstream, {}), patient);
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::passed) << report;
}

TEST(Certification, ProtocolWithManyRoundTrips_IsCutAtEach) {
  WireUpstream upstream;
  const CertificationReport report = certify(wrapped(upstream, {}, 26), options());
  EXPECT_EQ(property(report, "lost_answer").verdict, Proof::passed) << report;
  EXPECT_NE(property(report, "lost_answer").reason.find("27 responses"), std::string::npos) << report;
}

TEST(Certification, DiscardingUpstream_Fails_AndTheSettingIsNamed) {
  WireUpstream upstream;
  const CertificationReport report = certify(wrapped(upstream, {{Risk::discards, "drops", "keep is off"}}), options());
  EXPECT_EQ(with(report, Proof::failed), (std::set<std::string>{"delivery", "drops"})) << report;
  EXPECT_NE(property(report, "delivery").reason.find("keep is off"), std::string::npos) << report;
}

TEST(Certification, WeakSettings_AreConditions_MergedByName) {
  WireUpstream upstream;
  CertifiedTarget target = wrapped(upstream, {{Risk::weak, "fsync", "fsync is off"}, {Risk::note, "replicas", "one"}});
  target.conditions = [](const DueRecord&) { return std::vector<Condition>{{"replicas", "one"}}; };
  target.local = true;
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(with(report, Proof::conditional), (std::set<std::string>{"fsync", "replicas"})) << report;
  EXPECT_EQ(std::ranges::count(report.properties, "replicas", &Property::name), 1);
}

TEST(Certification, UnverifiedRetention_IsStated_AndKeepsTheVerdict) {
  WireUpstream upstream;
  CertifiedTarget target = wrapped(upstream, {{Risk::unverified, "retention", "no permission"}});
  target.local = true;
  const CertificationReport report = certify(std::move(target), options());
  EXPECT_EQ(report.safety, Safety::safe) << report;
  EXPECT_TRUE(property(report, "delivery").reason.ends_with("not verified: no permission")) << report;
}

TEST(Certification, RejectedTestPayload_IsUnproven_WithAHint) {
  WireUpstream upstream({.rejects_all = true});
  const CertificationReport report = certify(about(upstream), options());
  EXPECT_EQ(report.safety, Safety::unproven) << report;
  EXPECT_NE(property(report, "delivery").reason.find("--payload"), std::string::npos) << report;
}

TEST(SafetyOf, TheWorstDecides) {
  const auto of = [](std::vector<Proof> verdicts) {
    std::vector<Property> properties;
    for (const Proof verdict : verdicts) properties.push_back({"p", verdict, ""});
    return safety_of(properties);
  };
  EXPECT_EQ(of({}), Safety::unproven);
  EXPECT_EQ(of({Proof::not_applicable}), Safety::unproven);
  EXPECT_EQ(of({Proof::passed, Proof::not_applicable}), Safety::safe);
  EXPECT_EQ(of({Proof::passed, Proof::conditional}), Safety::safe_with_conditions);
  EXPECT_EQ(of({Proof::passed, Proof::conditional, Proof::unproven}), Safety::unproven);
  EXPECT_EQ(of({Proof::passed, Proof::unproven, Proof::failed}), Safety::not_safe);
}

}  // namespace
}  // namespace holdfast
