// The program with an HTTP endpoint upstream: whatever the endpoint does meanwhile, everything is there at the end,
// once, without a restart.
#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>

#include "forwarder/encoding/compression.h"
#include "tests/integration/scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/polled_value.h"
#include "tests/support/servers/http_inbox.h"

namespace holdfast {
namespace {

TEST(HttpUpstream, EveryTroubleInTurn_NothingIsLost) {
  constexpr std::uint64_t kEach = 200;
  HttpInbox inbox(HttpInbox::Takes::raw);
  const TemporaryDirectory directory;
  const std::string token = directory / "token";
  const auto renew = [&](const char* text) {
    std::ofstream(token + ".new") << text << "\n";
    ASSERT_EQ(std::rename((token + ".new").c_str(), token.c_str()), 0);
  };
  renew("first");
  NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream("EDGE", {"telemetry.>"});
  Appliance box(
      holdfast_binary(),
      {nats_source(edge.url(), "EDGE") + "[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"" + inbox.url() +
           "\"\ntimeout = \"1s\"\nbearer_file = \"" + token + "\"\nexpect = { body = \"stored\" }\n",
       ""});
  box.start();
  StubAnswer hangs, portal, cut;
  hangs.manner = Manner::hang;
  portal = {200, {}, "<html>Please log in</html>"};
  cut = {201, {}, "stored", Nanoseconds(0), Manner::cut_in_body};
  std::uint64_t sent = 0;
  const auto publish = [&] {
    client.publish_many("telemetry.a", sent + 1, kEach, 200);
    sent += kEach;
  };
  const auto code = [&] { return box.target("api")["code"].text(); };
  struct Trouble {
    StubAnswer answer;
    const char* code;  // in the status
  };
  for (const Trouble& trouble :
       {Trouble{{500, {}, ""}, "server_error"}, Trouble{{503, {{"Retry-After", "1"}}, ""}, "throttled"},
        Trouble{{401, {}, ""}, "credentials_refused"}, Trouble{{403, {}, ""}, "forbidden"},
        Trouble{hangs, "unreachable"}, Trouble{portal, "unexpected_answer"}, Trouble{cut, "response_cut"}}) {
    inbox.answer_all(trouble.answer);
    publish();
    EXPECT_TRUE(eventually([&] { return taken(box, sent) && code() == trouble.code; }, kPatience))
        << trouble.code << ' ' << pretty_json_text(box.target("api"));
    inbox.well();
    EXPECT_TRUE(eventually([&] { return inbox.held().size() == sent && code().empty(); }, kPatience))
        << trouble.code << ' ' << inbox.held().size() << ' ' << pretty_json_text(box.status());
  }
  inbox.stub().stop();
  publish();
  EXPECT_TRUE(taken(box, sent));
  renew("second");
  inbox.stub().start();
  EXPECT_TRUE(delivered(box, sent)) << pretty_json_text(box.status());
  EXPECT_EQ(inbox.held().size(), sent);
  const Json audit = box.audit();
  EXPECT_TRUE(audit["balanced"].flag()) << pretty_json_text(audit);
  EXPECT_EQ(audit["quarantined"].count(), 0u);
  EXPECT_EQ(audit["lost"].count(), 0u);
  EXPECT_FALSE(box.log_has("Please log in"));
  EXPECT_FALSE(box.log_has("second"));
}

TEST(HttpUpstream, WhosePacketsVanish_HoldsNoOther_AndSaysSo) {
  HttpInbox far(HttpInbox::Takes::raw), near(HttpInbox::Takes::raw);
  TcpRelay link(far.stub().port());
  NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream("EDGE", {"telemetry.>"});
  const auto http_target = [](const std::string& name, const std::string& url) {
    return "[[target]]\nname = \"" + name + "\"\ntype = \"http\"\nurl = \"" + url + "\"\ntimeout = \"2s\"\n";
  };
  Appliance box(holdfast_binary(), {nats_source(edge.url(), "EDGE") +
                                        http_target("far", "http://127.0.0.1:" + std::to_string(link.port()) + "/in") +
                                        http_target("near", near.url()),
                                    ""});
  box.start();
  client.publish_many("telemetry.a", 1, 200, 200);
  ASSERT_TRUE(delivered(box, 200)) << pretty_json_text(box.status());
  link.lose_packets(true);
  for (std::uint64_t sent = 200; sent < 1000; sent += 200) {
    client.publish_many("telemetry.a", sent + 1, 200, 200);
    EXPECT_TRUE(eventually([&] { return near.held().size() == sent + 200; }, kPatience));
  }
  EXPECT_TRUE(eventually([&] { return box.target("far")["code"].text() == "unreachable"; }, kPatience));
  EXPECT_TRUE(eventually_equals([&] { return box.target("far")["state"].text(); }, "holding"));
  EXPECT_TRUE(eventually_equals([&] { return box.target("far")["waiting_records"].count(); }, 800u));
  EXPECT_TRUE(eventually([&] { return box.target("near")["waiting_records"].count() == 0; }, kPatience));
  EXPECT_EQ(box.target("near")["code"].text(), "");
  EXPECT_EQ(far.held().size(), 200u);
  link.lose_packets(false);
  EXPECT_TRUE(delivered(box, 1000)) << pretty_json_text(box.status());
  EXPECT_EQ(far.held().size(), 1000u);
  EXPECT_EQ(near.held().size(), 1000u);
}

std::string http_source_at(int port) {
  return "[[source]]\nname = 'devices'\ntype = 'http'\nlisten = '127.0.0.1:" + std::to_string(port) + "'\n";
}

std::string http_target_at(const std::string& name, const std::string& url, const std::string& more = "") {
  return "[[target]]\nname = '" + name + "'\ntype = 'http'\nurl = '" + url + "'\n" + more + '\n';
}

TEST(HttpUpstream, RequestPassesThrough) {
  std::vector<StubRequest> seen;
  HttpStub faithful([&](const StubRequest& request) {
    seen.push_back(request);
    return StubAnswer();
  });
  const HttpStub fixed;
  const TemporaryDirectory out;
  const int port = free_port();
  Appliance box(holdfast_binary(),
                {http_source_at(port) +
                 http_target_at("faithful", faithful.url("{path}{query}"), "keep_headers = ['Content-Type']") +
                 http_target_at("fixed", fixed.url("/write?db=a")) +
                 file_target("raw", out / ".", "format = 'raw'")});
  box.start();
  const std::string body(as_text(gzip(as_bytes("m v=1 1760000000000"))));
  const std::string request =
      post_request("/write?db=b&precision=ms", body, "Content-Encoding: gzip\r\nContent-Type: text/plain\r\n");
  for (int n = 0; n < 3; ++n) ASSERT_EQ(HttpConnection(port).exchange(request).status, 201);
  ASSERT_TRUE(delivered(box, 3));
  faithful.stop();
  ASSERT_EQ(seen.size(), 3u);
  EXPECT_EQ(seen[0].path, "/write?db=b&precision=ms");
  EXPECT_EQ(seen[0].header("content-encoding"), "gzip");
  EXPECT_EQ(seen[0].header("content-type"), "text/plain");
  EXPECT_EQ(seen[0].body, body);
}

TEST(HttpUpstream, RecordWhoseQueryWouldBeLost_Waits_UntilATargetCarriesItOrItIsUnwanted) {
  std::vector<std::string> seen;
  HttpStub api([&](const StubRequest& request) {
    seen.push_back(request.path + ' ' + request.header("holdfast-header-holdfast-path"));
    return StubAnswer();
  });
  const TemporaryDirectory out;
  const int port = free_port();
  const auto tables = [&](const std::string& source_keys, const char* url) {
    return http_source_at(port) + source_keys + file_target("raw", out / ".", "format = 'raw'") +
           http_target_at("api", api.url(url));
  };
  Appliance box(holdfast_binary(), {tables("", "/in")});
  const auto post = [&](const char* target) {
    EXPECT_EQ(HttpConnection(port).exchange(post_request(target, "21.5")).status, 201);
  };
  const auto reload_and_deliver = [&](const std::string& text, std::uint64_t records) {
    box.configure({text});
    EXPECT_EQ(box.command({"reload"}).code, 0);
    EXPECT_TRUE(delivered(box, records)) << pretty_json_text(box.status());
  };
  box.start();
  post("/tank?sensor=7");
  post("/pump?token=t");
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["delivered"].count() == 1; }, kPatience));
  const auto is_explained = [&] {
    const std::string alerts = pretty_json_text(box.status()["attention"]);
    return alerts.find("for target raw, set format") != std::string::npos &&
           alerts.find("ignore_query") != std::string::npos;
  };
  EXPECT_TRUE(eventually(is_explained, kPatience)) << pretty_json_text(box.status());
  reload_and_deliver(tables("", "/in{query}"), 2);
  reload_and_deliver(tables("ignore_query = true\n", "/in"), 2);
  post("/tank?sensor=8&precision=s");
  EXPECT_TRUE(delivered(box, 3));
  api.stop();
  EXPECT_EQ(seen,
            (std::vector<std::string>{"/in /pump", "/in?sensor=7 /tank?sensor=7", "/in /tank"}));
}

TEST(HttpUpstream, CertifyWithATemplateAndBatchesOfLines_SaysThatRepeatsMustBeTolerated) {
  std::set<std::string> paths;
  HttpStub api([&](const StubRequest& request) {
    paths.insert(request.path);
    return StubAnswer();
  });
  const std::string keys = "body = 'lines'\nbatch = 10\ntimeout = '1s'\nconnect_timeout = '1s'";
  const Appliance box(holdfast_binary(),
                      {http_source_at(free_port()) + http_target_at("api", api.url("/{site}{path}{query}"), keys)});
  const ProgramAnswer answer = box.command({"certify", "--target", "api", "--subject", "v1.write", "--json"});
  api.stop();
  EXPECT_NE(answer.out.find("safe_with_conditions"), std::string::npos) << answer.out << answer.err;
  EXPECT_NE(answer.out.find("must tolerate repeats"), std::string::npos);
  EXPECT_EQ(paths, std::set<std::string>{"/test/v1/write"});
}

}  // namespace
}  // namespace holdfast
