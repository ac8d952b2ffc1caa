#include "tests/bench/line_device.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <string_view>
#include <utility>

#include "forwarder/encoding/compression.h"
#include "spool/base/check.h"
#include "spool/spool_options.h"
#include "tests/bench/bench_disk.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"

namespace holdfast {
namespace {

constexpr std::size_t kPostBytes = 256U << 10U;

std::string line_tables(int port, const std::string& url, const LineSetup& setup) {
  const std::string edge =
      fmt::format("[[source]]\nname = 'edge'\ntype = 'nats'\nurl = '{}'\nstream = 'EDGE'\n", setup.edge_url);
  return (setup.edge_url.empty() ? "" : edge) +
         fmt::format(
             "[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\nsplit = \"lines\"\n"
             "[[target]]\nname = \"hub\"\ntype = \"http\"\nurl = \"{}\"\n{}\n",
             port, url, setup.target);
}

std::uint64_t line_checksum(std::string_view line) {
  return std::hash<std::string_view>()(line);
}

}  // namespace

std::string readings_as_text(Readings& readings, std::size_t bytes) {
  std::string text;
  while (text.size() < bytes) text.append(readings.next().payload).push_back(' ');
  text.resize(bytes);
  return text;
}

LineDevice::LineDevice(const std::string& program, LineSetup setup)
    : setup_(std::move(setup)),
      hub_([this](const StubRequest& request) { return receive(request); }),
      box_(program, {line_tables(port_, hub_.url(), setup_), fmt::format("max_records = {}", SpoolLimits().max_records),
                     setup_.state_dir, "", "test", setup_.appliance}) {
  link_down();
  box_.start();
  CHECK(eventually([&] { return box_.has_whole_journal(); }));
  CHECK(eventually([&] { return HttpConnection(port_).exchange("GET / HTTP/1.1\r\n\r\n").status != 0; }));
}

std::uint64_t LineDevice::post(std::uint64_t lines) {
  HttpConnection producer(port_);
  std::uint64_t accepted = 0;
  while (accepted < lines) {
    std::string body;
    std::uint64_t count = 0, sum = 0;
    for (; accepted + count < lines && body.size() < kPostBytes; ++count) {
      const std::string line =
          setup_.line_bytes == 0 ? readings_.next().payload : readings_as_text(readings_, setup_.line_bytes);
      sum += line_checksum(line);
      body.append(line).push_back('\n');
    }
    const HttpReply reply = producer.exchange(post_request("/telemetry/sensor", body));
    if (reply.status != 201) {
      fmt::print(stderr, "the intake stopped after {} lines: {} {}\n", accepted, reply.status, reply.body);
      break;
    }
    accepted += count;
    posted_sum_ += sum;
  }
  posted_ += accepted;
  return accepted;
}

std::uint64_t LineDevice::publish(std::uint64_t readings) {
  constexpr std::uint64_t kSlice = 200'000;  // few enough that the server still has them in its cache
  JetStreamClient producer(setup_.edge_url);
  const std::uint64_t before = posted_;
  std::uint64_t taken = before;
  while (taken == posted_ && posted_ < before + readings) {
    producer.publish_each(std::min(kSlice, before + readings - posted_), [&] {
      DemoReading reading = readings_.next();
      ++posted_;
      posted_sum_ += line_checksum(reading.payload);
      return SeenMessage{std::move(reading.subject), {}, std::move(reading.payload)};
    });
    const auto has_stopped = [&] {
      const Json status = box_.status();
      taken = status["accounting"]["taken"].count();
      return taken == posted_ || !status["disk"]["pressure"].text().empty();
    };
    CHECK(eventually(has_stopped, kPatience, std::chrono::milliseconds(50)));
  }
  return taken - before;
}

void LineDevice::link_up() {
  hub_.start();
  (void)box_.ask("target kick", Json::Fields{{"target", "hub"}});
}

void LineDevice::wait_until_drained() {
  const auto has_ended = [&] { return !box_.running() || !has_record_files(box_.spool()); };
  CHECK(eventually(has_ended, std::chrono::hours(1), std::chrono::milliseconds(20)));
  if (!box_.running()) fmt::print(stderr, "{}", box_.log());
  CHECK(box_.running());
}

StubAnswer LineDevice::receive(const StubRequest& request) {
  const std::optional<Bytes> expanded = gunzip(as_bytes(request.body), SIZE_MAX);
  for (std::string_view rest = expanded ? as_text(*expanded) : request.body; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    arrived_sum_ += line_checksum(line);
    ++arrived_;
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
  }
  StubAnswer answer;
  answer.delay = setup_.response_time;
  return answer;
}

}  // namespace holdfast
