// `holdfast certify`, the built program against real servers: what is safe, what is safe under conditions, and what is
// not; led through its own proxy, with TLS too. Here hubs and directories; certify_http_test.cc, certify_s3_test.cc and
// certify_sql_test.cc have the others.
//
// That a process killed between an upstream's confirmation and its own note of it delivers once more, under the same
// key, is shown with the whole appliance: kill_test.cc, hub_duplicates_test.cc, unsettled_test.cc.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <future>
#include <fstream>

#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/net/certificates.h"
#include "tests/support/paths.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

using Names = std::vector<std::string>;

std::string hub_tables(const std::string& url, const std::string& more = "") {
  return nats_target("hub", url, more) + route({"telemetry.>"}, {"hub"});
}

std::uint64_t messages(const NatsOptions& server) {
  return JetStreamClient(server).stream(kHubStream).messages;
}

TEST(Certify, AHubBehindTls_IsSafe_UnderTheConditionsThatItStates) {
  CertificateAuthority authority;
  const auto pair = authority.issue("hub", "DNS:localhost");
  NatsServerOptions options;
  options.tls_cert = pair.certificate;
  options.tls_key = pair.key;
  NatsServer hub(options);
  NatsOptions way;
  way.url = hub.url();
  way.tls_ca = authority.ca();
  JetStreamClient(way).make_stream(kHubStream, {"telemetry.>"});

  const Configuration configuration(hub_tables(hub.url(), "tls_ca = \"" + authority.ca() + "\""));
  const Certified certified = configuration.certify({"--target", "hub"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("conditional"), (Names{"duplicate_window", "replicas"})) << certified;
  EXPECT_EQ(certified.with("passed"),
            (Names{"delivery", "content", "repeat", "concurrent", "batch", "order", "lost_answer", "unreachable",
                   "slow_answer", "silence", "oversize", "unencodable", "in_the_end", "other_content", "removal"}))
      << certified;
  EXPECT_EQ(certified.answer["subject"].text(), "telemetry.certify");
  EXPECT_FALSE(certified.answer["may_be_left"].flag());
  EXPECT_EQ(messages(way), 0u);
}

TEST(Certify, AHubThatForgetsKeysAtOnce_IsNotSafe) {
  NatsServer hub;
  StreamRequest request{.name = kHubStream, .subjects = {"telemetry.>"}};
  request.duplicate_window = std::chrono::milliseconds(100);
  JetStreamClient(hub.url()).make_stream(request);
  const Certified certified = Configuration(hub_tables(hub.url())).certify({"--target", "hub"});
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
  EXPECT_EQ(certified.verdict("slow_answer"), "failed") << certified;
  EXPECT_EQ(certified.verdict("in_the_end"), "failed") << certified;
  EXPECT_EQ(certified.verdict("delivery"), "passed") << certified;
  NatsOptions way;
  way.url = hub.url();
  EXPECT_EQ(messages(way), 0u) << "second copies are removed, too";
}

TEST(Certify, AHubThatKeepsOnlyTheLast_IsNotSafe) {
  NatsServer hub;
  StreamRequest request{.name = kHubStream, .subjects = {"telemetry.>"}};
  request.max_messages = 1;
  JetStreamClient(hub.url()).make_stream(request);
  const Certified certified = Configuration(hub_tables(hub.url())).certify({"--target", "hub", "--timeout", "30s"});
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.verdict("concurrent"), "failed") << certified;
  EXPECT_NE(certified.property("concurrent")["reason"].text().find("did not store"), std::string::npos) << certified;
}

TEST(Certify, ABucket_IsSafe_UnderTheConditionsThatItStates) {
  NatsServer hub;
  JetStreamClient client(hub.url());
  client.make_stream("KV_STATE", {"$KV.STATE.>"});
  const Certified certified = Configuration(hub_tables(hub.url(), "bucket = \"STATE\"")).certify({"--target", "hub"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("failed"), Names{}) << certified;
  EXPECT_EQ(certified.verdict("repeat"), "passed") << certified;
  EXPECT_EQ(certified.verdict("lost_answer"), "passed") << certified;
}

TEST(Certify, StandardBucket_KeepsNoValueAfterwards) {
  NatsServer hub;
  JetStreamClient client(hub.url());
  const char* bucket = R"({"name":"KV_STATE","subjects":["$KV.STATE.>"],"max_msgs_per_subject":5,"discard":"new",)"
                       R"("deny_delete":true,"allow_rollup_hdrs":true})";
  ASSERT_TRUE(client.connection().request(create_stream_subject("KV_STATE"), bucket, kPatience).ok());
  const Certified certified = Configuration(hub_tables(hub.url(), "bucket = \"STATE\"")).certify({"--target", "hub"});
  EXPECT_EQ(certified.verdict("removal"), "passed") << certified;
  const auto left = client.read_all("KV_STATE");
  EXPECT_FALSE(left.empty());
  for (const SeenMessage& message : left) EXPECT_EQ(message.header("KV-Operation") + message.payload, "PURGE");
}

TEST(Certify, InterestStreamWithoutConsumer_IsNotSafe) {
  NatsServer hub;
  JetStreamClient(hub.url()).make_stream({.name = kHubStream, .subjects = {"telemetry.>"}, .retention = "interest"});
  const Certified certified = Configuration(hub_tables(hub.url())).certify({"--target", "hub"});
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
  EXPECT_NE(pretty_json_text(certified.answer).find("retention: interest"), std::string::npos) << certified;
}

TEST(Certify, TargetThatIsTheSourcesOwnStream_IsNotSafe_AndSettlesNothing) {
  NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"telemetry.>"});
  client.publish_many(kSubject, 1, 5);
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + hub_tables(edge.url())});
  box.start();
  EXPECT_TRUE(eventually([&] { return box.target("hub")["code"].text() == "own_stream"; }, kPatience));
  const ProgramAnswer certified = box.command({"certify", "--target", "hub"}, kCertifyLimit);
  EXPECT_EQ(certified.code, 1) << certified.out;
  EXPECT_EQ(box.status()["accounting"]["delivered"].count(), 0u);
  EXPECT_EQ(client.stream(kEdgeStream).messages, 5u);
}

TEST(Certify, WhileTheServiceRuns_ItIsNotDisturbed_AndTheRecordsInTheStreamStay) {
  Scene scene;
  scene.box.start();
  scene.publish(1, 500);
  ASSERT_TRUE(delivered(scene.box, 500));
  const ProgramAnswer said =
      scene.box.command({"certify", "--target", "hub", "--subject", "telemetry.certify"}, kCertifyLimit);
  EXPECT_EQ(said.code, 0) << said.out << said.err;
  EXPECT_NE(said.out.find("target hub: SAFE WITH CONDITIONS"), std::string::npos) << said.out;
  scene.publish(501, 500);
  ASSERT_TRUE(delivered(scene.box, 1000)) << pretty_json_text(scene.box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1000), kEachOnce);
  EXPECT_TRUE(scene.box.audit()["balanced"].flag());
}

TEST(Certify, Interrupted_ItRemovesWhatItSent) {
  NatsServer hub;
  JetStreamClient client(hub.url());
  client.make_stream(kHubStream, {"telemetry.>"});
  const Configuration configuration(hub_tables(hub.url()));
  const TemporaryDirectory directory;
  Program program;
  program.start({holdfast_binary(), "certify", configuration.file(), "--target", "hub"},
                {directory / "out", directory / "err"});
  ASSERT_TRUE(eventually(
      [&] { return file_text(directory / "err").find("checking: lost_answer") != std::string::npos; }, kPatience));
  EXPECT_GT(client.stream(kHubStream).messages, 0u);
  program.signal(SIGINT);
  EXPECT_EQ(program.wait(kCertifyLimit), 75) << file_text(directory / "err");
  EXPECT_NE(file_text(directory / "out").find("NOT PROVEN"), std::string::npos) << file_text(directory / "out");
  EXPECT_EQ(client.stream(kHubStream).messages, 0u);
}

TEST(Certify, Killed_ItsRecordsAreRemovedByTheNameOfTheRun) {
  NatsServer hub;
  JetStreamClient client(hub.url());
  client.make_stream(kHubStream, {"telemetry.>"});
  client.publish("telemetry.certify", "somebody else's");
  const Configuration configuration(hub_tables(hub.url()));
  const TemporaryDirectory directory;
  Program program;
  program.start({holdfast_binary(), "certify", configuration.file(), "--target", "hub"},
                {directory / "out", directory / "err"});
  ASSERT_TRUE(eventually(
      [&] { return file_text(directory / "err").find("checking: lost_answer") != std::string::npos; }, kPatience));
  program.kill();
  const std::string talk = file_text(directory / "err");
  const std::size_t at = talk.find("run ") + 4;
  const std::string run = talk.substr(at, talk.find(',', at) - at);
  EXPECT_GT(client.stream(kHubStream).messages, 1u);
  const Certified removed = configuration.certify({"--target", "hub", "--remove", run});
  EXPECT_EQ(removed.code, 0) << removed;
  EXPECT_EQ(client.stream(kHubStream).messages, 1u) << "of others nothing is removed";
}

TEST(Certify, WhatCannotBeReached_IsNotProven) {
  const std::string nowhere = "nats://127.0.0.1:" + std::to_string(free_port());
  NatsServer hub;  // without a stream
  const Configuration of_hub(hub_tables(hub.url()));
  auto in_parallel = std::async(std::launch::async, [&] { return of_hub.certify({"--target", "hub"}); });
  const Certified down = Configuration(hub_tables(nowhere)).certify({"--target", "hub"});
  EXPECT_EQ(down.code, 75) << down;
  EXPECT_EQ(down.answer["safety"].text(), "unproven") << down;
  EXPECT_NE(down.property("delivery")["reason"].text().find("unreachable"), std::string::npos) << down;
  EXPECT_NE(down.property("delivery")["reason"].text().find("cannot connect to " + nowhere), std::string::npos) << down;

  const Certified streamless = in_parallel.get();
  EXPECT_EQ(streamless.code, 75) << streamless;
  EXPECT_NE(streamless.property("delivery")["reason"].text().find("no_stream"), std::string::npos) << streamless;
}

class CertifyFiles : public testing::TestWithParam<const char*> {};

TEST_P(CertifyFiles, ADirectory_IsSafe_AndIsLeftAsItWas) {
  const TemporaryDirectory directory;
  const std::string out = directory / "out";
  fs::create_directory(out);
  std::ofstream(out + "/of-others") << "stays";
  const Configuration configuration(file_target("carrier", out, GetParam()) + route({"a.*.>"}, {"carrier"}));
  const Certified certified = configuration.certify({"--target", "carrier"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.answer["subject"].text(), "a.certify.certify");
  EXPECT_EQ(certified.verdict("repeat"), "passed") << certified;
  EXPECT_EQ(certified.verdict("concurrent"), "passed") << certified;
  EXPECT_EQ(certified.verdict("lost_answer"), "not_applicable") << certified;
  EXPECT_EQ(std::distance(fs::directory_iterator(out), fs::directory_iterator()), 1);
}

INSTANTIATE_TEST_SUITE_P(Formats, CertifyFiles, testing::Values("format = \"raw\"", "format = \"json\""),
                         [](const auto& chosen) { return chosen.index == 0 ? "Raw" : "Json"; });

TEST(Certify, AnArchive_IsSafe_AndItsLinesStay_WhichIsSaid) {
  const TemporaryDirectory directory;
  const Configuration configuration(file_target("carrier", directory.path(), "format = \"ndjson\"") +
                                    route({"a.>"}, {"carrier"}));
  const Certified certified = configuration.certify({"--target", "carrier"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("conditional"), Names{"removal"}) << certified;
  EXPECT_EQ(certified.verdict("repeat"), "passed") << certified;
  EXPECT_TRUE(certified.answer["may_be_left"].flag());
}

TEST(Certify, AsRoot_LeavesNothingThatTheOwnerOfTheDirectoryCannotUse) {
  constexpr uid_t kService = 4321;
  if (::geteuid() != 0) GTEST_SKIP() << "only root can give a directory away";
  const TemporaryDirectory directory;
  ASSERT_EQ(::chown(directory.path().c_str(), kService, kService), 0);
  const Configuration configuration(file_target("carrier", directory.path(), "format = \"ndjson\"") +
                                    route({"a.>"}, {"carrier"}));
  const Certified certified = configuration.certify({"--target", "carrier"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_FALSE(fs::is_empty(directory.path()));
  for (const auto& entry : fs::recursive_directory_iterator(directory.path())) {
    struct stat facts {};
    ASSERT_EQ(::lstat(entry.path().c_str(), &facts), 0);
    EXPECT_EQ(facts.st_uid, kService) << entry.path();
  }
}

TEST(Certify, ADirectoryThatIsNotThere_IsNotProven) {
  const TemporaryDirectory directory;
  const Configuration configuration(file_target("carrier", directory / "out") + route({"a"}, {"carrier"}));
  const Certified certified = configuration.certify({"--target", "carrier"});
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("directory_missing"), std::string::npos) << certified;
}

TEST(Certify, WhatItIsToldWrong_IsTheUsersAffair) {
  const TemporaryDirectory directory;
  const std::string target = file_target("carrier", directory.path());
  const Configuration routed(target + route({"a"}, {"carrier"}));
  EXPECT_EQ(routed.certify({"--target", "hub"}).code, 2);
  EXPECT_EQ(routed.certify().code, 2);
  EXPECT_EQ(routed.certify({"--target", "carrier", "--subject", "a.>"}).code, 2);
  EXPECT_EQ(routed.certify({"--target", "carrier", "--timeout", "soon"}).code, 2);
  EXPECT_EQ(routed.certify({"--target", "carrier", "--payload", directory / "none"}).code, 2);
  EXPECT_EQ(routed.certify({"--target", "carrier", "--remove", "../x"}).code, 2);
  EXPECT_EQ(Configuration(target).certify({"--target", "carrier"}).code, 2) << "no subject is named";
  EXPECT_EQ(Configuration("nonsense").certify({"--target", "carrier"}).code, 2);
}

}  // namespace
}  // namespace holdfast
