// Unpacks a fixture of a device and its gateway, and runs commands on it (tests/fixtures/README.md).
#pragma once

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <ctime>
#include <fstream>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "crypto/digest.h"
#include "tests/integration/scene.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {

using PayloadsByKey = std::multimap<std::string, std::string>;

inline constexpr const char* kRelease040 = "0.4.0+b41d1449";
inline constexpr const char* kRelease050 = "0.5.0+a5d84413";
inline constexpr const char* kRelease060 = "0.6.0+c5dd74e3";

inline constexpr const char* kFixtureJournal = "journal_bytes = '4MiB'";

// The keys as spool/IDENTITY.md specifies them.
inline PayloadsByKey messages(const std::string& path, int first, int last, const std::string& site = "test") {
  PayloadsByKey made;
  for (int number = first; number <= last; ++number)
    made.emplace(fmt::format("req:{}:in::/{}:{}", site, path, number), std::to_string(number));
  return made;
}

// The key of a row from the source `gauge`, as appliance/intake/sources/directory/POSITIONS.md specifies it.
inline std::string row_key(const std::string& first_path, const std::string& id, const std::string& payload,
                           int count) {
  return fmt::format("req:test:gauge::/{}:{}-{:08x}#{}", first_path, id, crc32c(as_bytes(payload)), count);
}

// The payload of `post_lines` in tests/fixtures/device_tools.sh.
inline std::string numbered_lines(int count) {
  std::string payload;
  for (int line = 1; line <= count; ++line) payload += fmt::format("{:09}\n", line);
  return payload;
}

inline Json json_of(const ProgramAnswer& answer) {
  EXPECT_EQ(answer.code, 0) << answer.out << answer.err;
  return parse_json(answer.out).value_or(Json());
}

class Receiver {
 public:
  std::string url() const { return endpoint_.url(); }
  std::string target(const std::string& name) const {
    return fmt::format("[[target]]\nname = '{}'\ntype = 'http'\nurl = '{}'\n", name, url());
  }
  void respond_with(StubAnswer answer) {
    const std::lock_guard lock(mutex_);
    answer_ = std::move(answer);
  }
  PayloadsByKey take() {
    const std::lock_guard lock(mutex_);
    return std::exchange(received_, {});
  }
  // Of the last request with this key.
  std::string header_of(const std::string& key, const std::string& lower_case_name) {
    const std::lock_guard lock(mutex_);
    return headers_[key][lower_case_name];
  }
  std::string site_of(const std::string& key) { return header_of(key, "holdfast-site"); }
  // The record's timestamp in UTC, like "2026-03-01 12:00".
  std::string minute_of(const std::string& key) {
    const auto seconds = static_cast<std::time_t>(std::stoll(header_of(key, "holdfast-timestamp")) / 1'000'000'000);
    return fmt::format("{:%F %R}", fmt::gmtime(seconds));
  }

 private:
  std::mutex mutex_;
  StubAnswer answer_;
  PayloadsByKey received_;
  std::map<std::string, std::map<std::string, std::string>> headers_;
  HttpStub endpoint_{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    std::string key = request.header("idempotency-key");
    std::erase(key, '"');
    if (!key.empty()) received_.emplace(key, request.body);
    headers_[key] = request.headers;
    return answer_;
  }};
};

// The parameter is the release, and may end in `+` and its commit.
class ReleasedFixture : public testing::TestWithParam<std::string> {
 protected:
  void unpack(const std::string& name) const {
    const std::string fixture = fmt::format("{}/tests/fixtures/{}-{}.tar.xz", source_dir(), name, GetParam());
    ASSERT_EQ(run_program({"tar", "--no-same-owner", "-xpJf", fixture, "-C", box.directory()}).code, 0);
  }

  static std::string version() { return GetParam().substr(0, GetParam().find('+')); }
  std::string path(const std::string& name) const { return box.directory() + '/' + name; }
  std::string office_target() const {
    return fmt::format(
        "[[target]]\nname = 'office'\ntype = 'gateway'\ngateway_key = '{}'\nkey_file = '{}'\ncompress = false\n",
        path("office.key.pub"), path("device.key"));
  }
  // `rest` continues [gateway].
  void configure_gateway(const std::string& rest, const std::string& site = "office") const {
    std::ofstream(path("gateway.toml")) << fmt::format(
        "[appliance]\nsite = \"{}\"\nstate_dir = \"{}\"\n[gateway]\nkey_files = [\"{}\"]\ndevices = \"{}\"\n{}", site,
        path("gateway-state"), path("office.key"), path("devices"), rest);
  }
  Json answer(std::vector<std::string> words) const {
    words.emplace_back("--json");
    return json_of(box.command(words));
  }
  void deliver_backlog() const { EXPECT_TRUE(answer({"sync"})["delivered"].flag()); }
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
  // Compares the devices that `holdfast fleet` lists with those that the release listed. New fields are allowed.
  void expect_fleet_as_written(const Json& read) const {
    const Json written = parse_json(file_text(path("fleet.json"))).value_or(Json())["devices"];
    ASSERT_EQ(written.list().size(), read.list().size());
    for (std::size_t index = 0; index < written.list().size(); ++index) {
      for (const auto& [name, value] : written.list()[index].fields())
        EXPECT_EQ(json_text(read.list()[index][name]), json_text(value)) << name;
    }
  }

  Receiver api;
  Receiver hub;
  Appliance box{holdfast_binary(), {""}};
};

}  // namespace holdfast
