// Delivers a backlog of release 0.7.0, which had sent the same records to other targets (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>
#include <set>
#include <sstream>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedPoints : public ReleasedFixture {};

TEST_P(ReleasedPoints, Backlog_KeepsItsSeriesAndTimes) {
  ASSERT_NO_FATAL_FAILURE(unpack("points"));
  std::mutex mutex;
  std::set<std::string> received, expected;
  const HttpStub server([&](const StubRequest& request) {
    const std::scoped_lock lock(mutex);
    received.insert(request.path + ' ' + request.body.substr(0, request.body.find('\n')));
    return StubAnswer();
  });
  std::string tables = fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n", free_port());
  for (const char* prefix : {"sent", "queued"}) {
    tables += fmt::format(
        "[[target]]\nname = '{0}-plain'\ntype = 'http'\nurl = '{1}/write?precision=s'\nbody = 'influx'\n"
        "[[target]]\nname = '{0}-timed'\ntype = 'http'\nurl = '{1}/write'\nbody = 'influx'\npoint.time = 'field:at'\n"
        "[[target]]\nname = '{0}-board'\ntype = 'http'\nurl = '{1}/telemetry'\n"
        "add_time = {{ field = 'ts', format = 'unix_ms', wrap = 'values' }}\n",
        prefix, server.url(""));
  }
  box.configure({tables + route({"plug"}, {"sent-timed", "queued-timed"}) +
                     route({">"}, {"sent-plain", "queued-plain", "sent-board", "queued-board"}),
                 kFixtureJournal});
  deliver_backlog();

  std::istringstream lines(file_text(path("received")));
  for (std::string line; std::getline(lines, line);) {
    if (const std::size_t text = line.find("Time=\""); text != std::string::npos) line.insert(text + 4, "_str");
    expected.insert(line);
  }
  const std::scoped_lock lock(mutex);
  EXPECT_EQ(expected.size(), 15U);
  EXPECT_EQ(received, expected);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedPoints, testing::Values("0.7.0+3748cd10"));

}  // namespace
}  // namespace holdfast
