// Unpacks a fixture of a device and its gateway, and runs commands on it (tests/fixtures/README.md).
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <ctime>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "tests/integration/scene.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {

using PayloadsByKey = std::multimap<std::string, std::string>;

// The keys as spool/IDENTITY.md specifies them.
inline PayloadsByKey messages(const std::string& path, int first, int last) {
  PayloadsByKey made;
  for (int number = first; number <= last; ++number)
    made.emplace(fmt::format("req:test:in::/{}:{}", path, number), std::to_string(number));
  return made;
}

inline Json json_of(const ProgramAnswer& answer) {
  EXPECT_EQ(answer.code, 0) << answer.out << answer.err;
  return parse_json(answer.out).value_or(Json());
}

class Receiver {
 public:
  std::string url() const { return endpoint_.url(); }
  void respond_with(StubAnswer answer) {
    const std::lock_guard lock(mutex_);
    answer_ = std::move(answer);
  }
  PayloadsByKey take() {
    const std::lock_guard lock(mutex_);
    return std::exchange(received_, {});
  }

 private:
  std::mutex mutex_;
  StubAnswer answer_;
  PayloadsByKey received_;
  HttpStub endpoint_{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    std::string key = request.header("idempotency-key");
    std::erase(key, '"');
    if (!key.empty()) received_.emplace(key, request.body);
    return answer_;
  }};
};

// The parameter is the release.
class ReleasedFixture : public testing::TestWithParam<std::string> {
 protected:
  void unpack(const std::string& name) const {
    const std::string fixture = fmt::format("{}/tests/fixtures/{}-{}.tar.xz", source_dir(), name, GetParam());
    ASSERT_EQ(run_program({"tar", "--no-same-owner", "-xpJf", fixture, "-C", box.directory()}).code, 0);
  }

  std::string path(const std::string& name) const { return box.directory() + '/' + name; }
  Json load(const std::string& stick) const { return json_of(box.command({"carry", "load", path(stick), "--json"})); }
  Json at_gateway(std::vector<std::string> words) const {
    words.insert(words.begin(), holdfast_binary());
    words.insert(words.end(), {"--json", "--config", path("gateway.toml")});
    return json_of(run_program(words));
  }
  // Budgets renew, loads are repeated and claims expire as time passes, so these commands run on the day of the
  // fixture. Check why_no_clock_shift() first.
  Json on_that_day(std::vector<std::string> words, const std::string& config = "holdfast.toml") const {
    const std::time_t shift = std::stoll(file_text(path("written-at"))) + 60 - std::time(nullptr);
    words.insert(words.begin(), {with_clock_binary(), std::to_string(shift), holdfast_binary()});
    words.insert(words.end(), {"--json", "--config", path(config)});
    return json_of(run_program(words));
  }

  Receiver api;
  Receiver hub;
  Appliance box{holdfast_binary(), {""}};
};

}  // namespace holdfast
