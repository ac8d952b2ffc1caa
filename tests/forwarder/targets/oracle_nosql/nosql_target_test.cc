// The target against a simulated proxy: policies, sessions, tables and faults.
#include "forwarder/targets/oracle_nosql/nosql_target.h"

#include <gtest/gtest.h>

#include <fstream>

#include "forwarder/code.h"
#include "forwarder/net/connect_hook.h"
#include "forwarder/targets/oracle_nosql/nosql_session.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/documented_answers.h"
#include "tests/forwarder/targets/oracle_nosql/nosql_proxy.h"
#include "tests/support/net/certificates.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/nginx_server.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::literals;
using State = NosqlProxy::State;
using Tally = std::map<std::string, int>;

constexpr int kPutIfAbsent = NosqlProxy::kPutIfAbsent, kGetTable = NosqlProxy::kGetTable, kSecurity = -1;

class OracleNosql : public testing::Test {
 protected:
  OracleNosql() { options_.clock = &clock_; }

  // Made at the first use, with the options of that time.
  Target& target() {
    if (!target_) target_ = std::make_unique<NosqlTarget>(options_);
    return *target_;
  }
  // Counts the outcomes, in the words of the manual.
  Tally send(const std::vector<DueRecord>& records) {
    last_ = deliver(target(), records);
    Tally tally;
    for (const auto& outcome : last_.outcomes) ++tally[outcome ? outcome_words(*outcome) : "unreported"];
    EXPECT_EQ(last_.result.ok(), !tally.contains("unreported"));
    return tally;
  }
  Tally send_new(int count) {
    std::vector<DueRecord> records;
    for (; count > 0; --count) records.push_back(made_record(++sequence_, "21.5"));
    return send(records);
  }
  Outcome first_outcome() const { return last_.outcomes.at(0).value_or(Outcome()); }
  std::string contact_code() {
    const auto result = target().contact();
    return result.ok() ? "" : code_of(result.error());
  }
  std::string payload_of(const std::string& key) {
    return std::string(nson_at(nson_of(proxy_.state().rows[key]), {"record_json", "payload"}).bytes);
  }
  void write_password(const std::string& password) {
    std::ofstream(directory_ / "new") << password << '\n';
    ASSERT_EQ(std::rename((directory_ / "new").c_str(), (directory_ / "password").c_str()), 0);
  }
  void secure(const std::string& our_password = "right") {
    proxy_.change([](State& state) { state.password = "right"; });
    write_password(our_password);
    options_.user = "edge";
    options_.password_file = directory_ / "password";
  }

  const TemporaryDirectory directory_;
  SimulatedClock clock_;
  NosqlProxy proxy_;
  NosqlOptions options_ = proxy_.options();
  std::unique_ptr<Target> target_;
  Delivered last_;
  std::uint64_t sequence_ = 0;
};

TEST_F(OracleNosql, EachPolicy_CountsARepeatAsDuplicate_AndHandlesOtherContent) {
  for (const auto& [policy, outcome, kept] : {std::tuple{OnExisting::fail, "rejected `exists_otherwise`", "b25l"},
                                              {OnExisting::skip, "duplicate", "b25l"},
                                              {OnExisting::replace, "delivered", "dHdv"}}) {
    SCOPED_TRACE(outcome);
    options_.requests.on_existing = policy;
    target_.reset();
    DueRecord record = made_record(++sequence_, "one", "a.\xff");
    EXPECT_EQ(send({record}), (Tally{{"delivered", 1}}));
    record.envelope.headers = {{"Attempt", "2"}};
    EXPECT_EQ(send({record}), (Tally{{"duplicate", 1}}));
    EXPECT_EQ(send({made_record(sequence_, "one", "a.\xfe")}), (Tally{{outcome, 1}}));
    EXPECT_EQ(send({made_record(sequence_, "two", "a.\xfe")}), (Tally{{outcome, 1}}));
    EXPECT_EQ(payload_of(record.key), kept);
  }
}

TEST_F(OracleNosql, OnlyEqualContent_IsAHarmlessDuplicate_WithEveryPolicy) {
  for (const auto policy : {OnExisting::fail, OnExisting::skip, OnExisting::replace}) {
    options_.requests.on_existing = policy;
    target_.reset();
    send_new(1);
    send({made_record(sequence_, "21.5")});
    EXPECT_TRUE(first_outcome().harmless) << static_cast<int>(policy);
    send({made_record(sequence_, "other")});
    EXPECT_FALSE(first_outcome().harmless) << static_cast<int>(policy);
  }
}

TEST_F(OracleNosql, DeniedPut_InATableWithATtl_AsksForDeleteTable) {
  proxy_.answer(kPutIfAbsent, nosql_error(12));
  EXPECT_EQ(send_new(1), (Tally{{"hold the target `table_forbidden`", 1}}));
  EXPECT_EQ(first_outcome().detail.find("the table has a TTL"), std::string::npos);
  proxy_.change([](State& state) { state.more_schema = R"("ttl":"30 DAYS",)"; });
  EXPECT_EQ(send_new(1), (Tally{{"hold the target `table_forbidden`", 1}}));
  EXPECT_TRUE(has_match(first_outcome().detail, "the table has a TTL.*; grant the user DELETE_TABLE"))
      << first_outcome().detail;
}

TEST_F(OracleNosql, RowOfAnotherWriter_IsNotTakenForTheRecord) {
  NsonWriter row;
  row.begin_map();
  row.name("record_json").value({NsonType::null, 0, {}});
  row.end();
  proxy_.change([&](State& state) { state.rows["msg:1"] = row.take(); });
  EXPECT_EQ(send({made_record(1, "")}), (Tally{{"rejected `exists_otherwise`", 1}}));
}

TEST_F(OracleNosql, LongestKeysAndLargeRows_AreStored_AndUnfitRecordsAreRejectedLocally) {
  options_.requests.table.key_prefix = std::string(128, 'p');
  std::vector<DueRecord> records{made_record(1, std::string(std::size_t{2} << 20, 'x')), made_record(2, "b")};
  records[0].key = std::string(200, 'k');
  records[1].key = std::string(100'000, 'k');
  EXPECT_EQ(send(records), (Tally{{"delivered", 2}}));
  EXPECT_EQ(send(records), (Tally{{"duplicate", 2}}));
  EXPECT_EQ(payload_of(options_.requests.table.key_prefix + wire_key(records[1].key)), "Yg==");

  records[0].envelope.payload.resize(kMaxNosqlRequest / 4 * 3 + 1);
  records[1].key = "msg:\xff";
  records.push_back(made_record(3, "c"));
  EXPECT_EQ(send(records), (Tally{{"rejected `oversize`", 1}, {"rejected `unencodable`", 1}, {"delivered", 1}}));
  EXPECT_EQ(proxy_.state().operations[kPutIfAbsent], 5);
}

TEST_F(OracleNosql, EveryErrorCodeAndStatus_HasItsDocumentedOutcome) {
  const auto outcome_of = [&](const StubAnswer& answer) {
    proxy_.answer(kPutIfAbsent, answer);
    send_new(1);
    EXPECT_EQ(first_outcome().detail.find("text of the server"), std::string::npos);
    return first_outcome();
  };
  std::map<int, std::string> errors;
  std::size_t statuses = 0;
  std::vector<DocumentedAnswer> rows = documented_answers("oracle_nosql");
  for (const DocumentedAnswer& row : documented_answers(kSharedHttpStatuses))
    rows.push_back({"HTTP " + row.answer, row.outcome});
  for (const DocumentedAnswer& row : rows) {
    const std::string numbers(R"((\d+)(?: to (\d+))?)");
    for (const PatternMatch& match : all_matches(row.answer, numbers)) {
      const int first = std::stoi(match[1]), last = !match[2].empty() ? std::stoi(match[2]) : first;
      for (int code = first; code <= last && row.answer.starts_with("error "); ++code)
        errors.emplace(code, row.outcome);
      if (!row.answer.starts_with("HTTP ")) continue;
      for (const int status : {first, last})
        EXPECT_TRUE(row.outcome.starts_with(outcome_words(outcome_of(http_answer(status))))) << status;
      ++statuses;
    }
  }
  EXPECT_GE(statuses, 12U);
  for (int code = -1; code <= 130; ++code) {
    if (code == 0) continue;
    const Outcome outcome = outcome_of(nosql_error(code));
    const std::string documented = errors.contains(code) ? errors[code] : "hold the lane `unknown_error`";
    EXPECT_TRUE(documented.starts_with(outcome_words(outcome))) << code << " is " << outcome_words(outcome);
    if (outcome.kind == OutcomeKind::rejected) {
      EXPECT_EQ(outcome.words, "text of the server");
    } else {
      EXPECT_TRUE(outcome.detail.starts_with(fmt::format("NoSQL error {}, ", code))) << outcome.detail;
    }
  }
}

TEST(NosqlStatus, EveryFailure_HasItsDocumentedOutcome) {
  expect_statuses_as_documented("oracle_nosql", [](int status) {
    HttpResponse response;
    response.status = status;
    return outcome_of_nosql_status(response);
  });
}

TEST_F(OracleNosql, ResponseWithoutAConfirmation_SettlesNothing) {
  for (const auto& [answer, outcome] :
       {std::pair{http_answer(200, "<html>Sign in</html>"), "hold the target `not_a_nosql_proxy`"},
        {http_answer(200, "\x18old"), "hold the target `protocol_unsupported`"},
        {nosql_error(0), "hold the lane `unknown_error`"},
        {http_answer(200, nosql_error(0).body, Manner::cut_in_body), "retry `no_answer`"},
        {http_answer(200, "", Manner::close_unanswered), "retry `no_answer`"}}) {
    proxy_.answer(kPutIfAbsent, answer);
    EXPECT_EQ(send_new(1), (Tally{{outcome, 1}}));
  }
  proxy_.answer(kGetTable, http_answer(200, "<html>Sign in</html>"));
  EXPECT_EQ(contact_code(), "not_a_nosql_proxy");
  proxy_.answer(kGetTable, http_answer(413));
  EXPECT_EQ(send_new(2), (Tally{{"hold the target `unknown_error`", 2}}));
}

TEST_F(OracleNosql, FailingStore_IsNotSentTheWholeWindow) {
  options_.client.window = 4;
  for (const auto& [code, held] : {std::pair{101, "retry `server_error`"},
                                   {51, "hold the target `throttled`"},
                                   {12, "hold the target `table_forbidden`"}}) {
    proxy_.answer(kPutIfAbsent, nosql_error(code));
    const int before = proxy_.state().operations[kPutIfAbsent];
    EXPECT_GE(send_new(100)[held], 92);
    EXPECT_LE(proxy_.state().operations[kPutIfAbsent] - before, 8);
  }
  StubAnswer busy = http_answer(503);
  busy.headers = {{"Retry-After", "90"}};
  proxy_.answer(kPutIfAbsent, busy);
  EXPECT_EQ(send_new(10), (Tally{{"hold the target `throttled`", 10}}));
  EXPECT_EQ(last_.outcomes.back().value_or(Outcome()).retry_after, 90s);
}

TEST_F(OracleNosql, Puts_RunConcurrently_AndOneThatHangsDoesNotHoldTheOthers) {
  options_.client.deadline = 2s;
  proxy_.change([](State& state) {
    state.intercept = [](State&, int, const StubRequest& request) -> std::optional<StubAnswer> {
      if (request.body.find("hangs") == std::string::npos) return std::nullopt;
      return http_answer(200, "", Manner::hang);
    };
  });
  EXPECT_EQ(send({made_record(1, "a", "hangs"), made_record(2, "b"), made_record(3, "c")}),
            (Tally{{"retry `no_answer`", 1}, {"delivered", 2}}));
}

TEST_F(OracleNosql, WrongTable_HoldsEveryRecord_UntilItIsCorrected) {
  target().retention().allow_discard(true);
  proxy_.change([](State& state) { state.table = "other"; });
  EXPECT_EQ(contact_code(), "table_missing");
  EXPECT_EQ(send_new(3), (Tally{{"hold the target `table_missing`", 3}}));
  proxy_.change([](State& state) {
    state.table = "records";
    state.columns.erase("record_json");
  });
  EXPECT_EQ(contact_code(), "table_mismatch");
  EXPECT_EQ(send_new(3), (Tally{{"hold the target `table_mismatch`", 3}}));
  EXPECT_EQ(first_outcome().detail, "the table has no column record_json; see `holdfast target schema`");
  EXPECT_EQ(proxy_.state().operations[kPutIfAbsent], 0);
  proxy_.change([](State& state) { state.columns["record_json"] = "JSON"; });
  EXPECT_EQ(send_new(3), (Tally{{"delivered", 3}}));

  // Between two checks, the exact match keeps the proxy from storing a row without its value.
  proxy_.change([](State& state) { state.columns.erase("record_json"); });
  EXPECT_EQ(send_new(1), (Tally{{"hold the lane `row_invalid`", 1}}));
  EXPECT_EQ(send_new(1), (Tally{{"hold the target `table_mismatch`", 1}}));
  EXPECT_EQ(proxy_.state().rows.size(), 3U);
}

TEST_F(OracleNosql, Table_IsCheckedOnceAMinute_AndItsTtlIsReported) {
  send_new(1);
  proxy_.change([](State& state) { state.more_schema = R"("ttl":"30 DAYS",)"; });
  send_new(1);
  EXPECT_TRUE(target().retention().findings().empty());
  clock_.advance(1min);
  EXPECT_EQ(send_new(1), (Tally{{"delivered", 1}}));
  EXPECT_EQ(target().retention().findings().at(0).text, "the table's TTL deletes rows after 30 days");
  proxy_.answer(kGetTable, nosql_error(12));
  clock_.advance(1min);
  EXPECT_EQ(send_new(1), (Tally{{"delivered", 1}}));
  EXPECT_EQ(target().retention().findings().at(0).risk, Risk::unverified);
}

TEST_F(OracleNosql, Token_IsRenewedByItsAge_WhateverTheWallClockSays) {
  secure();
  for (const auto wall : {0h, 24h * 365 * 200, 1h}) {
    clock_.set_wall(wall, false);
    EXPECT_EQ(send_new(5), (Tally{{"delivered", 5}}));
    target().disconnect();
  }
  EXPECT_EQ(proxy_.state().operations[kSecurity], 1);
  clock_.advance(NosqlSession::kRenewAfter);
  proxy_.answer(kSecurity, http_answer(200, "", Manner::close_unanswered));
  EXPECT_EQ(send_new(5), (Tally{{"unreported", 5}}));
  proxy_.recover();
  EXPECT_EQ(send_new(5), (Tally{{"delivered", 5}}));
  EXPECT_EQ(proxy_.state().requests.back().header("authorization"), *proxy_.state().tokens.rbegin());
  EXPECT_EQ(proxy_.state().renewals, 1);
  EXPECT_EQ(proxy_.state().logins, 1);

  proxy_.change([](State& state) { state.extends_sessions = false; });
  clock_.advance(NosqlSession::kRenewAfter);
  EXPECT_EQ(send_new(5), (Tally{{"delivered", 5}}));
  EXPECT_EQ(proxy_.state().logins, 2);
}

TEST_F(OracleNosql, SessionThatExpiresInABatch_IsReplacedByOneLogin) {
  secure();
  proxy_.change([](State& state) {
    state.intercept = [](State& now, int, const StubRequest&) {
      if (now.rows.size() == 100 * static_cast<std::size_t>(now.logins)) now.tokens.clear();
      return std::nullopt;
    };
  });
  EXPECT_EQ(send_new(250), (Tally{{"delivered", 250}}));
  EXPECT_EQ(proxy_.state().logins, 3);

  proxy_.answer(kPutIfAbsent, nosql_error(105));
  EXPECT_EQ(send_new(50), (Tally{{"hold the target `session_refused`", 50}}));
  EXPECT_EQ(proxy_.state().logins, 4);
  proxy_.recover();

  const DueRecord record = made_record(1, "21.5");
  const Delivery delivery{&record, record.key};
  const auto readback = make_nosql_readback(options_);
  EXPECT_EQ(readback->look({&delivery, 1})->at(0).copies, 1U);
  proxy_.change([](State& state) { state.tokens.clear(); });
  EXPECT_TRUE(readback->remove({&delivery, 1}).ok());
  EXPECT_EQ(readback->look({&delivery, 1})->at(0).copies, 0U);
}

TEST_F(OracleNosql, WrongPassword_IsProbedSlowly_AndANewOneAtOnce) {
  secure("mistyped");
  std::vector<int> attempted_at;
  for (int minute = 0; minute <= 90; ++minute, clock_.advance(1min)) {
    const int before = proxy_.state().failed_logins;
    EXPECT_EQ(contact_code(), "credentials_refused");
    EXPECT_EQ(send_new(2), (Tally{{"hold the target `credentials_refused`", 2}}));
    attempted_at.insert(attempted_at.end(), proxy_.state().failed_logins - before, minute);
  }
  EXPECT_EQ(attempted_at, (std::vector{0, 2, 6, 14, 30, 60, 90}));
  EXPECT_EQ(proxy_.state().requests.size(), attempted_at.size());
  EXPECT_EQ(first_outcome().detail.find("mistyped"), std::string::npos);
  write_password("right");
  EXPECT_EQ(send_new(2), (Tally{{"delivered", 2}}));
}

TEST_F(OracleNosql, OtherLoginFailures_NameTheirCause_AndDoNotDelayTheNextLogin) {
  proxy_.change([](State& state) { state.password = "right"; });
  EXPECT_EQ(send_new(1), (Tally{{"hold the target `credentials_refused`", 1}}));
  EXPECT_EQ(first_outcome().detail, "NoSQL error 4, the proxy requires a login; set user and password_file");
  target_.reset();
  secure("");
  EXPECT_EQ(contact_code(), "file_unusable");
  secure();
  proxy_.answer(kSecurity, http_answer(400, "Problem: oracle.kv.AuthenticationRequiredException"));
  EXPECT_EQ(contact_code(), "login_unavailable");
  proxy_.answer(kSecurity, http_answer(200, "<html>Sign in</html>"));
  EXPECT_EQ(contact_code(), "not_a_nosql_proxy");
  proxy_.answer(kSecurity, http_answer(502));
  EXPECT_EQ(send_new(1), (Tally{{"hold the target `server_error`", 1}}));
  proxy_.recover();
  EXPECT_EQ(contact_code(), "");
}

TEST_F(OracleNosql, Tls_IsVerifiedBeforeThePasswordIsSent) {
  if (const std::string why = why_no_nginx(); !why.empty()) GTEST_SKIP() << why;
  CertificateAuthority authority;
  const auto pair = authority.issue("proxy", "IP:127.0.0.1");
  const NginxServer front(
      {.certificate = pair.certificate, .key = pair.key, .answer = "proxy_pass " + proxy_.url() + ';'});
  secure();
  options_.endpoint = fmt::format("https://127.0.0.1:{}", front.port());
  options_.client.https_only = true;
  EXPECT_EQ(send_new(2), (Tally{{"hold the target `certificate_refused`", 2}}));
  EXPECT_TRUE(proxy_.state().requests.empty());
  target_.reset();
  options_.client.tls_ca = authority.ca();
  EXPECT_EQ(send_new(20), (Tally{{"delivered", 20}}));
}

TEST_F(OracleNosql, Uplink_SeesEveryConnection_AndDisconnectClosesThem) {
  struct Gate : ConnectObserver {
    bool admit_connection(int, const PeerAddress&) override {
      admitted += open ? 1 : 0;
      return open;
    }
    bool is_metered() const override { return false; }
    bool open = false;
    int admitted = 0;
  };
  secure();
  const auto gate = std::make_shared<Gate>();
  const ConnectScope scope(gate);
  EXPECT_EQ(send_new(2), (Tally{{"unreported", 2}}));
  EXPECT_EQ(proxy_.stub().connections(), 0);
  gate->open = true;
  EXPECT_EQ(send_new(50), (Tally{{"delivered", 50}}));
  EXPECT_GE(gate->admitted, proxy_.stub().connections());
  gate->open = false;
  EXPECT_EQ(send_new(1), (Tally{{"delivered", 1}}));
  target().disconnect();
  EXPECT_EQ(send_new(1), (Tally{{"unreported", 1}}));
}

}  // namespace
}  // namespace holdfast
