// Rules D3 to D5 with the real program: what retries cost, and the order of records after an outage.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <numeric>
#include <sstream>

#include "tests/integration/field_scene.h"
#include "tests/support/net/network_namespace.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// A backoff that ignored costs would make at least four attempts in this time.
constexpr auto kWatch = 10s;

void expect_at_most(FieldDevice& device, RelayedHub& hub, std::size_t bytes, const std::string& name) {
  ASSERT_TRUE(comes_true(device, [&] { return hub.link().bytes() > 0; }));
  EXPECT_TRUE(stays([&] { return hub.link().bytes() <= bytes; }, kWatch)) << hub.link().bytes() << " bytes\n"
                                                                          << json_text(device.box().status());
  fmt::print("{}: {} bytes\n", name, hub.link().bytes());
}

void expect_alert_for_record(FieldDevice& device, std::size_t bytes) {
  const auto is_named = [&] {
    const Json record = device.target()["costliest_record"];
    return record["bytes"].count() >= bytes && record["wasted_bytes"].count() > 0 &&
           device.alert("target_on_hold")["text"].text().find(record["id"].text()) != std::string::npos;
  };
  EXPECT_TRUE(comes_true(device, is_named));
}

void retry_a_large_record() {
  SCOPED_TRACE("502");
  RelayedHub hub;
  hub.answer_all(bare_answer(502));
  FieldDevice device({hub.target(), "budget = \"30MB/month\""});
  device.post(kPhoto, 2'000'000);
  expect_at_most(device, hub, 4'100'000, "502 for 2 MB");
  expect_alert_for_record(device, 2'000'000);

  hub.answer_all({});
  device.kick();
  EXPECT_TRUE(arrive(device, hub, kPhoto, 1));
}

void retry_an_oversized_record() {
  SCOPED_TRACE("413");
  RelayedHub hub;
  hub.answer_with([](const StubRequest& request) { return bare_answer(request.body.size() > 1000 ? 413 : 204); });
  FieldDevice device({hub.target(), "budget = \"30MB/month\""});
  device.post(kPhoto, 1'000'000);
  ASSERT_TRUE(comes_true(device, [&] { return hub.requests(kPhoto) > 0; }));
  device.post_readings(5);
  // They do not gather, because they are the proof that the rejection needs.
  EXPECT_TRUE(arrive(device, hub, kReading, 5));
  expect_at_most(device, hub, 2'100'000, "413 for 1 MB");

  device.kick();
  EXPECT_TRUE(comes_true(device, [&] { return device.box().status()["accounting"]["quarantined"].count() == 1; }));
}

// Each connection ends after half of the record. A cut by the clock could come before the record, and cost it nothing.
void retry_a_record_that_is_always_cut(HubType type) {
  const std::string name = fmt::format("cuts, {}", hub_type_name(type));
  SCOPED_TRACE(name);
  RelayedHub hub(type);
  hub.link().slow_down(200'000);
  hub.link().cut_every(400'000);
  FieldDevice device({hub.target(), "budget = \"10MB/month\""});
  device.post(kPhoto, 800'000);
  expect_alert_for_record(device, 800'000);
  expect_at_most(device, hub, 1'300'000, name);
}

void retry_readings(std::size_t readings, std::size_t page_bytes, std::size_t most_bytes) {
  const std::string name = fmt::format("503 with a page of {} bytes", page_bytes);
  SCOPED_TRACE(name);
  RelayedHub hub;
  hub.answer_all({503, {}, std::string(page_bytes, 'x')});
  FieldDevice device({hub.target(), "budget = \"5MB/day\""});
  device.post_readings(readings);
  expect_at_most(device, hub, most_bytes, name);

  hub.answer_all({});
  device.post(kAlarm);
  EXPECT_TRUE(arrive(device, hub, kAlarm, 1));
}

// holdfast stops reading a long error page. What arrives nevertheless shows only in an interface's counters.
TEST(Retries, WithAHugeErrorPage_StayWithinTheOrdinaryShare) {
  if (const std::string why = why_no_namespaces(); !why.empty()) GTEST_SKIP() << why;
  constexpr std::uint64_t kOrdinaryShare = 480'000;
  const NetworkNamespace network;
  const NetworkNamespace::Scope inside(network);
  const HttpStub endpoint([](const StubRequest&) { return StubAnswer{503, {}, std::string(300'000, 'x')}; });
  FieldDevice device({http_hub_target(endpoint.url()), "budget = \"600KB/month\""});
  ASSERT_EQ(device.box().command({"target", "hold", "hub"}).code, 0);
  device.post_readings(500);
  const std::uint64_t before = network.counters("lo").received;
  const auto carried = [&] { return network.counters("lo").received - before; };
  ASSERT_EQ(device.box().command({"target", "resume", "hub"}).code, 0);
  ASSERT_TRUE(comes_true(device, [&] { return endpoint.requests() > 0; }));
  EXPECT_FALSE(eventually([&] { return carried() > kOrdinaryShare; }, kWatch, 100ms));
  fmt::print("503 with a page of 300000 bytes: {} bytes in {} requests\n", carried(), endpoint.requests());
}

TEST(Retries, OnABudget_CostLittle) {
  in_parallel({retry_a_large_record, retry_an_oversized_record,
               [] { retry_a_record_that_is_always_cut(HubType::http); },
               [] { retry_a_record_that_is_always_cut(HubType::nats); }, [] { retry_readings(3000, 0, 100'000); },
               [] { retry_readings(500, 50'000, 500'000); }});
}

void throttle_new_records(std::size_t subjects) {
  SCOPED_TRACE(fmt::format("429 for {} subjects", subjects));
  std::atomic<std::size_t> requests = 0;
  RelayedHub hub;
  hub.answer_with([&](const StubRequest&) {
    ++requests;
    return bare_answer(429);
  });
  FieldDevice device({hub.target()});
  std::size_t posted = 0;
  Periodic records(0s, 50ms, [&] { device.post(fmt::format("reading.{}", posted++ % subjects), 1000); });
  run_for(kWatch, {&records});
  // A slow machine may read several new records before the first response.
  EXPECT_LE(requests, 20 + posted / 10) << "of " << posted;
  fmt::print("429: {} requests for {} records\n", requests.load(), posted);

  hub.answer_all({});
  device.kick();
  EXPECT_TRUE(comes_true(device, [&] { return device.target()["delivered"].count() == posted; }));
}

void refuse_some_records(int status) {
  SCOPED_TRACE(fmt::format("{} for some records", status));
  constexpr std::size_t kBad = 100, kBadBytes = 1000;
  std::atomic<std::size_t> refusals = 0;
  RelayedHub hub;
  hub.answer_with([&](const StubRequest& request) {
    if (request.body.size() != kBadBytes) return StubAnswer();
    ++refusals;
    return bare_answer(status);
  });
  FieldDevice device({hub.target()});
  for (std::size_t record = 0; record < kBad; ++record) device.post(kReading, kBadBytes);
  Periodic good(0s, 250ms, [&] { device.post(kReading); });
  run_for(2s, {&good});
  ASSERT_TRUE(arrive(device, hub, kReading, good.calls()));

  // A kick skips the current waits, and the next ones are twice as long. Only an accepted record shows that the
  // failures are the records' own.
  const auto all_wait_long = [&] {
    if (device.target()["next_attempt_s"].number() > 1500) return true;
    const std::size_t refused = refusals;
    device.kick();
    for (std::size_t posts = 0; posts < 2 * kBad && refusals < refused + kBad; ++posts) {
      const std::size_t accepted = hub.count(kReading);
      device.post(kReading);
      // Limit: paces the readings, and may expire.
      eventually([&] { return hub.count(kReading) > accepted; }, 1s, 1ms);
    }
    return false;
  };
  ASSERT_TRUE(comes_true(device, all_wait_long));
  const std::size_t refused = refusals, accepted = hub.count(kReading);
  Periodic more(0s, 250ms, [&] { device.post(kReading); });
  run_for(2s, {&more});
  EXPECT_TRUE(arrive(device, hub, kReading, accepted + more.calls()));
  EXPECT_EQ(refusals, refused);
  EXPECT_EQ(device.target()["failing_records"].count(), kBad);
  EXPECT_NE(device.alert("target_on_hold")["action"].text().find("reject_on"), std::string::npos);
}

TEST(Retries, OnAFreeLink_BackOffForTheTargetOrForTheRecordsThatFail) {
  in_parallel({[] { throttle_new_records(1); }, [] { throttle_new_records(10); }, [] { refuse_some_records(409); },
               [] { refuse_some_records(500); }});
}

TEST(Retries, ReadingsThatNatsConfirmed_AreSettledAlthoughThePhotoBehindThemIsCut) {
  RelayedHub hub(HubType::nats);
  hub.link().slow_down(100'000);
  FieldDevice device({hub.target()});
  ASSERT_EQ(device.box().command({"target", "hold", "hub"}).code, 0);
  device.post_readings(5);
  device.post(kPhoto, 900'000);
  ASSERT_EQ(device.box().command({"target", "resume", "hub"}).code, 0);
  ASSERT_TRUE(arrive(device, hub, kReading, 5));
  const std::size_t before = hub.link().bytes();
  ASSERT_TRUE(comes_true(device, [&] { return hub.link().bytes() > before + 100'000 || hub.count(kPhoto) > 0; }));
  hub.link().refuse(true);
  EXPECT_TRUE(comes_true(device, [&] { return device.target()["delivered"].count() >= 5; }, 20s));
}

void keep_order_through_an_outage(const std::string& key) {
  SCOPED_TRACE(key);
  constexpr std::size_t kRecords = 40;
  std::vector<std::string> expected, received;
  HttpStub endpoint([&](const StubRequest& request) {
    received.push_back(request.body.substr(0, request.body.find(',')));
    return StubAnswer();
  });
  endpoint.stop();
  FieldDevice device({http_hub_target(endpoint.url()) + key + '\n'});
  device.post_readings(kRecords);
  const auto has_failed_often = [&] {
    device.kick();
    return device.target()["failed_tries"].count() >= 6;
  };
  ASSERT_TRUE(comes_true(device, has_failed_often));
  endpoint.start();
  device.kick();
  ASSERT_TRUE(comes_true(device, [&] { return device.target()["delivered"].count() == kRecords; }));
  endpoint.stop();
  expected.reserve(kRecords);
  for (std::size_t number = 0; number < kRecords; ++number) expected.push_back(fmt::format("{{\"n\":{}", number));
  EXPECT_EQ(received, expected);
}

TEST(Order, IsNotChangedByRefusedConnections) {
  for (const char* key : {"in_flight = 1", "keep_order = true"}) keep_order_through_an_outage(key);
}

// Stores the lines of a request all or none, and notes the number of each.
struct LineStore {
  StubAnswer answer(const StubRequest& request) {
    std::vector<std::size_t> numbers;
    std::istringstream lines(request.body);
    for (std::string line; std::getline(lines, line);) numbers.push_back(std::stoul(line.substr(line.find(':') + 1)));
    const std::lock_guard lock(mutex);
    const int status = status_for(++requests, numbers);
    if (status == StubAnswer().status) stored.insert(stored.end(), numbers.begin(), numbers.end());
    return bare_answer(status);
  }

  std::function<int(std::size_t request, const std::vector<std::size_t>& numbers)> status_for;
  std::mutex mutex;
  std::size_t requests = 0;
  std::vector<std::size_t> stored;
};

// Returns the number of requests. Record `bad` is always rejected, and request `failing` gets a 503.
std::size_t deliver_lines_in_order(std::size_t count, std::size_t bad, std::size_t failing) {
  SCOPED_TRACE(fmt::format("bad record {}, failing request {}", bad, failing));
  LineStore store;
  store.status_for = [=](std::size_t request, const std::vector<std::size_t>& numbers) {
    if (request == failing) return 503;
    return std::ranges::count(numbers, bad) > 0 ? 400 : StubAnswer().status;
  };
  const HttpStub endpoint([&](const StubRequest& request) { return store.answer(request); });
  FieldDevice device({http_hub_target(endpoint.url()) + "keep_order = true\nbody = \"lines\"\nbatch = 100\n"});
  EXPECT_EQ(device.box().command({"target", "hold", "hub"}).code, 0);
  device.post_readings(count);
  EXPECT_EQ(device.box().command({"target", "resume", "hub"}).code, 0);
  EXPECT_TRUE(comes_true(device, [&] { return device.target()["waiting_records"].count() == 0; }));
  std::vector<std::size_t> expected(count);
  std::iota(expected.begin(), expected.end(), 0);
  std::erase(expected, bad);
  const std::lock_guard lock(store.mutex);
  EXPECT_EQ(store.stored, expected);
  return store.requests;
}

TEST(Order, WithKeepOrder_LinesOfOneSubjectShareRequests_AndNonePassesAFailedOne) {
  constexpr std::size_t kNone = 1'000'000;
  in_parallel({[] { EXPECT_LE(deliver_lines_in_order(2000, kNone, kNone), 60U); },
               [] { EXPECT_LE(deliver_lines_in_order(2000, kNone, 6), 60U); },
               [] { EXPECT_LE(deliver_lines_in_order(2000, 777, kNone), 80U); }});
}

}  // namespace
}  // namespace holdfast
