// The delivery rules (forwarder/delivery/RULES.md) under faults, in real time: cuts, an endpoint that refuses
// everything, and a great many failed records.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <optional>
#include <utility>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/net/certificates.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nginx_server.h"
#include "tests/support/uplink/relayed_hub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kPhotoBytes = 500'000;

double in_seconds(Nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}

void cut_link(HubType type, Nanoseconds time) {
  constexpr std::size_t kLinkBytes = std::size_t{16} << 10;
  constexpr double kPhotoSeconds = static_cast<double>(kPhotoBytes) / kLinkBytes;
  RelayedHub hub(type);
  hub.link().slow_down(kLinkBytes);
  FieldDevice device({hub.target()});
  hub.cut_every(1min);
  Nanoseconds last_reading = system_clock().wall().since_1970;
  // Photos and cuts have different periods, so that some photos are cut and others are not.
  Periodic photos(0s, 45s, [&] { device.post(kPhoto, kPhotoBytes); });
  Periodic readings(0s, 1s, [&] { device.post(kReading); }), alarms(2s, 20s, [&] { device.post(kAlarm); });
  run_for(time, {&photos, &readings, &alarms});
  const auto has_all = [&] {
    return hub.count(kAlarm) == alarms.calls() && hub.count(kReading) == readings.calls() &&
           hub.count(kPhoto) == photos.calls();
  };
  eventually(has_all, 5min, 1s);
  CHECK(hub.count(kAlarm) == alarms.calls());

  Nanoseconds gap{0};
  for (const HubRecord& reading : hub.stored(kReading))
    gap = std::max(gap, reading.received_at - std::exchange(last_reading, reading.received_at));
  const std::string name = fmt::format("cut_link_{}", hub_type_name(type));
  report(name + "_urgent", in_seconds(hub.worst_delay(kAlarm)), 15 + kPhotoSeconds, "s");
  // A reading keeps its place behind a new photo, which may follow the retry of one that was cut.
  report(name + "_reading_gap", in_seconds(gap), 15 + 2 * kPhotoSeconds, "s");
  report(name + "_readings", static_cast<double>(hub.count(kReading)), static_cast<double>(readings.calls()),
         "records");
  report(name + "_photos", static_cast<double>(hub.count(kPhoto)), static_cast<double>(photos.calls()), "records");
}

struct RefusalCase {
  std::string name;
  bool photo_first = false;
  bool tls = false;
};

void refusal_cost(const RefusalCase& chosen, Nanoseconds time) {
  std::atomic<std::size_t> photos = 0;
  const HttpStub endpoint([&](const StubRequest& request) {
    if (request.body.size() == kPhotoBytes) ++photos;
    return bare_answer(503);
  });
  std::string target = http_hub_target(endpoint.url());
  CertificateAuthority authority;
  std::optional<NginxServer> proxy;
  if (chosen.tls) {
    const CertificateAuthority::Pair pair = authority.issue("hub", "IP:127.0.0.1");
    proxy.emplace(NginxOptions{.certificate = pair.certificate,
                               .key = pair.key,
                               .answer = fmt::format("proxy_pass {};", endpoint.url("")),
                               .logs = false});
    target = fmt::format("{}tls_ca = \"{}\"\n", http_hub_target(proxy->url()), authority.ca());
  }
  FieldDevice device({target, "budget = \"5MB/day\""});
  if (chosen.photo_first) device.post(kPhoto, kPhotoBytes);
  device.post_readings(3000);
  if (!chosen.photo_first) device.post(kPhoto, kPhotoBytes);
  CHECK(!eventually([&] { return !device.box().running(); }, time, 1s));
  CHECK(endpoint.requests() > 0);
  const std::size_t allowed = std::min<std::size_t>(photos, 2) * kPhotoBytes;
  report(chosen.name, static_cast<double>(device.spent() - allowed), 100'000, "bytes");
  report(chosen.name + "_photo_attempts", static_cast<double>(photos), 2, "attempts");
}

struct MemoryRun {
  double mebibytes = 0;
  double delay = 0;  // of a good record at the end
};

// The endpoint responds with `status` to a backlog of `count` records, and accepts a new record every 100 ms. Ends when
// it has seen the whole backlog.
MemoryRun try_backlog(std::size_t count, int status) {
  constexpr std::string_view kBacklogPrefix = "{\"n\":";
  std::vector<bool> seen(count);
  std::atomic<std::size_t> tried = 0, accepted = 0;
  const HttpStub endpoint([&](const StubRequest& request) {
    if (!request.body.starts_with(kBacklogPrefix)) {
      ++accepted;
      return StubAnswer();
    }
    const std::size_t number = std::stoul(request.body.substr(kBacklogPrefix.size()));
    if (!seen.at(number)) ++tried;
    seen.at(number) = true;
    return bare_answer(status);
  });
  // The backlog is stored by an earlier run, whose intake would hide what delivery needs.
  FieldDevice device({.target = http_hub_target(endpoint.url()), .spool = ""});
  CHECK(device.box().command({"target", "hold", "hub"}).code == 0);
  device.post_readings(count);
  device.restart();

  Periodic good(0s, 100ms, [&] { device.post(kReading); });
  const auto has_tried_all = [&] {
    good.poll();
    return tried == count;
  };
  CHECK(eventually(has_tried_all, 30min, 20ms));
  const Nanoseconds began = system_clock().monotonic();
  device.post(kReading);
  CHECK(eventually([&] { return accepted > good.calls(); }, 5min));
  const MemoryRun run{mebibytes_of(device.box().pid()), seconds_since(began)};
  if (status != StubAnswer().status) CHECK(device.target()["waiting_records"].count() >= count);
  return run;
}

}  // namespace

void measure_cut_link(const Scale& scale) {
  std::deque<std::jthread> threads;
  for (const HubType type : {HubType::nats, HubType::http, HubType::gateway})
    threads.emplace_back(cut_link, type, scale.quick ? 70s : 4min);
}

void measure_refusal_cost(const Scale& scale) {
  std::deque<std::jthread> threads;
  for (const RefusalCase& chosen :
       {RefusalCase{"refusal_cost"}, {"refusal_cost_photo_first", true}, {"refusal_cost_tls", false, true}})
    threads.emplace_back(refusal_cost, chosen, scale.quick ? 1min : 10min);
}

void measure_failed_memory(const Scale& scale) {
  const std::size_t count = scale.quick ? 20'000 : 200'000;
  const MemoryRun accepted = try_backlog(count, StubAnswer().status), failed = try_backlog(count, 500);
  report("failed_memory", failed.mebibytes, accepted.mebibytes + 5, "MiB");
  report("failed_memory_new_record", failed.delay, 60, "s");
}

}  // namespace holdfast
