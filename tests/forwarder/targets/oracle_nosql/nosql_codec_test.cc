// The codec against Oracle's SDK. vectors.txt holds what the SDK writes and reads. The NosqlSdk tests run the SDK
// itself through tests/interop/oracle_nosql.js.
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <random>
#include <sstream>

#include "forwarder/encoding/file_content.h"
#include "forwarder/targets/oracle_nosql/nosql_session.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/oracle_nosql/nosql_proxy.h"
#include "tests/support/net/certificates.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/seed.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::literals;

std::string hex(std::string_view bytes) {
  return to_hex(as_bytes(bytes));
}

std::string unhex(std::string_view text) {
  std::string bytes;
  for (; text.size() >= 2; text.remove_prefix(2))
    bytes.push_back(static_cast<char>(std::stoi(std::string(text.substr(0, 2)), nullptr, 16)));
  return bytes;
}

// The notation of oracle_nosql.js.
std::string notation(const NsonValue& value) {
  constexpr const char* kNames[] = {"array",  "binary",    "boolean", "float",     "int",  "long", "map",
                                    "string", "timestamp", "number",  "json_null", "null", "empty"};
  std::string text = kNames[static_cast<std::size_t>(value.type)] + "("s;
  if (value.type == NsonType::map || value.type == NsonType::array) {
    const bool valid = visit_nson(value, [&](std::string_view name, const NsonValue& item) {
      text += (value.type == NsonType::map ? hex(name) + ':' : "") + notation(item) + ',';
    });
    return text + (valid ? ")" : "malformed)");
  }
  const bool integer =
      value.type == NsonType::boolean || value.type == NsonType::int32 || value.type == NsonType::int64;
  return text + (integer ? std::to_string(value.integer) : hex(value.bytes)) + ')';
}

// Item by item, so that the writer computes every size.
void rewrite(NsonWriter& out, const NsonValue& value) {
  if (value.type != NsonType::map && value.type != NsonType::array) return out.value(value);
  value.type == NsonType::map ? out.begin_map() : out.begin_array();
  visit_nson(value, [&](std::string_view name, const NsonValue& item) {
    rewrite(value.type == NsonType::map ? out.name(name) : out, item);
  });
  out.end();
}

std::string summary(std::string_view body) {
  const auto response = read_nosql_response(body);
  if (!response) return "malformed";
  if (response->error != 0) return fmt::format("error={}", response->error);
  const std::optional<NsonValue>& row = response->row;
  return fmt::format("stored={:d};row={};schema={}", response->stored, row ? notation(*row) : "",
                     hex(response->schema));
}

// oracle_nosql.js spells out the rows of these two records.
DueRecord plain_record() {
  DueRecord record = made_record(7, "21.5");
  record.envelope.headers = {{"Trace-Id", "t \xc3\xa4"}};
  record.envelope.origin.timestamp_ns = 1'700'000'000'123'456'789;
  return record;
}

DueRecord odd_record() {
  DueRecord record = made_record(8, "", "a.\xff");
  record.envelope.headers = {{"\xfe", "\0\xf0\x9f\x9a\x9a"s}, {"Raw", "\xff"}};
  record.envelope.origin = {"S", ~std::uint64_t{0}, -1};
  record.envelope.payload_omitted = true;
  record.envelope.original_size = 300;
  return record;
}

std::map<std::string, std::string> named_requests() {
  const DueRecord plain = plain_record(), odd = odd_record();
  const Delivery first{&plain, plain.key}, second{&odd, odd.key};
  const NosqlRequests fail{{"", "records"}}, skip{fail.table, OnExisting::skip};
  const NosqlRequests replace{{"fleet", "events", "id", "doc", "edge:"}, OnExisting::replace, true, 500};
  return {{"fail", fail.put(first)}, {"skip", skip.put(first)},      {"replace", replace.put(second)},
          {"get", fail.get(first)},  {"delete", fail.remove(first)}, {"table", replace.describe_table()}};
}

// Each line is a kind, the bytes in hexadecimal, and their meaning. Returns the number of lines of each kind.
std::map<std::string, int> check_vectors(const std::string& text) {
  std::map<std::string, int> counts;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('#')) continue;
    SCOPED_TRACE(line.substr(0, 300));
    std::string kind, encoded, meaning;
    std::istringstream(line) >> kind >> encoded >> meaning;
    const std::string bytes = unhex(encoded);
    ++counts[kind];
    if (kind == "request") {
      EXPECT_EQ(hex(named_requests().at(meaning)), encoded);
    } else if (kind == "response") {
      EXPECT_EQ(summary(bytes), meaning);
    } else {
      EXPECT_EQ(notation(nson_of(bytes)), meaning);
      NsonWriter out;
      rewrite(out, nson_of(bytes));
      EXPECT_EQ(hex(out.take()), encoded);
      for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(read_nson({bytes.data(), size})) << size;
      EXPECT_FALSE(read_nson(bytes + '\x0b'));
    }
  }
  return counts;
}

std::string stored_vectors() {
  return file_text(source_dir() + "/tests/forwarder/targets/oracle_nosql/vectors.txt");
}

TEST(NosqlCodec, VectorsOfTheSdk_AreReadAndWrittenAlike) {
  auto counts = check_vectors(stored_vectors());
  EXPECT_EQ(counts["request"], 6);
  EXPECT_GE(counts["response"], 50);
  EXPECT_GE(counts["value"], 80);
}

TEST(NosqlCodec, MalformedValues_AreRefused) {
  for (const char* encoded : {"0d",                    // unknown type
                              "04fb7fffff87",          // 2^31 as a 32-bit integer
                              "05ff7fffffffffffff87",  // 2^63
                              "05ffffffffffffffffff",  // positive, with the sign bit
                              "05008000000000000076",  // -2^63 - 1
                              "05000000000000000000",  // negative, without the sign bit
                              "077d",                  // a string of length -2
                              "07fb7fffff8641",        // a string of 2 GiB
                              "06ffffffff00000000",    // a map of 4 GiB
                              "0600000003000000"}) {   // a map too small for its count
    EXPECT_FALSE(read_nson(unhex(encoded))) << encoded;
  }
  for (const char* encoded : {"0000000005ffffffff0b",       // more items announced than present
                              "0000000006000000010b0b",     // fewer
                              "0600000006000000017e0b"}) {  // a null as a name
    EXPECT_TRUE(notation(nson_of(unhex(encoded))).ends_with("malformed)")) << encoded;
    EXPECT_EQ(summary(unhex(encoded)), "malformed");
  }
  for (const std::string_view body : {""sv, "<html>"sv, "{}"sv, "\x0b"sv}) EXPECT_EQ(summary(body), "malformed");
}

TEST(NosqlCodec, DeeplyNestedRow_IsReadWithoutRecursion) {
  constexpr int kDepth = 200'000;
  NsonWriter out;
  out.begin_map();
  out.name("ri").begin_map();
  out.name("el").begin_map();
  out.name("record_json");
  for (int level = 0; level < kDepth; ++level) out.begin_array();
  for (int level = 0; level < kDepth + 3; ++level) out.end();
  const std::string body = out.take();
  const NsonValue row = read_nosql_response(body).value_or(NosqlResponse()).row.value_or(NsonValue());
  EXPECT_EQ(row.type, NsonType::map);
  EXPECT_FALSE(nosql_row_holds(row, {}, plain_record().envelope));
}

TEST(NosqlCodec, Token_MustFitIntoAHeader) {
  EXPECT_EQ(read_nosql_token(R"({"token":"0A1B", "expireAt":0})"), "0A1B");
  for (const std::string& body : {""s, "[]"s, R"({"token":""})"s, R"({"token":7})"s, R"({"token":"a\r\nb"})"s,
                                  std::string(100'000, '['), R"({"token":")" + std::string(5000, 'a') + "\"}"}) {
    EXPECT_FALSE(read_nosql_token(body)) << body.substr(0, 40);
  }
}

TEST(NosqlCodec, Schema_IsAcceptedOnlyWithOneRowPerKey) {
  const auto check = [](const std::string& key, const std::string& fields, const std::string& more = "") {
    const auto schema =
        read_nosql_schema(fmt::format(R"({{{}"fields":[{}],"primaryKey":[{}]}})", more, fields, key), {});
    return schema ? schema->mismatch + schema->lifetime : "unreadable";
  };
  const std::string name = R"("record_key")", key = R"({"name":"record_key","type":"STRING"})";
  const std::string value = R"(,{"name":"record_json","type":"JSON"})";
  EXPECT_EQ(check(name, key + value + R"(,{"name":"stored_at","type":"LONG"})"), "");
  EXPECT_EQ(check(R"("RECORD_KEY")", R"({"name":"RECORD_KEY","type":"STRING"},{"name":"Record_Json","type":"JSON"})"),
            "");
  EXPECT_EQ(check(name, key, R"("jsonCollection":true,)"), "");
  EXPECT_EQ(check(name, key + value, R"("ttl":"0 DAYS",)"), "");
  EXPECT_EQ(check(name, key + value, R"("ttl":"1 HOURS",)"), "1 hour");
  EXPECT_EQ(check(name, key), "the table has no column record_json");
  EXPECT_EQ(check(name, key + R"(,{"name":"record_json","type":"RECORD"})"),
            "the column record_json must have the type JSON");
  for (const std::string& wrong : {R"("id")"s, name + R"(,"id")", ""s})
    EXPECT_EQ(check(wrong, key + value), "the table's primary key must be the column record_key alone");
  for (const char* wrong :
       {R"({"name":"record_key","type":"LONG"})", R"({"name":"record_key","type":"STRING","as uuid":true})"})
    EXPECT_EQ(check(name, wrong + value), "the column record_key must have the type STRING, without AS UUID");
  EXPECT_EQ(check("}", key), "unreadable");
}

class NosqlSdk : public testing::Test {
 protected:
  void SetUp() override {
    if (std::getenv("HOLDFAST_NOSQL_SDK") == nullptr)
      GTEST_SKIP() << "needs Oracle's SDK; run tests/interop/run.sh oracle-nosql";
  }
  static std::string run(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"/usr/bin/env", "node", source_dir() + "/tests/interop/oracle_nosql.js"});
    const ProgramAnswer answer = run_program(arguments, std::chrono::minutes(3));
    EXPECT_EQ(answer.code, 0) << answer.err.substr(0, 4000);
    return answer.out;
  }
};

TEST_F(NosqlSdk, StoredVectors_AreWhatItProduces) {
  EXPECT_EQ(run({"vectors"}), stored_vectors());
}

TEST_F(NosqlSdk, RandomValues_AreReadAndWrittenAlike) {
  auto counts = check_vectors(run({"random", std::to_string(test_seed())}));
  EXPECT_EQ(counts["value"], 5000);
  EXPECT_EQ(counts["response"], 5000);
}

// The SDK decodes each request that the target sent, and its client repeats the operation. Both must send the same
// bytes and headers. Every row must also equal the file target's JSON.
TEST_F(NosqlSdk, RequestsOfTheTarget_AreThoseOfItsClient) {
  const TemporaryDirectory directory;
  NosqlProxy proxy;
  proxy.change([](NosqlProxy::State& state) { state.password = "p\xc3\xa4ss: word"; });
  std::ofstream(directory / "password") << proxy.state().password;
  SimulatedClock clock;
  NosqlOptions options = proxy.options();
  options.user = "edge";
  options.password_file = directory / "password";
  options.clock = &clock;

  std::vector<DueRecord> records{plain_record(), odd_record()};
  for (const std::size_t size : {0, 90, 91, 282, 283, 49'242, 49'243, 1'000'000})  // around the packed lengths
    records.push_back(made_record(100 + size, std::string(size, '\xee')));
  records.back().key += std::string(300, 'k');
  records.back().envelope.origin.stream.clear();
  std::vector<Delivery> window;
  std::ofstream files(directory / "files");
  for (const DueRecord& record : records) {
    window.push_back({&record, wire_key(record.key)});
    files << as_text(FileContent(record, window.back().wire_key, FileFormat::json).bytes());
  }
  files.close();
  for (const auto policy : {OnExisting::fail, OnExisting::skip, OnExisting::replace}) {
    options.requests.on_existing = policy;
    options.requests.sync_replicas = policy == OnExisting::skip;
    NosqlTarget target(options);
    ASSERT_TRUE(target.contact().ok());
    clock.advance(NosqlSession::kRenewAfter);
    ASSERT_EQ(deliver(target, records).count(OutcomeKind::delivered), records.size());
    const auto readback = make_nosql_readback(options);
    ASSERT_TRUE(readback->look(window).ok());
    ASSERT_TRUE(readback->remove(window).ok());
  }

  std::ofstream sent(directory / "requests");
  const auto requests = proxy.state().requests;
  for (const StubRequest& request : requests) {
    sent << request.method << '\t' << request.path << '\t' << hex(request.body);
    for (const auto& [name, value] : request.headers) sent << '\t' << name << '=' << value;
    sent << '\n';
  }
  sent.close();
  CertificateAuthority authority;  // the SDK logs in only over TLS
  const auto pair = authority.issue("proxy", "IP:127.0.0.1");
  EXPECT_EQ(run({"compare", directory.path(), authority.ca(), pair.certificate, pair.key}),
            "login 6\nrenew 3\ngetTable 6\nput 30\nget 30\ndelete 30\n");
}

}  // namespace
}  // namespace holdfast
