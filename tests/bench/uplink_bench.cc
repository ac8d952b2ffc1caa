// Rates, idle cost and delays over emulated links, measured by the kernel's interface counters and at the servers.
// The cases mostly wait, so they run in parallel, each in its own pair of network namespaces.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <deque>
#include <future>
#include <thread>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/support/patience.h"
#include "tests/support/uplink/uplink_rig.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kOverSatellite = "uplinks = [\"satellite\"]";
constexpr const char* kRate = "rate = \"8KiB/s\"\n";
constexpr double kRateBytes = 8192;
constexpr std::size_t kPayloadBytes = 1024, kReadingBytes = 70;
// Asking a database starts a process, so servers are polled slowly.
constexpr auto kPoll = 250ms;
constexpr auto kWaitLimit = 3min;

bool can_run(const char* name) {
  const std::string why = why_no_namespaces();
  if (!why.empty()) std::fprintf(stderr, "%s is skipped: %s\n", name, why.c_str());
  return why.empty();
}

void keep_running(UplinkRig& rig, Nanoseconds time) {
  CHECK(!eventually([&] { return !rig.box().running(); }, time, 50ms));
}

struct RateCase {
  std::string name;
  RemoteType first, second;
  LinkOptions link;
  std::string uplink_keys = {};
};

void rate_error(const RateCase& chosen, Nanoseconds time) {
  UplinkRig rig;
  NetworkLink& link = rig.add_link(chosen.link);
  RemoteServer& first = rig.add_target(chosen.first, kOverSatellite);
  RemoteServer& second = rig.add_target(chosen.second, kOverSatellite);
  link.down();
  rig.start(uplink_table("satellite", kRate + chosen.uplink_keys));
  rig.post(kBulk, 2000, kPayloadBytes);
  link.up();
  CHECK(eventually([&] { return link.bytes() > 0; }, kWaitLimit));
  const Nanoseconds began = system_clock().monotonic();
  keep_running(rig, time);
  const double rate = static_cast<double>(link.bytes()) / seconds_since(began);
  const auto [fewer, more] = std::minmax({first.count(kBulk), second.count(kBulk)});
  report(chosen.name, 100 * std::abs(rate / kRateBytes - 1), 5, "%");
  report(chosen.name + "_throughput", rate, kRateBytes, "bytes/s");
  report(chosen.name + "_balance", static_cast<double>(fewer), static_cast<double>(more), "records");
  CHECK(fewer > 0);
}

enum class IdleCase : std::uint8_t { outside_hours, after_start, after_delivery };

// With one target of each type.
std::uint64_t idle_bytes(IdleCase chosen, Nanoseconds time) {
  UplinkRig rig;
  const NetworkLink& link = rig.add_link({"sat0", LinkMedium::ethernet});
  std::vector<RemoteServer*> servers;
  for (const RemoteType type :
       {RemoteType::nats_tls, RemoteType::http, RemoteType::s3, RemoteType::postgres, RemoteType::mysql})
    servers.push_back(&rig.add_target(type, kOverSatellite));
  rig.start(uplink_table("satellite", chosen == IdleCase::outside_hours ? closed_hours() : "budget = \"300MB/month\""));
  if (chosen != IdleCase::after_start) rig.post(kUrgent, 100, kPayloadBytes);
  std::uint64_t before = 0;
  if (chosen == IdleCase::after_delivery) {
    for (RemoteServer* server : servers)
      CHECK(eventually([&] { return server->count(kUrgent) == 100; }, kWaitLimit, kPoll));
    // A connection that stays open shows in the result.
    eventually([&] { return !rig.is_connected(); }, 10s, kPoll);
    before = link.bytes();
  }
  keep_running(rig, time);
  return link.bytes() - before;
}

// Posts one record every `interval` for `time`. Returns the longest delay, in seconds, from the start of a post until
// the server has the record. One that is still missing kWaitLimit after the end counts with its age.
double worst_delay(UplinkRig& rig, RemoteServer& server, const char* subject, Nanoseconds interval, Nanoseconds time) {
  const Nanoseconds began = system_clock().monotonic();
  Nanoseconds next = began + interval;
  std::deque<Nanoseconds> pending;
  std::uint64_t arrived = 0;
  double worst = 0;
  const auto step = [&] {
    const Nanoseconds now = system_clock().monotonic();
    if (next <= now && next <= began + time) {
      pending.push_back(now);
      rig.post(subject, 1, kReadingBytes);
      next += interval;
    }
    if (pending.empty()) return now >= began + time;
    const std::uint64_t stored = server.count(subject);
    worst = std::max(worst, seconds_since(pending.front()));
    for (; arrived < stored; ++arrived) pending.pop_front();
    return false;
  };
  eventually(step, time + kWaitLimit, kPoll);
  return worst;
}

void slow_link(RemoteType type, std::size_t payload_bytes, Nanoseconds time) {
  constexpr double kLinkBytes = 1024;
  UplinkRig rig;
  rig.add_link({"sat0", LinkMedium::modem, {kLinkBytes, 600ms}});
  RemoteServer& server = rig.add_target(type, "order = \"priority\"");
  rig.start("");
  rig.post(kBulk, 20'000, payload_bytes);
  const Nanoseconds began = system_clock().monotonic();
  const double delay = worst_delay(rig, server, kUrgent, 37s, time);
  const std::string name = "slow_link_" + remote_type_name(type) + (payload_bytes == kReadingBytes ? "_small" : "");
  report(name + "_urgent", delay, 30, "s");
  // The HTTP client's first contact is a connection of its own, and HTTP/1.1 needs one for each concurrent request.
  const std::uint64_t needed = type == RemoteType::http || type == RemoteType::s3 ? 1 + rig.open_connections() : 1;
  report(name + "_reconnects", static_cast<double>(std::max(rig.connects(), needed) - needed), 0, "connections");
  report(name + "_goodput", static_cast<double>(server.count(kBulk) * payload_bytes) / seconds_since(began), kLinkBytes,
         "bytes/s");
}

}  // namespace

void measure_rate_error(const Scale& scale) {
  if (!can_run("rate_error")) return;
  const LinkOptions ethernet{"sat0", LinkMedium::ethernet}, modem{"sat0"};
  const LinkOptions distant{"sat0", LinkMedium::modem, {32 * 1024, 300ms}};
  const std::vector<RateCase> cases{
      {"rate_error", RemoteType::nats, RemoteType::http, ethernet, "interface = \"sat0\""},
      {"rate_error_sockets", RemoteType::nats, RemoteType::http, modem},
      {"rate_error_600ms", RemoteType::nats_tls, RemoteType::http, distant},
      {"rate_error_s3_postgres", RemoteType::s3, RemoteType::postgres, modem}};
  std::vector<std::jthread> threads;
  threads.reserve(cases.size());
  for (const RateCase& chosen : cases) threads.emplace_back(rate_error, chosen, scale.quick ? 20s : 60s);
}

void measure_idle_bytes(const Scale& scale) {
  if (!can_run("idle_bytes")) return;
  const auto begin = [&](IdleCase chosen) {
    return std::async(std::launch::async, idle_bytes, chosen, scale.quick ? 20s : 70s);
  };
  auto closed = begin(IdleCase::outside_hours);
  auto started = begin(IdleCase::after_start);
  auto delivered = begin(IdleCase::after_delivery);
  report("idle_bytes", static_cast<double>(started.get()), 0, "bytes");
  report("idle_bytes_after_delivery", static_cast<double>(delivered.get()), 0, "bytes");
  report("idle_bytes_outside_hours", static_cast<double>(closed.get()), 0, "bytes");
}

void measure_uplink(const Scale& scale) {
  const std::jthread idle(measure_idle_bytes, scale);
  holdfast::measure_rate_error(scale);
}

void measure_slow_link(const Scale& scale) {
  if (!can_run("slow_link")) return;
  std::deque<std::jthread> threads;
  for (const RemoteType type : {RemoteType::nats, RemoteType::nats_tls, RemoteType::http, RemoteType::s3,
                                RemoteType::postgres, RemoteType::mysql}) {
    for (const std::size_t payload_bytes : {kPayloadBytes, kReadingBytes})
      threads.emplace_back(slow_link, type, payload_bytes, scale.quick ? 2min : 10min);
  }
}

void measure_fresh_latency(const Scale& scale) {
  if (!can_run("fresh_latency")) return;
  constexpr double kBacklogShare = 0.7;
  UplinkRig rig;
  NetworkLink& link = rig.add_link({"sat0", LinkMedium::modem, {32 * 1024, 300ms}});
  RemoteServer& server = rig.add_target(RemoteType::nats, fmt::format("{}\nfresh_share = \"30%\"", kOverSatellite));
  link.down();
  rig.start(uplink_table("satellite", kRate));
  rig.post(kBulk, scale.quick ? 20'000 : 1'000'000, kReadingBytes);
  link.up();
  CHECK(eventually([&] { return link.bytes() > 0; }, kWaitLimit));
  const Nanoseconds began = system_clock().monotonic();
  report("fresh_latency", worst_delay(rig, server, kFresh, 500ms, scale.quick ? 30s : 120s), 15, "s");
  const double old_rate = static_cast<double>(server.count(kBulk)) / seconds_since(began);
  const double new_rate = static_cast<double>(server.count(kFresh)) / seconds_since(began);
  report("fresh_backlog_drain", old_rate, kBacklogShare * (old_rate + new_rate), "records/s");
}

}  // namespace holdfast
