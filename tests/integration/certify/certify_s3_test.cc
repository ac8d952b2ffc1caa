// `holdfast certify` over object stores: one that keeps the condition as S3 documents it, real ones and others that do
// not, and those that are unsafe.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include <functional>
#include <mutex>
#include <set>

#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"

namespace holdfast {
namespace {

using Condition = S3Stub::Condition;
using Manners = S3Stub::Manners;
using Names = std::vector<std::string>;

const Names kAll{"delivery",    "content",     "repeat",  "concurrent", "batch",         "lost_answer",
                 "unreachable", "slow_answer", "silence", "in_the_end", "other_content", "removal"};

std::string store(const std::string& url, const std::string& bucket, const std::string& credentials,
                  const std::string& more) {
  return fmt::format(
             "[[target]]\nname = \"store\"\ntype = \"s3\"\nendpoint = \"{}\"\nbucket = \"{}\"\ncredentials_file = "
             "\"{}\"\nprefix = \"in/\"\ntimeout = \"5s\"\nconnect_timeout = \"2s\"\n{}\n",
             url, bucket, credentials, more) +
         route({"telemetry.>"}, {"store"});
}

class CertifyS3 : public testing::Test {
 protected:
  CertifyS3() { write_s3_credentials(directory_ / "credentials", "AKIDEXAMPLE", "secret"); }
  Certified certify(const std::function<void(Manners&)>& change, const std::string& more = "") {
    stub_.behave(change);
    return Configuration(store(stub_.url(), stub_.bucket(), directory_ / "credentials", more))
        .certify({"--target", "store"});
  }

  const TemporaryDirectory directory_;
  S3Stub stub_;
};

TEST_F(CertifyS3, AStoreThatKeepsTheCondition_IsSafe_AndIsLeftAsItWas) {
  stub_.put("in/of-others", {"stays", {}});
  const Certified certified = certify([](Manners&) {});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.with("passed"), kAll) << certified;
  EXPECT_EQ(stub_.objects().size(), 1u);
}

TEST_F(CertifyS3, WithoutTheCondition_WhereThatIsAccepted_ItIsSafeIfNobodyElsePutsSuchNames) {
  for (const Condition condition : {Condition::not_implemented, Condition::ignored}) {
    const Certified certified =
        certify([&](Manners& manners) { manners.condition = condition; }, "conditional = \"if_supported\"");
    EXPECT_EQ(certified.code, 0) << certified;
    EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
    EXPECT_EQ(certified.with("conditional"), Names{"conditional"}) << certified;
    EXPECT_EQ(certified.with("passed"), kAll) << certified;
    EXPECT_EQ(stub_.objects().size(), 0u);
  }
}

TEST_F(CertifyS3, WhereTheConditionIsKept_ThatItWouldBeDoneWithout_IsNothing) {
  const Certified certified = certify([](Manners&) {}, "conditional = \"if_supported\"");
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
}

TEST_F(CertifyS3, WhereNamesAreOverwritten_ItIsSafeIfNobodyElseHasThem) {
  const Certified certified = certify([](Manners&) {}, "on_existing = \"replace\"");
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.with("conditional"), (Names{"replace", "other_content"})) << certified;
  EXPECT_EQ(certified.with("failed"), Names{}) << certified;
}

TEST_F(CertifyS3, WhoMayOnlyWrite_IsToldWhatFollowsFromThat) {
  const Certified certified = certify([](Manners& manners) { manners.may_read = false; }, "compare = false");
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("passed"), Names{}) << certified;
  EXPECT_EQ(certified.verdict("compare"), "conditional") << certified;
  EXPECT_TRUE(certified.answer["may_be_left"].flag());
}

TEST_F(CertifyS3, AStoreWithoutTheCondition_WhereItIsRequired_IsNotSafe) {
  const Certified unknown = certify([](Manners& manners) { manners.condition = Condition::not_implemented; });
  EXPECT_EQ(unknown.code, 1) << unknown;
  EXPECT_EQ(unknown.with("failed"), Names{"delivery"}) << unknown;
  EXPECT_NE(unknown.property("delivery")["reason"].text().find("condition_unsupported"), std::string::npos) << unknown;

  const Certified ignored = certify([](Manners& manners) { manners.condition = Condition::ignored; });
  EXPECT_EQ(ignored.code, 1) << ignored;
  EXPECT_EQ(ignored.answer["safety"].text(), "not_safe") << ignored;
  EXPECT_EQ(ignored.verdict("repeat"), "failed") << ignored;
  EXPECT_NE(ignored.property("repeat")["reason"].text().find("condition_ignored"), std::string::npos) << ignored;
  EXPECT_EQ(stub_.objects().size(), 0u);
}

TEST_F(CertifyS3, AStoreThatKeepsOtherBytes_IsNotSafe) {
  const Certified certified = certify([](Manners& manners) { manners.keeps_bytes = false; });
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("record differs"), std::string::npos) << certified;
  EXPECT_EQ(stub_.objects().size(), 0u);
}

TEST_F(CertifyS3, AStoreThatConfirmsAndKeepsNothing_IsNotSafe) {
  const Certified certified = certify([](Manners& manners) { manners.keeps_objects = false; });
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << certified;
}

TEST_F(CertifyS3, ABucketThatIsNotThere_IsNotProven) {
  const Certified certified = certify([](Manners& manners) { manners.has_bucket = false; });
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("no_bucket"), std::string::npos) << certified;
}

TEST(CertifySwift, ARealStoreWithoutTheCondition_IsAsItIsAccepted) {
  if (const std::string why = why_no_swift(); !why.empty()) GTEST_SKIP() << why;
  SwiftWorld swift;
  const auto certify = [&](const std::string& more) {
    return Configuration(
               store(SwiftWorld::server().url(), swift.options().place.bucket, swift.credentials_file(), more))
        .certify({"--target", "store"});
  };
  const Certified required = certify("");
  EXPECT_EQ(required.code, 1) << required;
  EXPECT_NE(required.property("delivery")["reason"].text().find("condition_unsupported"), std::string::npos)
      << required;

  const Certified accepted = certify("conditional = \"if_supported\"");
  EXPECT_EQ(accepted.code, 0) << accepted;
  EXPECT_EQ(accepted.answer["safety"].text(), "safe_with_conditions") << accepted;
  EXPECT_EQ(accepted.verdict("conditional"), "conditional") << accepted;
  EXPECT_EQ(accepted.verdict("repeat"), "passed") << accepted;
  EXPECT_EQ(accepted.verdict("lost_answer"), "passed") << accepted;
  EXPECT_TRUE(swift.upstream().empty());
}

TEST_F(CertifyS3, RemoveFromAVersionedBucket_Succeeds_AndReportsRemainingVersions) {
  stub_.first_ask([](const StubRequest& request) -> std::optional<StubAnswer> {
    if (request.method != "DELETE") return std::nullopt;
    return StubAnswer{204, {{"x-amz-delete-marker", "true"}}, ""};
  });
  const Certified removed = Configuration(store(stub_.url(), stub_.bucket(), directory_ / "credentials", ""))
                                .certify({"--target", "store", "--remove", "0f1e2d3c-0000-4000-8000-000000000000"});
  EXPECT_EQ(removed.code, 0) << removed;
  EXPECT_NE(removed.talk.find("versions remain"), std::string::npos) << removed;
}

TEST_F(CertifyS3, DiscardingBucket_Fails_UnlessDiscardsAreAllowed) {
  struct Stored {
    std::mutex mutex;
    std::set<std::string> names;
  };
  stub_.first_ask([stored = std::make_shared<Stored>()](const StubRequest& request) -> std::optional<StubAnswer> {
    if (request.method != "PUT") return S3Stub::refusal(403, "AccessDenied");
    const std::lock_guard lock(stored->mutex);
    if (!stored->names.insert(request.path).second) return S3Stub::refusal(412, "PreconditionFailed");
    return StubAnswer{200, {{"ETag", "1"}, {"x-amz-expiration", R"(expiry-date="Wed, 01 Jan 2020 00:00:00 GMT")"}}, ""};
  });
  const std::string settings = "conditional = 'if_supported'\ncompare = false\n";
  const Certified held = certify([](Manners&) {}, settings);
  EXPECT_EQ(held.code, 1) << held;
  EXPECT_EQ(held.verdict("already_expired"), "failed") << held;
  const Certified allowed = certify([](Manners&) {}, settings + "allow_discard = true");
  EXPECT_EQ(allowed.code, 0) << allowed;
  EXPECT_EQ(allowed.verdict("already_expired"), "conditional") << allowed;
}

}  // namespace
}  // namespace holdfast
