// `holdfast certify` over endpoints that know keys, by themselves and behind a real server with TLS; over those that
// cannot be looked into; and over those that are unsafe.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include <future>

#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/net/certificates.h"
#include "tests/support/servers/http_inbox.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using Takes = HttpInbox::Takes;
using Keeps = HttpInbox::Keeps;
using Names = std::vector<std::string>;

// An order is nothing that requests side by side could keep.
const Names kAll{"delivery",    "content",     "repeat",  "concurrent", "batch",         "lost_answer",
                 "unreachable", "slow_answer", "silence", "in_the_end", "other_content", "removal"};

std::string api(const std::string& url, const std::string& verify_url, const std::string& more = "") {
  std::string table = fmt::format(
      "[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"{}\"\ntimeout = \"2s\"\nconnect_timeout = \"2s\"\n{}\n",
      url, more);
  if (!verify_url.empty()) table += fmt::format("verify_url = \"{}\"\n", verify_url);
  return table + route({"telemetry.>"}, {"api"});
}

class CertifyHttpBodies : public testing::TestWithParam<Takes> {};

TEST_P(CertifyHttpBodies, AnEndpointThatKnowsKeys_IsSafe_AndIsLeftAsItWas) {
  HttpInbox inbox(GetParam());
  const std::string body = GetParam() == Takes::raw        ? ""
                           : GetParam() == Takes::envelope ? "body = \"envelope\""
                                                           : "body = \"envelope\"\nbatch = 3";
  const Certified certified = Configuration(api(inbox.url(), inbox.verify_url(), body)).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.with("passed"), kAll) << certified;
  EXPECT_EQ(certified.with("not_applicable"), Names{"order"}) << certified;
  EXPECT_EQ(inbox.held().size(), 0u);
}

INSTANTIATE_TEST_SUITE_P(Bodies, CertifyHttpBodies, testing::Values(Takes::raw, Takes::envelope, Takes::batch),
                         [](const auto& chosen) {
                           return chosen.param == Takes::raw        ? "Raw"
                                  : chosen.param == Takes::envelope ? "Envelope"
                                                                    : "Batch";
                         });

TEST(CertifyHttp, BehindARealServerWithTls_ItIsSafe_AndItsNameIsChecked) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  HttpInbox inbox(Takes::raw);
  CertificateAuthority authority;
  const auto pair = authority.issue("server", "DNS:localhost");
  NginxOptions options;
  options.certificate = pair.certificate;
  options.key = pair.key;
  options.answer = fmt::format("proxy_pass http://127.0.0.1:{};", inbox.stub().port());
  const NginxServer nginx(options);
  // More handshakes at once can outlast the short timeouts on a busy machine.
  const std::string trust = "in_flight = 4\ntls_ca = \"" + authority.ca() + "\"";
  const auto certify = [&](const std::string& host) {
    const std::string held = fmt::format("https://{}:{}/held", host, nginx.port());
    return Configuration(api(nginx.url(host), held, trust)).certify({"--target", "api"});
  };
  auto in_parallel = std::async(std::launch::async, certify, "127.0.0.1");
  const Certified certified = certify("localhost");
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.with("passed"), kAll) << certified;
  EXPECT_EQ(inbox.held().size(), 0u);
  const Certified of_another_name = in_parallel.get();
  EXPECT_EQ(of_another_name.code, 75) << of_another_name;
  EXPECT_NE(of_another_name.property("delivery")["reason"].text().find("certificate_refused"), std::string::npos)
      << of_another_name;
}

TEST(CertifyHttp, WhatCannotBeLookedInto_IsSafeByItsOwnWordAlone) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  const NginxServer nginx;  // takes everything, and keeps nothing
  const Certified certified = Configuration(api(nginx.url(), "")).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("conditional"), kAll) << certified;
  EXPECT_NE(certified.property("repeat")["reason"].text().find("set verify_url"), std::string::npos) << certified;
  EXPECT_TRUE(certified.answer["may_be_left"].flag());
}

TEST(CertifyHttp, AVerifyUrlThatNeverAnswers_IsNotWaitedForForEver) {
  HttpInbox inbox(Takes::raw);
  StubAnswer nothing;
  nothing.manner = Manner::hang;
  HttpStub silent([nothing](const StubRequest&) { return nothing; });
  const Certified certified = Configuration(api(inbox.url(), silent.url())).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  EXPECT_EQ(certified.with("passed"), Names{}) << certified;
  EXPECT_NE(certified.property("repeat")["reason"].text().find("no response from verify_url"), std::string::npos)
      << certified;
  EXPECT_EQ(silent.requests(), 2) << "of the two records it was asked for, once each";
}

TEST(CertifyHttp, AnEndpointThatIgnoresTheKey_IsNotSafe) {
  HttpInbox inbox(Takes::raw, Keeps::each_time);
  const Certified certified = Configuration(api(inbox.url(), inbox.verify_url())).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
  EXPECT_EQ(certified.with("failed"),
            (Names{"repeat", "concurrent", "batch", "lost_answer", "slow_answer", "in_the_end"}))
      << certified;
  EXPECT_EQ(inbox.held().size(), 0u) << "second copies are removed, too";
}

TEST(CertifyHttp, AnEndpointThatConfirmsAndKeepsNothing_IsNotSafe) {
  HttpInbox inbox(Takes::raw, Keeps::nothing);
  const Certified certified = Configuration(api(inbox.url(), inbox.verify_url())).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
  EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << certified;
}

TEST(CertifyHttp, AnEndpointThatKeepsSomethingElse_IsNotSafe) {
  HttpInbox inbox(Takes::raw, Keeps::altered);
  const Certified certified = Configuration(api(inbox.url(), inbox.verify_url())).certify({"--target", "api"});
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("record differs"), std::string::npos) << certified;
  EXPECT_EQ(inbox.held().size(), 0u);
}

TEST(CertifyHttp, ACaptivePortal_IsNotProven) {
  HttpInbox inbox(Takes::raw);
  inbox.answer_all({200, {}, "<html>Please log in</html>"});
  const Certified certified = Configuration(api(inbox.url(), inbox.verify_url(), "expect = { body = \"stored\" }"))
                                  .certify({"--target", "api"});
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("unexpected_answer"), std::string::npos) << certified;
  EXPECT_EQ(certified.talk.find("Please log in"), std::string::npos);
}

}  // namespace
}  // namespace holdfast
