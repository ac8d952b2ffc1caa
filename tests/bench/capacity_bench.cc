// The real program with its default limits on a default 4 GiB ext4: five million small records fit, and all drain.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <cstdio>
#include <functional>
#include <string_view>
#include <vector>

#include "spool/base/check.h"
#include "tests/bench/drain.h"
#include "tests/bench/figures.h"
#include "tests/bench/outage.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"

namespace holdfast {
namespace {

constexpr unsigned kCardMebibytes = 4096;

// Counts how often each message is published to a server. A stream would hide repeats by deduplicating them.
class PublishCounts {
 public:
  PublishCounts(const std::string& url, std::uint64_t messages) : counts_(messages), client_(url) {
    CHECK(client_.connection().subscribe("telemetry.>", [this](const NatsMessage& message) { add(message); }).ok());
    (void)client_.stream("HUB");  // after a round trip, the server has the subscription
  }

  std::uint64_t total() const { return total_; }
  std::uint64_t exactly_once() const { return std::count(counts_.begin(), counts_.end(), 1u); }

 private:
  // Each payload starts with its number, from 1.
  void add(const NatsMessage& message) {
    const std::string_view payload = as_text(message.payload());
    std::size_t number = 0;
    std::from_chars(payload.data(), payload.data() + payload.size(), number);
    CHECK(payload.size() == kSmallPayload && number >= 1 && number <= counts_.size());
    ++counts_[number - 1];
    ++total_;
  }

  std::vector<std::atomic<unsigned>> counts_;
  std::atomic<std::uint64_t> total_{0};
  JetStreamClient client_;
};

void wait_while_running(Appliance& box, const std::function<bool()>& done) {
  CHECK(eventually([&] { return !box.running() || done(); }, std::chrono::hours(1), std::chrono::milliseconds(100)));
  if (!box.running()) std::fputs(box.log().c_str(), stderr);
  CHECK(box.running());
}

// Returns how many records were accepted before the intake first paused, or all of them.
std::uint64_t fill_until_pause(Appliance& box, std::uint64_t records) {
  std::uint64_t accepted = 0;
  wait_while_running(box, [&] {
    const Json status = box.status();
    if (status.is_null()) return false;
    accepted = status["accounting"]["taken"].count();
    const std::string pressure(status["disk"]["pressure"].text());
    if (!pressure.empty()) std::fprintf(stderr, "capacity_4g: the intake paused: %s\n", pressure.c_str());
    return accepted >= records || !pressure.empty();
  });
  return accepted;
}

void check_drained(Appliance& box, std::uint64_t records) {
  CHECK(eventually([&] { return box.record_files().empty(); }, std::chrono::minutes(5), std::chrono::seconds(1)));
  const Json audit = box.audit();
  CHECK(audit["balanced"].flag());
  CHECK(audit["taken"].count() == records && audit["delivered"].count() == records);
  CHECK(audit["files_without_row"].count() == 0);
}

}  // namespace

void measure_capacity(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 10'000 : 5'000'000;
  const BenchDisk disk(scale, "card", kCardMebibytes);
  if (!disk.is_loop_disk()) {
    std::fputs("capacity_4g is skipped because it needs a loop disk; run it as root\n", stderr);
    return;
  }
  const Edge edge(records, kSmallPayload);
  NatsServer hub;
  JetStreamClient(hub.url()).make_stream("HUB", {"telemetry.>"});
  hub.stop();
  const std::string source =
      fmt::format("[[source]]\nname = \"edge\"\ntype = \"nats\"\nurl = \"{}\"\nstream = \"EDGE\"\n\n", edge.url());
  Appliance box(holdfast_binary(),
                {.tables = source + nats_target("hub", hub.url()), .state_dir = disk.path(), .room = ""});

  box.start();
  const std::uint64_t accepted = fill_until_pause(box, records);
  CHECK(box.terminate() == 0);  // moves the rest of the journal to files
  report("capacity_4g", static_cast<double>(accepted), static_cast<double>(records), "records");
  report("capacity_4g_used", static_cast<double>(disk.used().bytes) / (1 << 20), kCardMebibytes, "MiB");

  hub.start();
  const PublishCounts published(hub.url(), records);
  box.start();
  wait_while_running(box, [&] { return box.status()["accounting"]["delivered"].count() >= records; });
  check_drained(box, records);
  CHECK(box.terminate() == 0);
  CHECK(eventually([&] { return published.total() >= records; }));
  const std::uint64_t once = published.exactly_once();
  report("capacity_4g_drained", static_cast<double>(once), static_cast<double>(records), "records");
  // The report rounds to four digits.
  CHECK(accepted == records);
  CHECK(once == records);
  CHECK(JetStreamClient(hub.url()).stream("HUB").messages == records);
}

}  // namespace holdfast
