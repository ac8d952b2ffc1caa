// What the HTTP target sends again after a bulk response, and what it makes of responses above response_bytes.
#include "forwarder/targets/http/bulk_retries.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "crypto/text.h"
#include "forwarder/targets/http/http_target.h"
#include "spool/base/ascii.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string bulk_request_of(const std::vector<int>& numbers) {
  return join_each(numbers, "", [](int number) { return fmt::format("{{\"create\":{{}}}}\n{{\"n\":{}}}\n", number); });
}

std::string bulk_response_of(const std::vector<int>& statuses, const char* action = "create", const char* id = "") {
  const auto item = [&](int status) {
    return fmt::format(R"({{"{}":{{"_id":"{}","status":{}}}}})", action, id, status);
  };
  return fmt::format(R"({{"errors":{},"items":[{}]}})", std::ranges::max(statuses) > 201,
                     join_each(statuses, ",", item));
}

// Each item is an index and a status.
std::string response_of_indices(const std::vector<std::pair<const char*, int>>& items) {
  const auto text = [](const auto& item) {
    return fmt::format(R"({{"index":{{"_index":"{}","status":{}}}}})", item.first, item.second);
  };
  const bool has_errors = std::ranges::any_of(items, [](const auto& item) { return item.second > 201; });
  return fmt::format(R"({{"errors":{},"items":[{}]}})", has_errors, join_each(items, ",", text));
}

class BulkAttempts : public testing::Test {
 protected:
  BulkAttempts() {
    options_.url = stub_.url("/_bulk");
    options_.client.https_only = false;
    record_.surely_unsent = true;
  }

  // One attempt. Returns its code, its reason, "delivered" or "duplicate".
  std::string attempt(const StubAnswer& answer) {
    stub_.answer_with([this, answer](const StubRequest& request) {
      received_ = request;
      return answer;
    });
    if (!target_) target_.emplace(options_);
    outcome_ = deliver(*target_, {record_}).outcomes[0].value_or(retry("unreported"));
    record_.surely_unsent = false;
    if (is_accepted(outcome_)) return outcome_.kind == OutcomeKind::duplicate ? "duplicate" : "delivered";
    return outcome_.kind == OutcomeKind::rejected ? std::string(reason_text(outcome_.reason)) : outcome_.state;
  }
  std::string with_body(const std::string& body) { return attempt({200, {}, body}); }
  std::string with_items(const std::vector<int>& statuses) { return with_body(bulk_response_of(statuses)); }
  void expect_quarantine_and_pause(const std::string& response) {
    EXPECT_EQ(with_body(response), "partly_stored");
    const int requests = stub_.requests();
    EXPECT_EQ(with_items({201}), "throttled");
    EXPECT_EQ(outcome_.kind, OutcomeKind::hold_target);
    EXPECT_EQ(stub_.requests(), requests);
    target_->note_kick();
    EXPECT_EQ(with_items({201}), "delivered");
  }

  HttpTargetOptions options_;
  DueRecord record_ = made_record(1, bulk_request_of({1, 2, 3}));
  StubRequest received_;
  Outcome outcome_;
  HttpStub stub_;
  std::optional<HttpTarget> target_;
};

TEST_F(BulkAttempts, OnlyRefusedItems_AreSentAgain_AlsoAfterOtherFailures) {
  EXPECT_EQ(with_items({429, 201, 503}), "throttled");
  EXPECT_FALSE(outcome_.not_stored);
  EXPECT_EQ(attempt({502, {}, ""}), "server_error");
  EXPECT_EQ(received_.body, bulk_request_of({1, 3}));
  EXPECT_EQ(with_items({201, 503}), "server_error");
  EXPECT_EQ(with_items({429}), "throttled");
  EXPECT_EQ(with_items({201}), "delivered");
  EXPECT_EQ(received_.body, bulk_request_of({3}));
  EXPECT_EQ(with_items({201, 201, 201}), "delivered");
  EXPECT_EQ(received_.body, bulk_request_of({1, 2, 3})) << "a finished request is forgotten";
}

TEST_F(BulkAttempts, RecordOfAnotherSite_IsSentWhole) {
  EXPECT_EQ(with_items({429, 201, 201}), "throttled");
  record_ = relayed_from("boat-2", record_);
  EXPECT_EQ(with_items({201, 201, 201}), "delivered");
  EXPECT_EQ(received_.body, bulk_request_of({1, 2, 3}));
}

TEST_F(BulkAttempts, CompressedRequest_IsTakenApartToo) {
  record_.envelope.payload = compress(record_.envelope.payload, Compression::gzip);
  record_.envelope.headers.push_back({"content-encoding", "gzip"});
  EXPECT_EQ(with_items({201, 429, 201}), "throttled");
  EXPECT_EQ(received_.header("content-encoding"), "gzip");
  EXPECT_EQ(with_items({201}), "delivered");
  EXPECT_EQ(received_.body, bulk_request_of({2}));
  EXPECT_EQ(received_.header("content-encoding"), "");
}

TEST_F(BulkAttempts, BadDocument_IsReportedUnderItsNumber_OnceTheOthersAreStored) {
  EXPECT_EQ(with_items({201, 429, 429}), "throttled");
  EXPECT_EQ(with_items({429, 400}), "throttled");
  EXPECT_EQ(with_items({201}), "partly_stored");
  EXPECT_EQ(received_.body, bulk_request_of({2}));
  EXPECT_EQ(outcome_.words, R"(1 item was refused: number 3 of 3; the first with {"_id":"","status":400})");
}

TEST_F(BulkAttempts, BadDocument_PausesNothing) {
  for (const int status : {400, 403, 500}) EXPECT_EQ(with_items({201, status, 201}), "partly_stored");
  EXPECT_EQ(with_items({201, 201, 201}), "delivered");
}

TEST_F(BulkAttempts, RejectedRest_IsPartlyStored) {
  EXPECT_EQ(with_items({201, 429, 429}), "throttled");
  EXPECT_EQ(attempt({400, {}, ""}), "partly_stored");
}

TEST_F(BulkAttempts, ResponseWithOtherItems_ConfirmsNoRest) {
  EXPECT_EQ(with_items({201, 429, 429}), "throttled");
  EXPECT_EQ(with_items({409}), "partly_stored");
}

TEST_F(BulkAttempts, RequestThatCannotBeTakenApart_IsQuarantined_AndPausesTheTarget) {
  expect_quarantine_and_pause(bulk_response_of({201, 429}));
  record_.envelope.headers.push_back({"Content-MD5", "abc"});
  expect_quarantine_and_pause(bulk_response_of({201, 429, 201}));
}

TEST_F(BulkAttempts, RefusedItem_NeverUndoesALaterOneForItsDocument) {
  expect_quarantine_and_pause(bulk_response_of({429, 201, 201}, "index", "same"));
  EXPECT_EQ(with_body(bulk_response_of({201, 429, 429}, "index", "same")), "throttled");
  EXPECT_EQ(outcome_.kind, OutcomeKind::retry);
}

TEST_F(BulkAttempts, ExistingDocument_IsADuplicate_UnlessTheProducerComparesVersions) {
  EXPECT_EQ(with_items({201, 409, 201}), "duplicate");
  EXPECT_FALSE(outcome_.harmless);
  EXPECT_EQ(with_body(bulk_response_of({201, 409, 201}, "index")), "delivered");
}

TEST_F(BulkAttempts, ConflictBesideA429_IsKept_OnlyIfNoEarlierAttemptExplainsIt) {
  EXPECT_EQ(with_items({409, 429, 429}), "throttled");
  EXPECT_EQ(with_items({201, 201}), "partly_stored");
  EXPECT_EQ(with_items({409, 429, 201}), "throttled");
  EXPECT_EQ(with_items({201}), "delivered");
}

TEST_F(BulkAttempts, ConflictOfARest_IsKept_OnlyIfNoResponseWasLost) {
  EXPECT_EQ(with_items({201, 429, 201}), "throttled");
  EXPECT_EQ(with_items({409}), "partly_stored");
  record_.surely_unsent = true;
  EXPECT_EQ(with_items({201, 429, 201}), "throttled");
  EXPECT_EQ(attempt({200, {}, bulk_response_of({201}), 0ns, Manner::cut_in_body}), "response_cut");
  EXPECT_EQ(with_items({409}), "duplicate");
}

TEST_F(BulkAttempts, ResponseAboveTheLimit_IsJudgedByItsBeginning) {
  options_.bulk_response_bytes = options_.client.response_bytes = 1024;
  std::vector<int> statuses(200, 201);
  EXPECT_EQ(with_items(statuses), "delivered");
  statuses.back() = 400;
  EXPECT_EQ(with_items(statuses), "partly_stored");
  EXPECT_NE(outcome_.words.find("response_bytes"), std::string::npos);
  statuses.front() = 429;
  expect_quarantine_and_pause(bulk_response_of(statuses));
}

TEST_F(BulkAttempts, ResponseAboveTheLimit_WithoutAStoredItem_IsNotPartlyStored) {
  options_.bulk_response_bytes = options_.client.response_bytes = 1024;
  EXPECT_EQ(with_items(std::vector(200, 429)), "throttled");
  EXPECT_EQ(outcome_.kind, OutcomeKind::retry);
  EXPECT_EQ(with_items(std::vector(200, 503)), "server_error");
  EXPECT_EQ(with_items(std::vector(200, 400)), "rejected");
}

TEST_F(BulkAttempts, FilteredResponse_IsPartlyStored_OnlyIfItListsFewerItemsThanTheRequest) {
  const std::string item = R"({"create":{"error":{}}})";
  EXPECT_EQ(with_body(fmt::format(R"({{"items":[{0},{0}]}})", item)), "partly_stored");
  EXPECT_EQ(with_body(fmt::format(R"({{"items":[{0},{0},{0}]}})", item)), "rejected");
}

TEST_F(BulkAttempts, RejectedRest_OfARequestThatStoredNothing_IsAPlainRejection) {
  EXPECT_EQ(with_items({409, 429, 429}), "throttled");
  EXPECT_EQ(with_items({400, 400}), "rejected");
}

TEST_F(BulkAttempts, LargeResponseOfAnotherApi_IsRepeatedOnlyIfAPatternNeedsItsEnd) {
  options_.url = stub_.url("/in");
  options_.client.response_bytes = 1024;
  const auto result_with = [&](const char* expected, const char* rejecting) {
    target_.reset();
    options_.expect.body = expected;
    options_.rules.reject.clear();
    if (*rejecting != '\0') options_.rules.reject.push_back({{200}, "", "", rejecting});
    return with_body("stored " + std::string(5000, 'x') + " end");
  };
  EXPECT_EQ(result_with("", ""), "delivered");
  EXPECT_EQ(result_with("stored*", ""), "delivered");
  EXPECT_EQ(result_with("stored*", "failed*"), "delivered");
  EXPECT_EQ(result_with("fine*", "stored*"), "rejected");
  EXPECT_EQ(result_with("*x", ""), "response_too_large");
  EXPECT_EQ(result_with("*end*", ""), "response_too_large");
  EXPECT_EQ(result_with("", "*end"), "response_too_large");
  options_.url = stub_.url("/v1/logs");
  EXPECT_EQ(result_with("", ""), "rejected");
}

TEST(BulkRequest, IsSplitIntoItems_OrNotAtAll) {
  using Items = std::vector<std::string_view>;
  EXPECT_EQ(split_bulk_request("{\"delete\":{}}\r\n\n{ \"update\" : {} }\n{\"delete\":{}}\n"),
            (Items{"{\"delete\":{}}\r\n", "{ \"update\" : {} }\n{\"delete\":{}}\n"}));
  for (const char* body : {"", "{\"index\":{}}\n", "{\"n\":1}\n{}\n", "{\"delete\":{}}\nx\n", "[]\n"})
    EXPECT_EQ(split_bulk_request(body), Items{}) << body;
}

TEST(BulkRetryLimits, PauseDoublesUpToAMinute_AndEndsWithASuccess) {
  BulkRetries retries;
  HttpResponse busy, fine;
  busy.body = response_of_indices({{"slow", 201}, {"slow", 429}});
  const DueRecord record = made_record(1, "cannot be taken apart");
  const Delivery delivery{&record, record.key};
  Nanoseconds now = 1h;
  for (const Nanoseconds pause : {1s, 2s, 4s, 8s, 16s, 32s, 60s, 60s}) {
    for (const HttpResponse* in_flight : {&busy, &busy, &fine}) retries.judge(&delivery, *in_flight, false, now);
    EXPECT_EQ(retries.hold(now).value_or(Outcome()).retry_after, pause);
    now += pause;
  }
  retries.judge(&delivery, fine, false, now);
  EXPECT_FALSE(retries.hold(now));
  retries.judge(&delivery, busy, false, now);
  EXPECT_EQ(retries.hold(now).value_or(Outcome()).retry_after, 1s);
}

TEST(BulkRetryLimits, FullMemory_QuarantinesFurtherRequests_UntilOldOnesAreAbandoned) {
  BulkRetries retries;
  HttpResponse busy;
  busy.body = bulk_response_of({201, 429});
  const auto kind_of = [&](std::uint64_t number, Nanoseconds now) {
    const DueRecord record = made_record(number, bulk_request_of({1, 2}));
    const Delivery delivery{&record, record.key};
    return retries.judge(&delivery, busy, false, now).kind;
  };
  for (std::uint64_t number = 0; number < 4096; ++number) ASSERT_EQ(kind_of(number, 1h), OutcomeKind::retry);
  EXPECT_EQ(kind_of(5000, 2h), OutcomeKind::rejected);
  EXPECT_EQ(kind_of(5000, 25h), OutcomeKind::retry);
}

class BusyIndices : public testing::Test {
 protected:
  // One attempt of the request with that number. Returns "resent", "delivered" or the reason.
  std::string result_of(std::uint64_t number, Nanoseconds now, const std::vector<std::pair<const char*, int>>& items) {
    const DueRecord record = made_record(number, bulk_request_of({1, 2}));
    const Delivery delivery{&record, record.key};
    HttpResponse response;
    response.body = response_of_indices(items);
    Outcome outcome = retries_.judge(&delivery, response, false, now);
    retries_.end_attempt(delivery, outcome);
    EXPECT_FALSE(retries_.hold(now));
    if (is_accepted(outcome)) return "delivered";
    return outcome.kind == OutcomeKind::retry ? "resent" : std::string(reason_text(outcome.reason));
  }

  BulkRetries retries_;
};

TEST_F(BusyIndices, LastingRefusal_IsWaitedForOnce_AndAgainAfterTenMinutes) {
  for (const auto& [index, status] : {std::pair{"red", 503}, {"blocked", 429}, {"", 429}}) {
    retries_ = {};
    EXPECT_EQ(result_of(1, 0s, {{"good", 201}, {index, status}}), "resent");
    EXPECT_EQ(result_of(1, 39s, {{index, status}}), "resent");
    EXPECT_EQ(result_of(2, 39s, {{"good", 201}, {"good", 201}}), "delivered");
    EXPECT_EQ(result_of(3, 40s, {{"good", 201}, {index, status}}), "partly_stored");
    EXPECT_EQ(result_of(4, 41s, {{"good", 201}, {"other", status}}), "resent");
    EXPECT_EQ(result_of(5, 42s, {{index, status}, {index, status}}), "resent") << "it has stored nothing";
    EXPECT_EQ(result_of(1, 1h, {{index, status}}), "partly_stored");
    EXPECT_EQ(result_of(6, 1h, {{"good", 201}, {index, status}}), "resent");
  }
}

TEST_F(BusyIndices, StoredResend_StartsTheWaitAfresh) {
  for (const auto& [index, status] : {std::pair{"red", 503}, {"blocked", 429}, {"", 429}}) {
    retries_ = {};
    EXPECT_EQ(result_of(1, 0s, {{"good", 201}, {index, status}}), "resent");
    EXPECT_EQ(result_of(1, 10s, {{index, 201}}), "delivered");
    EXPECT_EQ(result_of(2, 50s, {{"good", 201}, {index, status}}), "resent");
  }
}

TEST_F(BusyIndices, OtherStoredItem_EndsA429_ButNotThe503OfAShard) {
  for (const int status : {429, 503}) {
    retries_ = {};
    EXPECT_EQ(result_of(1, 0s, {{"good", 201}, {"logs", status}}), "resent");
    EXPECT_EQ(result_of(2, 10s, {{"logs", 201}, {"logs", 201}}), "delivered");
    EXPECT_EQ(result_of(3, 50s, {{"good", 201}, {"logs", status}}), status == 429 ? "resent" : "partly_stored");
  }
}

}  // namespace
}  // namespace holdfast
