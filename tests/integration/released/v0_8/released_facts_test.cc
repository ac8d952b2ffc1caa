// Delivers readings with facts from a released spool, stick and hub (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>
#include <sstream>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedFacts : public StagedFixture {
 protected:
  using Points = std::multiset<std::string>;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("facts"));
    set_clock(std::chrono::minutes(10));
  }

  std::string source(const std::string& more = "") const {
    return fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\ntime = 'field:at'\n{}",
                       free_port(), more);
  }
  std::string points_target() const {
    return fmt::format("[[target]]\nname = 'api'\ntype = 'http'\nurl = '{}'\nbody = 'influx'\n", database_.url());
  }
  void use_device_alone(const std::string& target, const std::string& source_keys = "") {
    replace("state", "state-alone");
    box.configure({source(source_keys) + target, kFixtureJournal});
  }
  void use_hub(const std::string& target) const {
    configure_gateway(
        fmt::format("listen = '127.0.0.1:{}'\n[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}",
                    hub_port, kFixtureJournal, target));
  }

  static StubAnswer unavailable() {
    StubAnswer answer;
    answer.status = 503;
    return answer;
  }
  static Points points_in(const std::string& text) {
    Points points;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) points.insert(line);
    return points;
  }
  void expect_points_as_written(const std::string& name, std::size_t count) {
    const std::scoped_lock lock(mutex_);
    const Points points = points_in(lines_);
    EXPECT_EQ(points.size(), count);
    EXPECT_EQ(points, points_in(file_text(path(name))));
  }

  // With the device's `keep_order`, no record passes the first one, although the hub's target lacks that key.
  void expect_hub_to_keep_order() const {
    std::mutex mutex;
    std::string numbers;
    const HttpStub target([&](const StubRequest& request) {
      const std::scoped_lock lock(mutex);
      for (const auto& [name, value] : request.headers) EXPECT_FALSE(name.ends_with("holdfast-order"));
      numbers += json_text(parse_json(request.body).value_or(Json())["n"]);
      return numbers.size() == 1 ? unavailable() : StubAnswer();
    });
    use_hub(fmt::format("[[target]]\nname = 'api'\ntype = 'http'\nurl = '{}'\n", target.url()));
    EXPECT_TRUE(staged_gateway({"sync"})["delivered"].flag());
    const std::scoped_lock lock(mutex);
    EXPECT_EQ(numbers, "112345");
  }

  const int hub_port = free_port();

 private:
  std::mutex mutex_;
  std::string lines_;
  HttpStub database_{[this](const StubRequest& request) {
    const std::scoped_lock lock(mutex_);
    lines_ += request.body + (request.body.ends_with('\n') ? "" : "\n");
    return StubAnswer();
  }};
};

TEST_P(ReleasedFacts, JournalPackAndQuarantine_GiveTheSamePoints) {
  use_device_alone(points_target());
  staged({"spool", "discard", "subject=brief", "--reason", "test", "--yes"});
  staged({"quarantine", "requeue", "reason=no_route"});
  run_staged({"sync"});
  expect_points_as_written("points-alone", 12);
}

TEST_P(ReleasedFacts, Manifest_KeepsTheFormerSite) {
  use_device_alone(api.target("api"));
  run_staged({"sync"});
  EXPECT_EQ(api.site_of("req:first:in::/live:4"), "first");
  EXPECT_EQ(api.site_of("req:test:in::/live:11"), "test");
}

// The configuration never shortens an expiry, so the records for which the manifest has none stay.
TEST_P(ReleasedFacts, Manifest_KeepsTheExpiry) {
  api.respond_with(unavailable());
  use_device_alone(api.target("api") + route({">"}, {"api"}) + "expire_after = '3s'\n");
  ASSERT_NO_FATAL_FAILURE(start_staged());
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["expired"].count() > 0; }));
  EXPECT_EQ(box.status()["accounting"]["expired"].count(), 1U);
}

TEST_P(ReleasedFacts, UnreadableTime_IsReadAgainAfterARequeue) {
  use_device_alone(api.target("api"), "time_format = '%d.%m.%Y %Hh%M'\ntime_zone = '+01:00'\n");
  std::string reasons;
  const Json quarantine = staged({"quarantine", "list"});
  for (const Json& record : quarantine["records"].list()) reasons += record["reason"].text() + ' ';
  EXPECT_EQ(reasons, "no_route no_route no_route no_route bad_time ");

  staged({"spool", "discard", "all", "--reason", "test", "--yes"});
  staged({"quarantine", "requeue", "reason=bad_time"});
  run_staged({"sync"});
  EXPECT_EQ(api.take().size(), 1U);
  EXPECT_EQ(api.minute_of("req:test:in::/live:10"), "2026-03-01 08:30");
}

TEST_P(ReleasedFacts, BundleAndParts_GiveTheSamePoints_AndTheReportIsListed) {
  use_hub(points_target());
  staged_gateway({"carry", "unload", path("stick-loaded")});
  EXPECT_TRUE(staged_gateway({"sync"})["delivered"].flag());
  expect_points_as_written("points-carried", 5);
  const Json fleet = parse_json(run_staged({"fleet"}, "gateway.toml").out).value_or(Json());
  EXPECT_EQ(fleet["devices"].list().at(0)["version"].text(), version()) << json_text(fleet);
}

TEST_P(ReleasedFacts, HubsSpool_GivesTheSamePoints) {
  replace("gateway-state", "gateway-unloaded");
  use_hub(points_target());
  EXPECT_TRUE(staged_gateway({"sync"})["delivered"].flag());
  expect_points_as_written("points-carried", 5);
}

TEST_P(ReleasedFacts, Replies_SettleEveryRecord) {
  replace("state", "state-loaded");
  box.configure({.tables = source() + office_target(), .spool = kFixtureJournal, .site = "truck"});
  EXPECT_EQ(staged({"carry", "load", path("stick-answered")})["delivered_records"].count(), 5U);
  EXPECT_EQ(staged({"audit"})["in_custody"].count(), 0U);
}

TEST_P(ReleasedFacts, OrderHeaderInABundle_AppliesAtTheHub) {
  api.respond_with(unavailable());
  use_hub(api.target("api"));
  Program gateway;
  ASSERT_NO_FATAL_FAILURE(start_staged_gateway(gateway, hub_port));
  for (int number = 0; std::filesystem::exists(path(fmt::format("requests/{}", number))); ++number) {
    const ProgramAnswer posted = run_program(
        {"curl", "-sSf", "-o", "/dev/null", "--data-binary", fmt::format("@{}/{}", path("requests"), number),
         fmt::format("http://127.0.0.1:{}{}", hub_port, file_text(path("request-path")))});
    ASSERT_EQ(posted.code, 0) << posted.err;
  }
  gateway.kill();
  expect_hub_to_keep_order();
}

TEST_P(ReleasedFacts, OrderHeaderInAHubsSpool_Applies) {
  replace("gateway-state", "gateway-ordered");
  expect_hub_to_keep_order();
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFacts, testing::Values("0.8.0"));

class ReleasedDigits : public ReleasedFacts {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("digits"));
    set_clock(std::chrono::minutes(10));
  }

  // As tests/fixtures/make_digits.sh does. One reading and four rows are repeats.
  void expect_groups_to_continue(const std::string& end) {
    const int port = free_port();
    replace("state", "state-" + end);
    std::filesystem::create_directory(path("drop"));
    std::ofstream rows(path("drop/second.csv"));
    rows << "at,n\n";
    for (const int number : {1, 2, 2, 3, 4}) rows << "2026-03-01," << number << '\n';
    rows.close();
    const std::string sources = fmt::format(
        "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\ntime = 'field:at'\n"
        "[[source]]\nname = 'till'\ntype = 'directory'\ndirectory = '{}'\nready = 'renamed'\nloggers = 'one'\n"
        "split = 'csv'\ncsv = {{ time = 'at', time_zone = 'UTC' }}\n",
        port, path("drop"));
    box.configure({sources + points_target(), kFixtureJournal});
    ASSERT_NO_FATAL_FAILURE(start_staged());
    ASSERT_TRUE(eventually([&] { return web_request(port, "/").status != 0; }));
    for (const int number : {3, 4}) {
      const std::string body = fmt::format(R"({{"at":"2026-03-01T10:00:00Z","n":{}}})", number);
      ASSERT_EQ(run_program({"curl", "-sSf", "-d", body, fmt::format("http://127.0.0.1:{}/live", port)}).code, 0);
    }
    staged({"sync"});
    expect_points_as_written("points-" + end, 14);
  }
};

TEST_P(ReleasedDigits, AfterAStop_GroupsContinue) {
  expect_groups_to_continue("stop");
}

TEST_P(ReleasedDigits, AfterACrash_GroupsSkipDigits) {
  expect_groups_to_continue("crash");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedDigits, testing::Values("0.9.0"));

}  // namespace
}  // namespace holdfast
