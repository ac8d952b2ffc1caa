// URL templates, kept headers, lines and compression, as an endpoint sees them.
#include <gtest/gtest.h>

#include "crypto/text.h"
#include "forwarder/clients/http/url_template.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/producer_request.h"
#include "forwarder/targets/http/http_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using Texts = std::multiset<std::string>;

DueRecord posted(const std::string& target, std::string_view payload, std::vector<Header> headers = {}) {
  static std::uint64_t number = 0;
  DueRecord record = made_record(++number, payload, "pump.7");
  record.envelope.headers = std::move(headers);
  if (!target.empty()) record.envelope.headers.push_back({"Holdfast-Path", target});
  return record;
}

// The newest record of a subject would wait for the earlier ones in other requests (D14).
DueRecord of_other_subject(DueRecord record) {
  record.envelope.subject = "pump.other" + std::to_string(record.sequence);
  return record;
}

std::string expanded(const char* text, DueRecord record, const std::string* site = nullptr) {
  if (site != nullptr) record.envelope.provenance = Provenance{*site, {}};
  const auto parsed = UrlTemplate::parse(text);
  return parsed ? parsed->expand({&record, "msg:1"}, "truck-07").value_or("none") : parsed.error().text;
}

TEST(UrlTemplate, PathAndQuery_ArePassedOnAsTheyCame) {
  const char* const cases[][3] = {
      {"https://h:1{path}{query}", "/a.b/c%20d/?x=%2F&y={\"a\":1}", "https://h:1/a.b/c%20d/?x=%2F&y={\"a\":1}"},
      {"https://h{path}{query}", "", "https://h/pump/7"},
      {"https://h{path}{query}", "/", "https://h/"},
      {"https://h{query}", "/a?b", "https://h/?b"},
      {"https://h/own/{path}", "/a?b", "https://h/own/a"},
      {"https://h{path}/end", "/", "https://h/end"},
      {"https://h/w?db=a{query}", "/w?precision=ms", "https://h/w?db=a&precision=ms"},
      {"https://h/w?db=a&{query}", "/w", "https://h/w?db=a"},
      {"https://h/w?{query}", "/w?a=1", "https://h/w?a=1"},
      {"https://h/w{query}&db=a", "/w?a=1", "https://h/w?db=a&a=1"},
      {"https://h/w?from={path}", "/a&b", "https://h/w?from=%2Fa%26b"},
      {"https://h/a/../b?", "/c?d", "https://h/a/../b?"},
      {"https://h/{site}/{2}/{subject}/{stream}?k={key}", "", "https://h/truck-07/7/pump.7/TELEMETRY?k=msg%3A1"},
      {"https://h/{3}", "", "none"}};
  for (const auto& [text, target, url] : cases) EXPECT_EQ(expanded(text, posted(target, "x")), url) << text;
  const std::string device = "boat-2";
  EXPECT_EQ(expanded("https://h/{site}", posted("", "x"), &device), "https://h/boat-2");
}

TEST(UrlTemplate, ProducersText_CannotChangeTheHost_OrEndTheRequestLine) {
  const char* const cases[][2] = {{"@other.example/", "https://h/@other.example/"},
                                  {".other.example", "https://h/.other.example"},
                                  {"//other.example/a", "https://h/other.example/a"},
                                  {"/\\other.example", "https://h/%5Cother.example"},
                                  {"/a#b?c#d", "https://h/a%23b?c%23d"},
                                  {"/a b\r\nX: y?c\r\nZ: \xff", "https://h/a%20b%0D%0AX:%20y?c%0D%0AZ:%20%FF"}};
  for (const auto& [target, url] : cases) EXPECT_EQ(expanded("https://h{path}{query}", posted(target, "x")), url);
  EXPECT_EQ(expanded("https://h/{1}?s={2}", made_record(1, "x", "a/b?c.d&e=#")), "https://h/a%2Fb%3Fc?s=d%26e%3D%23");
  EXPECT_EQ(expanded("https://h{path}", made_record(1, "x", "a?b.c")), "https://h/a%3Fb/c");
}

TEST(UrlTemplate, DotSegments_GiveNoUrl_HoweverTheyAreWritten) {
  for (const char* target : {"/..", "..", "/a/../../b", "/./a", "/%2e%2E/b", "/.%2e", "/..%2fb", "/a%2F..%2F..",
                             "/..\\b", "/..%5Cb", "/%252e%252e/b", "/%25%32%65./b", "/..;x/b", "/..%00/b", "/..%20/b"})
    EXPECT_EQ(expanded("https://h/own{path}", posted(target, "x")), "none") << target;
  EXPECT_EQ(expanded("https://h/own/{subject}", made_record(1, "x", "%2e%2e")), "none");
  EXPECT_EQ(expanded("https://h/own{path}{query}", posted("/..a/b../.c?d=../..", "x")),
            "https://h/own/..a/b../.c?d=../..");
}

// The endpoint answers 400 to a body with "bad" in it, 404 below /wrong, and 415 to the type text/wrong.
class HttpRequests : public testing::Test {
 protected:
  HttpRequests() {
    options_.site = "truck-07";
    options_.url = stub_.url("{path}{query}");
    options_.client.https_only = false;
  }

  Delivered send(const std::vector<DueRecord>& records) {
    seen_.clear();
    HttpTarget target(options_);
    return deliver(target, records);
  }
  StubRequest request_for(const DueRecord& record) {
    EXPECT_EQ(send({record}).kinds(), Kinds{OutcomeKind::delivered});
    return seen_.at(0);
  }
  // The path, a space and the body of each request.
  Texts requests() const {
    Texts texts;
    for (const StubRequest& request : seen_) texts.insert(request.path + ' ' + request.body);
    return texts;
  }
  void use_lines() {
    options_.body = HttpBody::lines;
    options_.batch = 100;
  }

  HttpTargetOptions options_;
  std::vector<StubRequest> seen_;
  HttpStub stub_{[this](const StubRequest& request) {
    seen_.push_back(request);
    StubAnswer answer;
    if (request.body.find("bad") != std::string::npos) answer.status = 400;
    if (request.path.starts_with("/wrong")) answer.status = 404;
    if (request.header("content-type") == "text/wrong") answer.status = 415;
    return answer;
  }};
};

TEST_F(HttpRequests, PathAndQuery_ReachTheEndpointUnchanged) {
  const std::string target = "/a.b/c%2Fd%2f//e?db=a&q=%2B+|{}";
  EXPECT_EQ(request_for(posted(target, "x")).path, target);
  EXPECT_TRUE(HttpTarget(options_).contact().ok());
}

TEST_F(HttpRequests, QueryWithoutABody_IsSentAsItCame) {
  options_.compression = Compression::gzip;
  const DueRecord reading = posted("/gps?lat=48.1", "lat=48.1");
  const StubRequest request = request_for(reading);
  EXPECT_EQ(requests(), Texts{"/gps?lat=48.1 "});
  EXPECT_FALSE(request.headers.contains("content-encoding") || request.headers.contains("content-type"));
  options_.compression = Compression::none;
  options_.method = "GET";
  EXPECT_EQ(request_for(reading).method, "GET");
  EXPECT_EQ(request_for(posted("/gps?id=1", "body")).method, "POST");
  options_.method = "POST";
  options_.url = stub_.url("/in");
  EXPECT_EQ(request_for(reading).body, "lat=48.1");
  EXPECT_EQ(reading_query(reading.envelope), "");
}

TEST_F(HttpRequests, BodyThatRepeatsTheQuery_IsSent) {
  DueRecord form = posted("/in?level=3", "level=3");
  mark_payload_as_body(form.envelope);
  request_for(form);
  EXPECT_EQ(requests(), Texts{"/in?level=3 level=3"});
  EXPECT_EQ(reading_query(form.envelope), "");
}

TEST_F(HttpRequests, ReadingQuery_LeavesOutCredentials_AndKeepsAQueryThatIsThePayloadInTheBody) {
  options_.url = stub_.url("/hook?own=1{reading_query}");
  request_for(posted("/in?well=2&token=t", "x"));
  EXPECT_EQ(requests(), Texts{"/hook?own=1&well=2 x"});
  request_for(posted("/in?lat=48.1", "lat=48.1"));
  EXPECT_EQ(requests(), Texts{"/hook?own=1 lat=48.1"});
}

TEST_F(HttpRequests, Query_IsCarried_UnlessSomethingIsLost) {
  const auto carries = [&](const char* target) {
    return RequestBuilder(options_).carries_query(posted(target, "x").envelope);
  };
  EXPECT_TRUE(carries("/in?well=2"));
  options_.url = stub_.url("/in?well=1&pump=7");
  EXPECT_TRUE(carries("/in?well=1&token=t"));
  EXPECT_FALSE(carries("/in?well=2"));
  options_.body = HttpBody::envelope;
  EXPECT_TRUE(carries("/in?well=2"));
}

TEST_F(HttpRequests, KeptHeaders_AreUnchanged_AndOverrideOnlyTheContentType) {
  options_.keep_headers = {"content-type", "CE-*"};
  options_.content_type = "text/csv";
  options_.headers = {{"ce-source", "operator"}};
  const DueRecord event = posted("", "x",
                                 {{"Content-Type", "multipart/form-data; boundary=a b"},
                                  {"ce-id", "50% \xc3\xa4"},
                                  {"Ce-Source", "producer"},
                                  {"X-Other", "1"}});
  const StubRequest request = request_for(event);
  EXPECT_EQ(request.header("content-type"), "multipart/form-data; boundary=a b");
  EXPECT_EQ(request.header("ce-id"), "50% \xc3\xa4");
  EXPECT_EQ(request.header("ce-source"), "operator");
  EXPECT_EQ(request.header("holdfast-header-x-other"), "1");
  EXPECT_FALSE(request.headers.contains("x-other") || request.headers.contains("holdfast-header-ce-id"));
  EXPECT_EQ(request_for(posted("", "x")).header("content-type"), "text/csv");
  options_.body = HttpBody::envelope;
  EXPECT_EQ(request_for(event).header("content-type"), "application/json");
}

TEST_F(HttpRequests, Wildcard_NeverKeepsCredentials_OrHeadersOfTheConnectionOrOfHoldfast) {
  options_.keep_headers = {"*"};
  std::vector<Header> headers = {{"X-Split", "a\r\nX-Injected: forged"}, {"X-Good", "1"}};
  for (const char* name : {"Authorization", "Proxy-Authorization", "Cookie", "X-Api-Key", "ApiKey", "Host",
                           "Content-Length", "Transfer-Encoding", "Connection", "Holdfast-Site", "Idempotency-Key"})
    headers.push_back({name, "forged"});
  const StubRequest request = request_for(posted("", "x", headers));
  EXPECT_EQ(request.header("x-good"), "1");
  for (const auto& [name, value] : request.headers)
    EXPECT_TRUE(name.starts_with("holdfast-header-") || value.find("forged") == std::string::npos) << name;
}

TEST_F(HttpRequests, InfluxPointWithoutATime_GetsItsTimeOfReceipt_InTheRequestsPrecision) {
  options_.body = HttpBody::influx;
  const auto sent = [&](const std::string& target, std::string_view payload, std::vector<Header> headers = {}) {
    DueRecord record = posted(target, payload, std::move(headers));
    record.envelope.origin.timestamp_ns = 1'700'000'000'123'456'789;
    return request_for(record);
  };
  EXPECT_EQ(sent("/write?db=a", "m v=1").body, "m v=1 1700000000123456789\n");
  EXPECT_EQ(sent("/write?precision=u", "m v=1").body, "m v=1 1700000000123456\n");
  EXPECT_EQ(sent("/write?db=a&precision=ms", "m v=1").body, "m v=1 1700000000123\n");
  const char* const cases[][2] = {
      {R"(m\ n,t=a\ b v="x y" )", "m\\ n,t=a\\ b v=\"x y\" 1700000000\n"},
      {R"(m,t=" v="\" 5")", "m,t=\" v=\"\\\" 5\" 1700000000\n"},
      {"m v=1 5", "m v=1 5\n"},
      {"# a note", "# a note\n"},
      {"m v=1\r\n\nm v=\"a\nb c\"\nm v=3 5", "m v=1 1700000000\n\nm v=\"a\nb c\" 1700000000\nm v=3 5"}};
  for (const auto& [payload, body] : cases) EXPECT_EQ(sent("/write?precision=s", payload).body, body);
  const Bytes packed = compress(as_bytes(std::string_view("m v=1\nm w=2\n")), Compression::gzip);
  const StubRequest request = sent("/write?precision=s", as_text(packed), {{"Content-Encoding", "gzip"}});
  EXPECT_EQ(request.body, "m v=1 1700000000\nm w=2 1700000000\n");
  EXPECT_FALSE(request.headers.contains("content-encoding"));
}

TEST_F(HttpRequests, OwnContentEncoding_GoesWithARawBody_WhichIsNotCompressedAgain) {
  const DueRecord encoded = posted("", "snappy bytes", {{"content-encoding", "snappy"}});
  for (const HttpBody body : {HttpBody::raw, HttpBody::lines}) {
    for (const Compression compression : {Compression::none, Compression::gzip}) {
      options_.body = body;
      options_.compression = compression;
      const StubRequest request = request_for(encoded);
      EXPECT_EQ(request.header("content-encoding"), "snappy");
      EXPECT_EQ(request.body, "snappy bytes");
    }
  }
  options_.body = HttpBody::envelope;
  EXPECT_EQ(request_for(encoded).header("content-encoding"), "gzip");
}

TEST_F(HttpRequests, CompressedBody_NamesItsEncoding) {
  for (const auto& [compression, name] : {std::pair{Compression::gzip, "gzip"}, std::pair{Compression::zstd, "zstd"}}) {
    options_.compression = compression;
    const StubRequest request = request_for(posted("", "reading", {{"Content-Encoding", "identity"}}));
    EXPECT_EQ(request.header("content-encoding"), name);
    EXPECT_EQ(as_text(decompress(as_bytes(request.body), compression, 100).value_or(Bytes())), "reading");
  }
}

TEST_F(HttpRequests, Batch_JoinsOnlyTheSameUrlAndKeptHeaders_EvenIfTheyAlternate) {
  use_lines();
  options_.keep_headers = {"X-Tenant"};
  send({posted("/a", "1"), of_other_subject(posted("/b", "2")), of_other_subject(posted("/a?db=x", "3")),
        of_other_subject(posted("/a", "4", {{"X-Tenant", "t"}})),
        of_other_subject(posted("/a", "5", {{"X-Other", "o"}})), of_other_subject(posted("/b", "6")),
        of_other_subject(posted("/a", "7", {{"x-tenant", "t"}}))});
  EXPECT_EQ(requests(), (Texts{"/a 1\n5\n", "/b 2\n6\n", "/a?db=x 3\n", "/a 4\n7\n"}));
  for (const StubRequest& request : seen_) {
    EXPECT_EQ(request.headers.contains("idempotency-key"), request.body == "3\n");
    EXPECT_EQ(request.header("x-tenant"), request.body == "4\n7\n" ? "t" : "");
  }
}

TEST_F(HttpRequests, OneRequestAtATime_KeepsTheOrderOfTheRecords) {
  use_lines();
  options_.client.window = 1;
  send({posted("/a", "1"), posted("/a", "2"), posted("/a", "3\n4"), posted("/a", "5")});
  std::string bodies;
  for (const StubRequest& request : seen_) bodies.append(request.body).push_back('|');
  EXPECT_EQ(bodies, "1\n2\n|3\n4|5\n|");
}

TEST_F(HttpRequests, PayloadThatALineCannotHold_GoesAloneAndUnchanged) {
  use_lines();
  const std::string binary("\x08\0\xff", 3);
  send({posted("/a", "1"), posted("/a", "7\t8"), posted("/a", "2\n3"), posted("/a", "4\n"), posted("/a", "5\r"),
        posted("/a", ""), posted("/a", binary), posted("/a", "6", {{"Content-Encoding", "br"}})});
  EXPECT_EQ(requests(), (Texts{"/a 1\n7\t8\n", "/a 2\n3", "/a 4\n", "/a 5\r", "/a ", "/a " + binary, "/a 6"}));
}

TEST_F(HttpRequests, BadLine_IsTheOnlyOneRejected) {
  use_lines();
  std::vector<DueRecord> records(50, posted("/a", "good"));
  records[17] = posted("/a", "bad");
  Kinds wanted(records.size(), OutcomeKind::delivered);
  wanted[17] = OutcomeKind::rejected;
  EXPECT_EQ(send(records).kinds(), wanted);
  EXPECT_LT(seen_.size(), 15U);
}

TEST_F(HttpRequests, OneProducersMistake_DoesNotHoldTheTarget) {
  options_.keep_headers = {"Content-Type"};
  const Delivered delivered = send({made_record(1, "x", "wrong.a"), posted("/wrong?db=x", "x"), posted("/a/..", "x"),
                                    posted("", "x", {{"Content-Type", "text/wrong"}}), posted("", "x")});
  EXPECT_EQ(delivered.kinds(), (Kinds{OutcomeKind::hold_lane, OutcomeKind::retry, OutcomeKind::rejected,
                                      OutcomeKind::retry, OutcomeKind::delivered}));
  EXPECT_EQ(seen_.size(), 4U);
  options_.url = stub_.url("/wrong");
  EXPECT_EQ(send({posted("/a", "x", {{"Content-Type", "text/plain"}})}).kinds(), Kinds{OutcomeKind::hold_target});
}

TEST_F(HttpRequests, StoredMethod_IsUsedOnlyByARelay_AndSeparatesBatches) {
  const auto with_method = [](const char* method) { return posted("/a", "x", {{"Holdfast-Method", method}}); };
  EXPECT_EQ(request_for(with_method("PUT")).method, "POST");
  options_.relay = true;
  EXPECT_EQ(request_for(with_method("PUT")).method, "PUT");
  EXPECT_EQ(request_for(with_method("CONNECT")).method, "POST");
  use_lines();
  send({with_method("PUT"), of_other_subject(with_method("PATCH")), of_other_subject(with_method("PUT"))});
  EXPECT_EQ(requests(), (Texts{"/a x\n", "/a x\nx\n"}));
}

TEST_F(HttpRequests, Refusal_KeepsTheServersText_OnlyForRecordsThatWereSent) {
  options_.client.window = 1;
  for (const StubAnswer& answer : {StubAnswer{401, {}, "why"}, StubAnswer{401, {{"WWW-Authenticate", "why"}}, ""},
                                   StubAnswer{429, {}, "why"}, StubAnswer{503, {{"Retry-After", "1"}}, "why"}}) {
    stub_.answer_with([answer](const StubRequest&) { return answer; });
    const Delivered sent = send({posted("", "x"), posted("", "y")});
    EXPECT_EQ(sent.outcomes[0].value_or(Outcome()).words, "why") << answer.status;
    EXPECT_EQ(sent.outcomes[1].value_or(Outcome()).words, "") << answer.status;
  }
}

TEST_F(HttpRequests, RefusedSignature_HoldsOnlyItsRecord_UnlessTheTargetHasALogin) {
  stub_.answer_with([](const StubRequest&) { return StubAnswer{401, {}, ""}; });
  options_.keep_headers = {"*"};
  const DueRecord with_signature = posted("", "x", {{"webhook-signature", "v1,a"}});
  EXPECT_EQ(send({with_signature}).kinds(), Kinds{OutcomeKind::retry});
  EXPECT_EQ(send({posted("", "x", {{"Content-Type", "a/b"}})}).kinds(), Kinds{OutcomeKind::hold_target});
  options_.headers = {{"Authorization", "Bearer a"}};
  EXPECT_EQ(send({with_signature}).kinds(), Kinds{OutcomeKind::hold_target});
}

class RefusedItems : public HttpRequests {
 protected:
  // The code or reason of a request to `path` that gets 200 and `body`.
  std::string result_of(const std::string& path, const std::string& body) {
    stub_.answer_with([body](const StubRequest&) { return StubAnswer{200, {}, body}; });
    const Outcome outcome = send({posted(path, "x")}).outcomes[0].value_or(retry("unreported"));
    if (is_accepted(outcome)) return "delivered";
    return outcome.kind == OutcomeKind::rejected ? std::string(reason_text(outcome.reason)) : outcome.state;
  }
  static std::string bulk_errors(const std::vector<int>& statuses) {
    std::string items;
    for (const int status : statuses)
      items.append(items.empty() ? "" : ",").append(R"({"index":{"status":)" + std::to_string(status) + "}}");
    return R"({"errors" : true, "items":[)" + items + "]}";
  }
};

TEST_F(RefusedItems, BulkRequest_IsRepeatedOnlyIfNothingWasStored) {
  const std::vector<std::pair<std::string, const char*>> cases = {
      {R"({"errors":false,"items":[{"index":{"status":201}}]})", "delivered"},
      {R"({"errors" : false,"items":[{"delete":{"status":404}}]})", "delivered"},
      {"", "delivered"},
      {"{}", "delivered"},
      {bulk_errors({201, 409}), "delivered"},
      {bulk_errors({409, 429, 400}), "throttled"},
      {bulk_errors({503}), "server_error"},
      {bulk_errors({403}), "forbidden"},
      {bulk_errors({400, 409}), "rejected"},
      {R"({"errors":true,"items":[{"update":{"status":404,"error":{}}}]})", "rejected"},
      {R"({"errors":true,"items":[{"update":{"status":409,"error":{}}}]})", "rejected"},
      {bulk_errors({201, 429}), "partly_stored"},
      {bulk_errors({400, 200, 409}), "partly_stored"},
      {bulk_errors({}), "rejected"},
      {R"({"errors":true,"items":[{"ind)", "rejected"},
      {R"({"errors":true,"items":[{"index":{"status":201}},{"ind)", "partly_stored"},
      {R"({"items":[{"index":{"error":{"type":"mapper_parsing_exception"}}}]})", "rejected"},
      {R"({"items":[{"create":{"error":{"type":"version_conflict_engine_exception"}}}]})", "delivered"}};
  for (const auto& [body, result] : cases) EXPECT_EQ(result_of("/logs/_bulk?refresh=true", body), result) << body;
}

TEST_F(RefusedItems, BulkRefusal_NamesItsItems) {
  stub_.answer_with([](const StubRequest&) { return StubAnswer{200, {}, bulk_errors({400, 201, 429, 429, 409})}; });
  EXPECT_EQ(send({posted("/_bulk", "x")}).outcomes[0].value_or(Outcome()).words,
            R"(3 items were refused: number 1, 3-4 of 5; the first with {"status":400})");
}

TEST_F(RefusedItems, OtlpPartialSuccess_NeedsACount) {
  for (const char* path : {"/v1/traces", "/otlp/v1/metrics", "/v1/logs/"}) {
    for (const char* body :
         {"\n\x07\x08\x03\x12\x03old", "\x10\x01\n\x02\x08\x03", R"({"partialSuccess":{"rejectedDataPoints":"3"}})",
          R"({"partial_success":{"rejected_spans":3}})"})
      EXPECT_EQ(result_of(path, body), "partly_stored") << body;
    for (const char* body : {"", "OK\n", "\n\x05\x12\x03old", R"({"partialSuccess":{}})",
                             R"({"partialSuccess":{"rejectedSpans":"0","errorMessage":"slow down"}})"})
      EXPECT_EQ(result_of(path, body), "delivered") << body;
  }
}

// A partly stored record may be dropped for space, so one that is stored nowhere must not count as such.
TEST_F(RefusedItems, OtlpRefusalOfEveryItem_IsFinal_ButNotPartlyStored) {
  const auto field = [](int number, const std::string& bytes) {
    return std::string{static_cast<char>(number * 8 + 2), static_cast<char>(bytes.size())} + bytes;
  };
  const std::string point = field(1, "\x10\x01"), span = field(2, field(5, "name"));
  const std::string metrics = field(2, field(1, "m") + field(5, point + point)) + field(2, field(9, point));
  const std::vector<std::pair<std::string, std::string>> three_items{
      {"/v1/traces", field(1, field(2, span + span)) + field(1, field(2, span))},
      {"/v1/metrics", field(1, field(2, metrics))},
      {"/v1/logs", R"({"resourceLogs":[{"scopeLogs":[{"logRecords":[{},{}]},{"logRecords":[{}]}]}]})"},
      {"/v1/metrics", R"({"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"sum":{"dataPoints":[{},{},{}]}}]}]}]})"}};
  for (const char refused : {'\x02', '\x03'}) {
    stub_.answer_with([=](const StubRequest&) { return StubAnswer{200, {}, std::string("\n\x02\x08") + refused}; });
    for (const auto& [path, request] : three_items) {
      const Outcome outcome = *send({posted(path, request)}).outcomes.at(0);
      EXPECT_EQ(outcome.reason, refused == 3 ? Reason::rejected : Reason::partly_stored) << request;
      EXPECT_TRUE(is_final_at_once(outcome)) << request;
    }
  }
}

TEST_F(RefusedItems, OtherPathOrConfiguredPattern_TakesPrecedence) {
  EXPECT_EQ(result_of("/in?next=/_bulk", bulk_errors({429})), "delivered");
  options_.expect.body = "*";
  EXPECT_EQ(result_of("/_bulk", bulk_errors({429})), "delivered");
}

TEST_F(RefusedItems, PartlyStoredBatch_IsNotHalved) {
  use_lines();
  stub_.answer_with([](const StubRequest&) { return StubAnswer{200, {}, bulk_errors({201, 400})}; });
  EXPECT_EQ(send({posted("/_bulk", "a"), posted("/_bulk", "b")}).count(OutcomeKind::rejected), 2U);
  EXPECT_EQ(stub_.requests(), 1);
}

TEST(SharedPointTime, PointsShareATime_UnlessOneWouldOverwriteAField) {
  const std::vector<std::pair<const char*, std::int64_t>> lines = {
      {"m,x=1,y=2 a=1", 1},      {"m,x=1,y=2 b=2", 1}, {"m,x=2 a=1", 1},       {"m a=1 5", 4},   {"n a=\"b c\"", 1},
      {"m,y=2,x=1  c=1,b=3", 6}, {"m,x=1,y=2 a=4", 6}, {R"({"a": "b=1"})", 8}, {"two words", 9}, {"# a=1", 10}};
  SharedPointTime shared;
  std::int64_t own = 0;
  for (const auto& [line, time] : lines) EXPECT_EQ(shared.time_of(line, ++own), time) << line;
}

}  // namespace
}  // namespace holdfast
