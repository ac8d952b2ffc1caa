#include "forwarder/targets/http/http_target.h"

#include <gtest/gtest.h>

#include <fstream>
#include <numeric>
#include <thread>

#include "forwarder/net/connect_hook.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/growing_call.h"
#include "tests/forwarder/targets/http/worlds_http.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/patience.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Takes = HttpInbox::Takes;

std::vector<DueRecord> records(std::uint64_t count) {
  std::vector<DueRecord> made;
  for (std::uint64_t n = 1; n <= count; ++n) made.push_back(made_record(n, "payload " + std::to_string(n)));
  return made;
}

StubAnswer said(int status, std::vector<std::pair<std::string, std::string>> headers = {}, std::string body = "") {
  return {status, std::move(headers), std::move(body)};
}

StubAnswer badly(Manner manner, int status = 200) {
  return {status, {}, std::string(100, 'x'), 0ns, manner};
}

void write(const std::string& path, const std::string& text) {
  std::ofstream(path + ".new") << text;
  ASSERT_EQ(std::rename((path + ".new").c_str(), path.c_str()), 0);
}

// All were reported with this code, or nothing is known of them and the error says this one.
std::set<std::string> states(const Delivered& delivered) {
  std::set<std::string> found;
  for (const auto& outcome : delivered.outcomes) {
    if (outcome) found.insert(outcome->state);
  }
  return found;
}

TEST(HttpTarget, ARawRequest_IsThePayload_AndAllElseIsInHeaders) {
  StubRequest seen;
  HttpStub stub([&](const StubRequest& request) {
    seen = request;
    return said(204);
  });
  HttpTargetOptions options = http_options(stub.url("/v1/events"));
  options.method = "PUT";
  options.key_header = "X-Key";
  options.content_type = "application/x-thing";
  options.headers = {{"X-Fleet", "west"}};
  DueRecord record = made_record(7, std::string("\0\r\n\xff", 4), "telemetry.caf\xc3\xa9 %");
  record.envelope.headers = {{"Trace", "a b"}, {"Odd name", "x\r\nInjected: y"}};
  record.accepted_wall_ns = 1'700'000'000'000'000'000;
  HttpTarget target(options);
  EXPECT_EQ(deliver(target, {record}).kinds(), (Kinds{OutcomeKind::delivered}));
  EXPECT_EQ(seen.method, "PUT");
  EXPECT_EQ(seen.path, "/v1/events");
  EXPECT_EQ(seen.body, std::string("\0\r\n\xff", 4));
  const std::map<std::string, std::string> wanted = {
      {"x-key", "msg:7"},
      {"content-type", "application/x-thing"},
      {"x-fleet", "west"},
      {"holdfast-site", "truck-07"},
      {"holdfast-subject", "telemetry.caf%C3%A9%20%25"},
      {"holdfast-stream", "TELEMETRY"},
      {"holdfast-sequence", "7"},
      {"holdfast-timestamp", "7"},
      {"holdfast-spool-sequence", "7"},
      {"holdfast-accepted-at", "2023-11-14T22:13:20.000000000Z"},
      {"holdfast-clock", "untrusted"},
      {"holdfast-header-trace", "a%20b"},
      {"holdfast-header-odd%20name", "x%0D%0AInjected:%20y"},
  };
  for (const auto& [name, value] : wanted) EXPECT_EQ(seen.header(name), value) << name;
  EXPECT_FALSE(seen.headers.contains("injected"));

  record.envelope.origin.stream.clear();  // as from an HTTP source
  EXPECT_EQ(deliver(target, {record}).kinds(), (Kinds{OutcomeKind::delivered}));
  EXPECT_EQ(seen.header("holdfast-timestamp"), "7");
  EXPECT_FALSE(seen.headers.contains("holdfast-sequence"));
}

TEST(HttpTarget, AnEnvelope_IsALineOfJson) {
  StubRequest seen;
  HttpStub stub([&](const StubRequest& request) {
    seen = request;
    return said(204);
  });
  HttpTarget target(http_options(stub.url(), Takes::envelope));
  deliver(target, {made_record(1, "hi")});
  EXPECT_EQ(seen.header("content-type"), "application/json");
  EXPECT_EQ(seen.header("idempotency-key"), "msg:1");
  EXPECT_EQ(seen.body,
            "{\"key\":\"msg:1\",\"subject\":\"telemetry.a\",\"payload\":\"aGk=\",\"headers\":[],"
            "\"stream\":\"TELEMETRY\",\"sequence\":1,\"timestamp_ns\":1,\"clock\":\"untrusted\","
            "\"site\":\"truck-07\"}\n");
}

TEST(HttpTarget, RejectedEnvelopeOfThisRelease_IsUploadedOncePerRetry) {
  HttpStub stub([](const StubRequest&) { return said(422); });
  HttpTarget target(http_options(stub.url(), Takes::envelope));
  DueRecord record = made_record(1, "hi");
  record.has_one_json_form = true;
  EXPECT_EQ(deliver(target, {record}).kinds(), Kinds{OutcomeKind::rejected});
  EXPECT_EQ(stub.requests(), 1);
}

TEST(HttpTarget, EnvelopeThatAnEarlierReleaseSent_IsADuplicate_AtAnEndpointThatComparesBodies) {
  HttpStub stub([](const StubRequest& request) {
    const bool is_same = request.body.ends_with("\"sequence\":1,\"timestamp_ns\":1}\n") ||
                         request.body.ends_with("\"timestamp_ns\":3,\"site\":\"truck-07\"}\n");
    return is_same ? said(200, {{"Idempotent-Replayed", "true"}}) : said(422);
  });
  HttpTarget target(http_options(stub.url(), Takes::envelope));
  EXPECT_EQ(deliver(target, {made_record(1, "hi")}).kinds(), Kinds{OutcomeKind::duplicate});
  EXPECT_EQ(deliver(target, {made_record(2, "hi")}).kinds(), Kinds{OutcomeKind::rejected});
  EXPECT_EQ(stub.requests(), 6);
  EXPECT_EQ(deliver(target, {made_record(3, "hi")}).kinds(), Kinds{OutcomeKind::duplicate});
  EXPECT_EQ(stub.requests(), 8);

  // As a gateway passes it on.
  DueRecord relayed = relayed_from("truck-08", made_record(1, "hi"));
  relayed.surely_unsent = true;
  const std::vector<Delivery> window{{&relayed, "msg:1"}};
  Kinds kinds;
  EXPECT_TRUE(target.deliver(window, [&](std::size_t, const Outcome& outcome) { kinds.push_back(outcome.kind); }).ok());
  EXPECT_EQ(kinds, Kinds{OutcomeKind::duplicate});
}

TEST(HttpTarget, APayloadThatWasLeftOut_IsToldFromAnEmptyOne) {
  StubRequest seen;
  HttpStub stub([&](const StubRequest& request) {
    seen = request;
    return said(204);
  });
  HttpTarget raw(http_options(stub.url())), envelope(http_options(stub.url(), Takes::envelope));
  DueRecord record = made_record(1, "");
  deliver(raw, {record});
  EXPECT_FALSE(seen.headers.contains("holdfast-payload-omitted"));
  record.envelope.payload_omitted = true;
  record.envelope.original_size = 500;
  deliver(raw, {record});
  EXPECT_EQ(seen.header("holdfast-payload-omitted"), "500");
  deliver(envelope, {record});
  EXPECT_NE(seen.body.find("\"payload_omitted\":true,\"original_size\":500"), std::string::npos) << seen.body;
}

// Each answer that is no acceptance: nothing is delivered, nothing is rejected but what the table says, and when the
// endpoint is well again everything arrives, once.
TEST(HttpTarget, WhateverGoesWrong_NothingIsLost_NothingFalselyDelivered_AndItRecovers) {
  const std::vector<StubAnswer> faults = {
      said(500),
      said(503, {{"Retry-After", "1"}}),
      said(429),
      said(401),
      said(403),
      said(404),
      said(302, {{"Location", "http://portal.example/login"}}, "<html>"),
      said(200, {{"Location", "http://portal.example/login"}}, "<html>Please log in</html>"),
      badly(Manner::close_unanswered),
      badly(Manner::cut_in_head),
      badly(Manner::cut_in_body),
      badly(Manner::wrong_length),
      badly(Manner::hang),
      badly(Manner::trickle),
      badly(Manner::endless),
      badly(Manner::no_http),
  };
  for (std::size_t at = 0; at < faults.size(); ++at) {
    HttpInbox inbox(Takes::raw);
    HttpTargetOptions options = http_options(inbox.url());
    options.client.deadline = 1s;
    options.expect.body = "stored";  // a portal says 200, too
    HttpTarget target(options);
    EXPECT_EQ(deliver(target, records(5)).count(OutcomeKind::delivered), 5u);
    inbox.answer_all(faults[at]);
    const Delivered broken = deliver(target, records(40));
    EXPECT_EQ(broken.count(OutcomeKind::delivered) + broken.count(OutcomeKind::duplicate), 0u) << at;
    EXPECT_EQ(broken.count(OutcomeKind::rejected), 0u) << at;
    EXPECT_TRUE(!broken.result.ok() || broken.kinds().size() == 40) << at;
    inbox.well();
    const Delivered after = deliver(target, records(40));
    EXPECT_EQ(after.count(OutcomeKind::duplicate), 5u) << at;
    EXPECT_EQ(after.count(OutcomeKind::delivered), 35u) << at;
    EXPECT_EQ(inbox.held().size(), 40u);
  }
}

TEST(HttpTarget, HtmlDocument_ConfirmsOnlyIfExpected_AndOtherBodiesDo) {
  HttpInbox inbox(Takes::raw);
  HttpTargetOptions options = http_options(inbox.url());
  const auto confirms = [&](const char* body) {
    inbox.answer_all(said(200, {{"Content-Type", "text/html"}}, body));
    HttpTarget target(options);
    return deliver(target, records(1)).count(OutcomeKind::delivered) == 1;
  };
  for (const char* body : {"", "Data saved", "<p>Data saved</p>", "<?xml version='1.0'?>\n<ok/>", "<htmlResult/>",
                           "<header/>", "<!DOCTYPE reply><reply/>", "<!-- <html>", R"({"echo":"<html>"})"})
    EXPECT_TRUE(confirms(body)) << body;
  for (const char* body : {"<!doctype html>Sign in", "\xEF\xBB\xBF\r\n<HTML lang=en>", "<html", "<head><title>Sign in",
                           "<meta http-equiv=refresh>", "<script>location='/login'",
                           "<!-- licence -->\n<!DOCTYPE html>", "<?xml version='1.0'?><html\nxmlns='x'>"})
    EXPECT_FALSE(confirms(body)) << body;
  options.expect.body = "*Data saved*";
  EXPECT_TRUE(confirms("<html>Data saved</html>"));
  EXPECT_FALSE(confirms("<html>Sign in</html>"));
}

TEST(HttpTarget, ARefusalThatIsNotTheRecords_EndsTheDelivery) {
  for (const int status : {401, 404, 407, 429, 301}) {
    HttpStub stub([&](const StubRequest&) { return said(status); });
    HttpTargetOptions options = http_options(stub.url());
    HttpTarget target(options);
    const Delivered delivered = deliver(target, records(500));
    EXPECT_TRUE(delivered.result.ok());
    EXPECT_EQ(delivered.kinds().size(), 500u);
    EXPECT_LE(stub.requests(), static_cast<int>(2 * options.client.window)) << status;
    EXPECT_GT(delivered.count(OutcomeKind::hold_target), 400u) << status;
    EXPECT_EQ(states(delivered).size(), 1u) << status;
  }
}

TEST(HttpTarget, RetryAfter_HoldsWhatWasNotSentAsLong) {
  HttpStub stub([&](const StubRequest&) {
    return said(503, {{"Date", "Sun, 06 Nov 1994 08:49:37 GMT"}, {"Retry-After", "Sun, 06 Nov 1994 08:51:37 GMT"}});
  });
  HttpTarget target(http_options(stub.url()));
  const Delivered delivered = deliver(target, records(100));
  for (const auto& outcome : delivered.outcomes) {
    ASSERT_TRUE(outcome);
    EXPECT_EQ(outcome->retry_after, 120s);
  }
}

TEST(HttpTarget, OnePoisonAmongAThousand_IsRejectedAlone) {
  for (const Takes takes : {Takes::raw, Takes::envelope, Takes::batch}) {
    HttpInbox inbox(takes);
    inbox.refuse("poison");
    inbox.refuse("base64:cG9pc29u");
    HttpTargetOptions options = http_options(inbox.url(), takes);
    if (takes == Takes::batch) options.batch = 64;
    HttpTarget target(options);
    std::vector<DueRecord> made = records(1000);
    made[617] = made_record(618, "poison");
    const Delivered delivered = deliver(target, made);
    ASSERT_TRUE(delivered.result.ok()) << delivered.result.error().text;
    EXPECT_EQ(delivered.count(OutcomeKind::delivered) + delivered.count(OutcomeKind::duplicate), 999u);
    ASSERT_EQ(delivered.outcomes[617]->kind, OutcomeKind::rejected);
    EXPECT_EQ(delivered.outcomes[617]->words,
              takes == Takes::batch ? "one of them is not in this shape" : "not in this shape");
    EXPECT_EQ(inbox.held().size(), 999u);
  }
}

TEST(HttpTarget, AnEndpointThatHangsOverOneRecord_TakesTheOthers) {
  for (const Manner manner : {Manner::hang, Manner::close_unanswered}) {
    HttpStub stub([&](const StubRequest& request) { return request.body == "bad" ? badly(manner) : said(204); });
    HttpTargetOptions options = http_options(stub.url());
    options.client.deadline = 1s;
    HttpTarget target(options);
    std::vector<DueRecord> made = records(200);
    made[3] = made_record(4, "bad");
    std::size_t accepted = 0;
    Delivered delivered;
    // One that fails before any other is answered ends the delivery; the next one knows more.
    for (int tries = 0; tries < 3 && accepted < 199; ++tries) {
      delivered = deliver(target, made);
      accepted = delivered.count(OutcomeKind::delivered);
    }
    EXPECT_EQ(accepted, 199u);
    EXPECT_STREQ(delivered.outcomes[3]->state, "no_answer");
    const Delivered alone = deliver(target, {made[3]});
    EXPECT_TRUE(alone.result.ok()) << "alone it says nothing of the target";
    EXPECT_EQ(alone.kinds(), (Kinds{OutcomeKind::retry}));
  }
}

TEST(HttpTarget, AnEndpointThatVanishes_IsNotAskedForEachRecord) {
  HttpStub stub([](const StubRequest&) { return badly(Manner::hang); });
  HttpTargetOptions options = http_options(stub.url());
  options.client.deadline = 1s;
  HttpTarget target(options);
  const Delivered delivered = deliver(target, records(500));
  EXPECT_FALSE(delivered.result.ok());
  EXPECT_LE(stub.requests(), static_cast<int>(2 * options.client.window));
  EXPECT_LE(delivered.kinds().size(), 2 * options.client.window);
}

TEST(HttpTarget, Batches_AreSettledItemByItem) {
  HttpStub stub([](const StubRequest& request) {
    EXPECT_EQ(request.header("content-type"), "application/x-ndjson");
    EXPECT_EQ(request.header("idempotency-key"), "") << "each line has its own";
    return said(207, {{"Content-Type", "application/json"}},
                R"({"verdicts":[{"key":"msg:6","verdict":"conflict"},{"key":"msg:1","verdict":"accepted"},
                    {"key":"msg:2","verdict":"duplicate"},{"key":"msg:3","verdict":"rejected"},
                    {"key":"msg:4","verdict":"retry","retry_after":3},{"key":"msg:99","verdict":"accepted"},
                    {"key":"msg:3","verdict":"accepted"}]})");
  });
  HttpTarget target(http_options(stub.url(), Takes::batch));
  const Delivered delivered = deliver(target, records(6));
  ASSERT_TRUE(delivered.result.ok());
  EXPECT_EQ(delivered.kinds(), (Kinds{OutcomeKind::delivered, OutcomeKind::duplicate, OutcomeKind::rejected,
                                      OutcomeKind::retry, OutcomeKind::hold_lane, OutcomeKind::rejected}));
  EXPECT_EQ(delivered.outcomes[3]->retry_after, 3s);
  EXPECT_STREQ(delivered.outcomes[4]->state, "no_verdict");
  EXPECT_EQ(delivered.outcomes[5]->reason, Reason::exists_otherwise);
}

TEST(HttpTarget, ABatchWithoutVerdicts_IsSettledAsAWhole_ByItsStatus) {
  StubAnswer answer = said(202, {}, "ok");
  HttpStub stub([&](const StubRequest&) { return answer; });
  HttpTarget target(http_options(stub.url(), Takes::batch));
  EXPECT_EQ(deliver(target, records(6)).count(OutcomeKind::delivered), 6u);
  answer = said(207, {}, "ok");
  EXPECT_EQ(states(deliver(target, records(6))), (std::set<std::string>{"unexpected_answer"}));
  answer = said(500);
  EXPECT_EQ(states(deliver(target, records(6))), (std::set<std::string>{"server_error"}));
  answer = said(200, {{"Content-Type", "application/json"}}, "{\"verdicts\":[{\"key\":\"msg:1\",");
  EXPECT_EQ(states(deliver(target, records(6))), (std::set<std::string>{"no_verdict"}));
  answer = said(400);
  EXPECT_EQ(deliver(target, records(6)).count(OutcomeKind::rejected), 6u) << "each, after it was sent alone";
}

TEST(HttpTarget, Credentials_AreReadAgainWhenTheyWereRenewed) {
  const TemporaryDirectory directory;
  const std::string path = directory / "token";
  HttpStub stub(
      [](const StubRequest& request) { return said(request.header("authorization") == "Bearer second" ? 204 : 401); });
  HttpTargetOptions options = http_options(stub.url());
  options.bearer_file = path;
  HttpTarget target(options);
  EXPECT_EQ(states(deliver(target, records(3))), (std::set<std::string>{"file_unusable"}));
  EXPECT_EQ(stub.requests(), 0) << "without credentials nothing is sent";
  write(path, "first\n");
  EXPECT_EQ(states(deliver(target, records(3))), (std::set<std::string>{"credentials_refused"}));
  write(path, "second\n");
  EXPECT_EQ(deliver(target, records(3)).count(OutcomeKind::delivered), 3u);
  write(path, "two\nlines\n");
  EXPECT_EQ(states(deliver(target, records(3))), (std::set<std::string>{"file_unusable"}));
}

TEST(HttpTarget, BasicCredentials) {
  const TemporaryDirectory directory;
  write(directory / "login", "fleet:s3cret\n");
  std::string seen;
  HttpStub stub([&](const StubRequest& request) {
    seen = request.header("authorization");
    return said(204);
  });
  HttpTargetOptions options = http_options(stub.url());
  options.basic_file = directory / "login";
  HttpTarget target(options);
  deliver(target, records(1));
  EXPECT_EQ(seen, "Basic ZmxlZXQ6czNjcmV0");
}

TEST(HttpTarget, TheHttpsRule_IsTheClients_AndHoldsTheTarget) {
  HttpStub stub;
  HttpTargetOptions options = http_options(stub.url());
  options.client.https_only = true;
  HttpTarget target(options);
  EXPECT_EQ(states(deliver(target, records(3))), (std::set<std::string>{"not_sendable"}));
  EXPECT_EQ(stub.connections(), 0);
}

TEST(HttpTarget, AnUnknownName_IsNothingKnown) {
  HttpTarget target(http_options("http://nowhere.invalid/in"));
  const Delivered delivered = deliver(target, records(30));
  ASSERT_FALSE(delivered.result.ok());
  EXPECT_EQ(delivered.result.error().kind, ErrorKind::unavailable);
  EXPECT_TRUE(delivered.kinds().empty());
}

TEST(HttpTarget, RetryAfter_HoldsTheTarget_UnlessItIsAboutOneRecord) {
  for (const int status : {429, 503, 502, 403, 409}) {
    HttpStub stub([&](const StubRequest&) { return said(status, {{"Retry-After", "30"}}, "secret"); });
    HttpTarget target(http_options(stub.url()));
    const Outcome outcome = deliver(target, records(1)).outcomes[0].value();
    EXPECT_EQ(outcome.kind, status == 409 ? OutcomeKind::retry : OutcomeKind::hold_target) << status;
    EXPECT_EQ(outcome.retry_after, 30s);
    EXPECT_TRUE(outcome.detail.starts_with("HTTP " + std::to_string(status))) << outcome.detail;
    EXPECT_EQ(outcome.detail.find("secret"), std::string::npos);
  }
}

TEST(HttpTarget, Rules_ApplyOnlyToCompleteMatchingResponses) {
  HttpStub stub;
  HttpTargetOptions options = http_options(stub.url());
  options.rules.duplicate = {{{409}, "", "", ""}, {{422}, "", "", "*exists*"}};
  options.rules.reject = {{{409, 500}, "", "", "bad*"}, {{422}, "", "", ""}};
  HttpTarget target(options);
  for (const auto& row : {std::pair{said(409), OutcomeKind::duplicate},
                          {said(409, {}, "bad value"), OutcomeKind::rejected},
                          {said(409, {{"Retry-After", "1"}}), OutcomeKind::retry},
                          {badly(Manner::cut_in_body, 409), OutcomeKind::retry},
                          {said(422, {}, "it exists"), OutcomeKind::duplicate},
                          {said(500, {}, "bad value"), OutcomeKind::rejected},
                          {said(500, {}, "disk full"), OutcomeKind::retry}}) {
    stub.answer_with([answer = row.first](const StubRequest&) { return answer; });
    EXPECT_EQ(deliver(target, records(1)).kinds(), Kinds{row.second}) << row.first.status << row.first.body;
  }
}

TEST(HttpTarget, DeclaredDuplicate_DoesNotSettleTheRestOfABatch) {
  HttpStub stub(
      [](const StubRequest& request) { return said(request.body.find("msg:3") == std::string::npos ? 204 : 409); });
  HttpTargetOptions options = http_options(stub.url(), Takes::batch);
  options.rules.duplicate = {{{409}, "", "", ""}};
  HttpTarget target(options);
  const Delivered delivered = deliver(target, records(6));
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), 5u);
  EXPECT_EQ(delivered.outcomes[2].value().kind, OutcomeKind::duplicate);
}

TEST(HttpTarget, HeaderFile_IsReadAgainWhenRenewed) {
  const TemporaryDirectory directory;
  HttpStub stub(
      [](const StubRequest& request) { return said(request.header("authorization") == "ApiKey b" ? 204 : 401); });
  HttpTargetOptions options = http_options(stub.url());
  options.header_files = {{"Authorization", directory / "key"}};
  HttpTarget target(options);
  EXPECT_FALSE(target.contact().ok());
  EXPECT_EQ(states(deliver(target, records(1))), std::set<std::string>{"file_unusable"});
  write(directory / "key", "ApiKey a\n");
  EXPECT_EQ(states(deliver(target, records(1))), std::set<std::string>{"credentials_refused"});
  write(directory / "key", "ApiKey b \n");
  EXPECT_EQ(deliver(target, records(1)).kinds(), Kinds{OutcomeKind::delivered});
}

// To the client, a relay with a deep buffer is a peer that accepts all bytes at once and responds much later.
TEST(HttpTarget, DeepBuffer_AllowsForTheBytesOfAllRequests) {
  HttpStub stub([](const StubRequest&) { return StubAnswer{204, {}, "", 9s}; });
  HttpTargetOptions options = http_options(stub.url());
  options.client.deadline = 1s;
  HttpTarget target(options);
  const DueRecord behind = made_record(2, "behind it", "other");  // so that it does not wait for the first (D14)
  const Delivered delivered = deliver(target, {made_record(1, std::string(150'000, 'x')), behind});
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), 2u);
  EXPECT_EQ(stub.requests(), 2);
}

TEST(HttpTarget, DeepBufferSlowerThanAssumed_GetsMoreTimeWithEachAttempt) {
  HttpStub stub([](const StubRequest&) { return StubAnswer{204, {}, "", 3s}; });
  HttpTargetOptions options = http_options(stub.url());
  options.client.deadline = 500ms;
  HttpTarget target(options);
  const DueRecord record = made_record(1, std::string(kSlowestLink, 'x'));
  EXPECT_TRUE(eventually([&] { return deliver(target, {record}).count(OutcomeKind::delivered) == 1; }));
}

TEST(HttpTarget, UploadThatMakesProgress_DoesNotTimeOut) {
  HttpStub stub;
  TcpRelay link(stub.port());
  link.slow_down(200'000);
  HttpTargetOptions options = http_options("http://127.0.0.1:" + std::to_string(link.port()) + "/in");
  options.client.deadline = 3s;
  options.client.slowest_link = 1u << 30;
  HttpTarget target(options);
  EXPECT_EQ(deliver(target, {made_record(1, std::string(1'000'000, 'x'))}).kinds(), Kinds{OutcomeKind::delivered});
}

struct MeteredUplink : ConnectObserver {
  bool admit_connection(int, const PeerAddress&) override { return true; }
  bool is_metered() const override { return true; }
};

TEST(HttpTarget, OneInFlight_StartsUrgentRecordsFirst_UnlessPrioritiesAreIgnored) {
  for (const bool ignored : {false, true}) {
    HttpStub stub;
    HttpTargetOptions options = http_options(stub.url());
    options.client.window = 1;
    HttpTarget target(options);
    if (ignored) target.ignore_priorities();
    GrowingCall call;
    call.add(ordinary_record(1, std::string(100'000, 'x')));
    call.add(urgent_record(2));
    call.add_readings(1);
    call.add(urgent_record(3));
    ASSERT_TRUE(call.run(target).ok());
    EXPECT_EQ(call.order, (ignored ? std::vector<std::size_t>{0, 1, 2, 3} : std::vector<std::size_t>{1, 3, 0, 2}));
    EXPECT_EQ(stub.connections(), 1);
  }
}

TEST(HttpTarget, Alarm_GetsASlotBesideALargeAndASmallRequest_WithinInFlight) {
  for (const std::size_t in_flight : {32, 2}) {
    HttpStub stub([](const StubRequest& request) { return request.body == "alarm" ? said(204) : badly(Manner::hang); });
    const ConnectScope scope(std::make_shared<MeteredUplink>());
    HttpTargetOptions options = http_options(stub.url());
    options.client.window = in_flight;
    HttpTarget target(options);
    GrowingCall call;
    call.add(ordinary_record(1, std::string(500'000, 'x')));
    call.add_readings(5);
    int asked = 0;
    (void)call.run(target, [&] {
      if (call.size() == 6 && stub.requests() == 2) call.add(urgent_record(2));
      if (call.accepted(6) || (in_flight == 2 && call.size() == 7 && ++asked == 3)) target.interrupt();
    });
    EXPECT_EQ(call.accepted(6), in_flight > 2);
    EXPECT_EQ(call.unsent, (in_flight > 2 ? std::set<std::size_t>{2, 3, 4, 5} : std::set<std::size_t>{2, 3, 4, 5, 6}));
  }
}

TEST(HttpTarget, Alarm_TakesTheNextFreeConnection_WhileSmallRequestsAreAnswered) {
  HttpStub stub([](const StubRequest&) { return StubAnswer{204, {}, "", 700ms}; });
  const ConnectScope scope(std::make_shared<MeteredUplink>());
  HttpTarget target(http_options(stub.url()));
  GrowingCall call;
  call.add_readings(6);
  const auto add_alarm = [&] {
    if (call.size() == 6 && stub.requests() >= 3) call.add(urgent_record(7));
  };
  ASSERT_TRUE(call.run(target, add_alarm).ok());
  EXPECT_TRUE(call.accepted(6));
  EXPECT_EQ(stub.connections(), 2);
}

TEST(HttpTarget, Batch_HoldsNeitherUrgentWithOrdinaryNorLargeWithSmall) {
  std::vector<std::ptrdiff_t> lines;
  HttpStub stub([&](const StubRequest& request) {
    lines.push_back(std::ranges::count(request.body, '\n'));
    return said(204);
  });
  HttpTargetOptions options = http_options(stub.url(), Takes::batch);
  options.client.window = 1;
  HttpTarget target(options);
  GrowingCall call;
  call.add_readings(3);
  call.add(ordinary_record(1, std::string(20'000, 'x')));
  call.add(made_record(2, std::string(20'000, 'x')));
  call.add(urgent_record(3));
  call.add(urgent_record(4));
  ASSERT_TRUE(call.run(target).ok());
  EXPECT_EQ(lines, (std::vector<std::ptrdiff_t>{1, 2, 3, 1}));
  EXPECT_EQ(target.wire_bytes(made_record(5, std::string(3000, 'x'))), 4000u);
}

// InfluxDB 1.6 repeats the request's body in a header of its 400.
TEST(HttpTarget, UnusableResponseHeader_LeavesARefusalValid_AndConfirmsNothing) {
  for (const std::string& value : {std::string("a\0b", 3), std::string("a\r\nno colon\0", 12),
                                   std::string(70'000, 'x'), std::string(400'000, 'x')}) {
    SCOPED_TRACE(value.size());
    HttpStub stub;
    HttpTarget target(http_options(stub.url()));
    const auto outcome_of = [&](int status) {
      stub.answer_with([=](const StubRequest&) { return said(status, {{"X-Influxdb-Error", value}}, "{}"); });
      return deliver(target, records(1)).outcomes[0].value_or(hold_lane("not reported"));
    };
    EXPECT_EQ(outcome_of(400).kind, OutcomeKind::rejected);
    EXPECT_STREQ(outcome_of(401).state, "credentials_refused");
    EXPECT_STREQ(outcome_of(500).state, "server_error");
    EXPECT_EQ(outcome_of(200).kind, OutcomeKind::retry);
  }
}

// Sends each record's payload. Its first letter is the batch key; '!' goes alone, and '?' cannot be sent.
class KeyedTarget : public RequestTarget {
 public:
  explicit KeyedTarget(std::string url) : url_(std::move(url)) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    HttpClientOptions options = http_options(url_).client;
    options.window = 1;
    HttpClient client(options);
    return Loop(*this, window, report).run(client);
  }

 private:
  struct Loop : RequestLoop {
    Loop(const KeyedTarget& target, std::span<const Delivery> window, const Report& report)
        : RequestLoop(target, window, report, {1, 3, key_of}), url(target.url_) {}

    static std::optional<std::string> key_of(const Delivery& one) {
      const std::string key(as_text(one.record->envelope.payload).substr(0, 1));
      return key == "!" ? std::nullopt : std::optional(key);
    }
    RequestOrOutcome request(const Places& places) override {
      std::string body;
      for (const std::size_t place : places) body += as_text(delivery(place).record->envelope.payload);
      if (body.starts_with('?')) return rejected(Reason::unencodable);
      return HttpRequest{0, "POST", url, {}, as_bytes(keep(places.front(), std::move(body)))};
    }
    void judge(const Places& places, const HttpResponse& /*response*/) override { conclude(places, accepted()); }

    const std::string& url;
  };
  const std::string url_;
};

TEST(RequestLoop, Batches_JoinEqualKeysInOrder_WithoutPassingALoneRecordOfTheSameSubject) {
  std::string bodies;
  HttpStub stub([&](const StubRequest& request) {
    bodies += request.body + " ";
    return said(204);
  });
  std::vector<DueRecord> window;
  for (const std::string payload : {"a1", "b1", "?1", "a2", "b2", "a3", "?2", "a4", "!1", "!2", "a5", "a6", "a7"})
    window.push_back(made_record(window.size() + 1, payload, payload == "a6" ? "other" : "usual"));
  for (DueRecord& record : window) record.priority = kUrgentPriority + 1;
  window.back().priority = kUrgentPriority;
  KeyedTarget target(stub.url());
  const Delivered all = deliver(target, window);
  EXPECT_TRUE(all.result.ok());
  EXPECT_EQ(bodies, "a7 a1a2a3 b1b2 a4a6 !1 !2 a5 ");
  EXPECT_EQ(all.count(OutcomeKind::delivered), 11u);
  EXPECT_EQ(all.count(OutcomeKind::rejected), 2u);
}

TEST(HttpTarget, RefusalsInARow_HandTheRestBackAsUnsent) {
  for (const bool metered : {false, true}) {
    HttpStub stub([](const StubRequest&) { return said(503); });
    const ConnectScope scope(metered ? std::make_shared<MeteredUplink>() : nullptr);
    HttpTarget target(http_options(stub.url()));
    GrowingCall call;
    call.add_readings(1000);
    ASSERT_TRUE(call.run(target).ok());
    EXPECT_GE(stub.requests(), metered ? 2 : 32);
    EXPECT_LE(stub.requests(), metered ? 2 : 64);
    EXPECT_EQ(call.unsent.size(), 1000u - stub.requests());
    EXPECT_EQ(call.count(OutcomeKind::retry), 1000u);
    EXPECT_EQ(call.outcomes.at(999).detail, call.outcomes.at(0).detail);
  }
}

TEST(HttpTarget, RefusalsBetweenAcceptedRecords_StopNothing) {
  HttpStub stub([](const StubRequest& request) { return said(request.body == "bad" ? 500 : 204); });
  const ConnectScope scope(std::make_shared<MeteredUplink>());
  HttpTargetOptions options = http_options(stub.url());
  options.client.window = 1;
  HttpTarget target(options);
  GrowingCall call;
  for (std::uint64_t n = 0; n < 40; ++n) call.add(ordinary_record(n, n % 2 == 0 ? "bad" : "good"));
  ASSERT_TRUE(call.run(target).ok());
  EXPECT_EQ(call.count(OutcomeKind::delivered), 20u);
  EXPECT_TRUE(call.unsent.empty());
}

TEST(HttpTarget, RefusalsBesideASlowRequest_DoNotBlockLaterRecords) {
  HttpStub stub([](const StubRequest& request) {
    return request.body.size() > 1000 ? badly(Manner::hang) : said(request.body == "alarm" ? 204 : 503);
  });
  const ConnectScope scope(std::make_shared<MeteredUplink>());
  HttpTarget target(http_options(stub.url()));
  GrowingCall call;
  call.add(ordinary_record(1, std::string(100'000, 'x')));
  call.add_readings(10);
  (void)call.run(target, [&] {
    if (call.size() == 11 && call.outcomes.size() == 10) call.add(urgent_record(2));
    if (call.accepted(11)) target.interrupt();
  });
  EXPECT_TRUE(call.accepted(11));
  EXPECT_EQ(call.unsent.size(), 8u);
}

TEST(HttpTarget, HeldRecords_AreUnsent_OnlyIfNoRequestCarriedThem) {
  HttpStub stub(
      [](const StubRequest& request) { return said(std::ranges::count(request.body, '\n') == 7 ? 400 : 401); });
  HttpTargetOptions options = http_options(stub.url(), Takes::batch);
  options.client.window = 1;
  HttpTarget target(options);
  GrowingCall call;
  call.add_readings(9);
  ASSERT_TRUE(call.run(target).ok());
  EXPECT_EQ(call.count(OutcomeKind::hold_target), 9u);
  EXPECT_EQ(call.unsent, (std::set<std::size_t>{7, 8}));

  options.bearer_file = "/nonexistent/token";
  HttpTarget without_token(options);
  GrowingCall held;
  held.add_readings(3);
  ASSERT_TRUE(held.run(without_token).ok());
  EXPECT_EQ(held.unsent.size(), 3u);
}

// An endless body would otherwise end as too large, and no rule matches that.
TEST(HttpTarget, MeteredErrorBody_IsCutShort_UnlessARuleReadsIt) {
  HttpStub stub;
  const ConnectScope scope(std::make_shared<MeteredUplink>());
  HttpTargetOptions options = http_options(stub.url());
  options.rules.duplicate = {{{409}, "", "", ""}};
  options.rules.reject = {{{500}, "", "", "*bad value"}};
  options.expect.body = "*stored";
  HttpTarget target(options);
  const std::string page(50'000, 'x');
  for (const auto& row : {std::pair{badly(Manner::endless, 409), OutcomeKind::duplicate},
                          {said(500, {}, page + "bad value"), OutcomeKind::rejected},
                          {said(200, {}, page + "stored"), OutcomeKind::delivered},
                          {said(503, {}, page), OutcomeKind::retry}}) {
    stub.answer_with([answer = row.first](const StubRequest&) { return answer; });
    EXPECT_EQ(deliver(target, records(1)).kinds(), Kinds{row.second}) << row.first.status;
  }
  HttpClient client(options.client);
  EXPECT_EQ(client.exchange({.url = stub.url(), .headers = {}})->body.size(), kMeteredErrorBytes);
}

TEST(HttpTarget, SplittingARejectedBatch_CostsASmallMultipleOfIt) {
  for (const std::size_t bad_every : {256, 16, 1}) {
    std::vector<std::size_t> sizes;
    HttpStub stub([&](const StubRequest& request) {
      sizes.push_back(request.body.size());
      return said(request.body.find("telemetry.bad") == std::string::npos ? 204 : 400);
    });
    HttpTargetOptions options = http_options(stub.url(), Takes::batch);
    options.batch = 256;
    HttpTarget target(options);
    GrowingCall call;
    for (std::uint64_t n = 0; n < 256; ++n)
      call.add(ordinary_record(n, "reading", n % bad_every == 0 ? "telemetry.bad" : "telemetry.fit"));
    ASSERT_TRUE(call.run(target).ok());
    EXPECT_EQ(call.count(OutcomeKind::rejected), 256 / bad_every);
    EXPECT_EQ(call.count(OutcomeKind::delivered), 256 - 256 / bad_every);
    EXPECT_LE(std::accumulate(sizes.begin(), sizes.end(), std::size_t{0}), (bad_every == 256 ? 3 : 5) * sizes.front());
    EXPECT_LE(sizes.size(), bad_every == 256 ? 17u : 300u);
  }
}

}  // namespace
}  // namespace holdfast
