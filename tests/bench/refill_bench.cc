// Refills a million readings, and compares that with their first delivery: the rate, the bytes and the peak memory.
// Also compares a refill into a large SQL table with one into an empty table.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>

#include "appliance/cli/demo/readings.h"
#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/record_memory.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kRefillLinesPerPost = 1000;
constexpr double kRefillMemoryLimitMiB = 64;
constexpr double kLeastShareOfDrainRate = 0.43 * 0.95;  // a twentieth below the measured share

void post_for_refill(int port, std::uint64_t count) {
  CHECK(eventually([&] { return HttpConnection(port).exchange("GET / HTTP/1.1\r\n\r\n").status != 0; }));
  HttpConnection producer(port);
  Readings readings(1s);
  for (std::uint64_t posted = 0; posted < count; posted += kRefillLinesPerPost) {
    std::string body;
    for (std::uint64_t line = 0; line < kRefillLinesPerPost; ++line) body += readings.next().payload + '\n';
    CHECK(producer.exchange(post_request("/telemetry/sensor", body)).status == 201);
  }
}

// The table has the printed index, and lacks the refill's rows. Its inbox remembers them.
void measure_refill_of_table(const Scale& scale, DatabaseKind kind, const char* type, const char* numbers) {
  if (!DatabaseServer::why_none(kind).empty()) return;
  const std::uint64_t count = scale.quick ? 10'000 : 100'000;
  const DatabaseServer server({.dialect = kind, .syncs = true});
  const int port = free_port();
  Appliance box(
      holdfast_binary(),
      {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n"
                   "[[target]]\nname = 'db'\ntype = '{}'\nhost = '127.0.0.1'\nport = {}\ndatabase = '{}'\n"
                   "user = '{}'\npassword_file = '{}'\n[[target.table]]\ntable = 'readings'\n"
                   "columns = {{ record_key = 'key', body = 'payload:text' }}\n",
                   port, type, server.port(), DatabaseServer::kDatabase, DatabaseServer::kUser, server.password_file()),
       "keep_delivered = '30d'"});
  const std::string schema = box.command({"target", "schema", "db"}).out;
  server.query(
      schema.substr(0, schema.find("-- For holdfast certify")) +
      "CREATE INDEX readings_by_record ON readings (record_key);" +
      (kind == DatabaseKind::postgres ? fmt::format("GRANT ALL ON readings, inbox TO {}", DatabaseServer::kUser) : ""));
  box.start();
  post_for_refill(port, count);
  CHECK(box.command({"sync"}, 10min).code == 0);
  const auto rate_beside = [&](std::uint64_t rows) {
    server.query("TRUNCATE TABLE readings");
    if (rows > 0)
      server.query(
          fmt::format("INSERT INTO readings (record_key, body) SELECT concat('gen:', n % 100, ':', n), "
                      "repeat('x', 100) FROM {}",
                      fmt::format(fmt::runtime(numbers), rows)));
    // A table that has grown has statistics. Without them, PostgreSQL ignores the index until its next autovacuum.
    if (rows > 0 && kind == DatabaseKind::postgres) server.query("ANALYZE readings");
    const Nanoseconds began = system_clock().monotonic();
    CHECK(box.command({"refill", "start", "--target", "db", "--since", "1d"}).code == 0);
    const auto is_done = [](const Json& refill) { return refill["state"].text() == "done"; };
    CHECK(
        eventually([&] { return std::ranges::all_of(Json::List(box.status()["refills"].list()), is_done); }, 1h, 50ms));
    const double rate = static_cast<double>(count) / seconds_since(began);
    CHECK(server.query("SELECT count(*) FROM readings") == fmt::format("{}\n", rows + count));
    return rate;
  };
  const double empty_rate = rate_beside(0);
  report(std::string("refill_") + type, rate_beside(10 * count), empty_rate / 2, "records/s");
}

}  // namespace

void measure_sql_refill(const Scale& scale) {
  measure_refill_of_table(scale, DatabaseKind::postgres, "postgres", "generate_series(1, {}) AS numbers (n)");
  if (!DatabaseServer::is_oracle_mysql())
    measure_refill_of_table(scale, DatabaseKind::mysql, "mysql", "(SELECT seq AS n FROM seq_1_to_{}) AS numbers");
}

void measure_refill(const Scale& scale) {
  const std::uint64_t count = scale.quick ? 100'000 : 1'000'000;
  std::atomic<std::uint64_t> bytes = 0;
  HttpStub endpoint([&](const StubRequest& request) {
    bytes += request.body.size();
    for (const auto& [name, value] : request.headers) bytes += name.size() + value.size();
    return StubAnswer();
  });
  endpoint.stop();
  const int port = free_port();
  Appliance box(holdfast_binary(),
                {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n"
                             "[[target]]\nname = 'api'\ntype = 'http'\nurl = '{}'\nbody = 'envelope'\nbatch = 1000\n"
                             "window = 4096\ncompression = 'gzip'\nignores_repeats = true\n",
                             port, endpoint.url()),
                 "keep_delivered = '30d'"});
  box.start();
  post_for_refill(port, count);
  CHECK(box.terminate() == 0);

  // Each pass has a process of its own, so that the peak memory is its own.
  const auto rate_of = [&](const auto& begin) {
    box.start();
    const Nanoseconds began = system_clock().monotonic();
    begin();
    CHECK(eventually([&] { return box.target("api")["delivered"].count() == count; }, 1h, 50ms));
    return static_cast<double>(count) / seconds_since(began);
  };
  const double drain_rate = rate_of([&] {
    endpoint.start();
    (void)box.ask("target kick", Json::Fields{{"target", "api"}});
  });
  const std::uint64_t drain_bytes = bytes.exchange(0);
  CHECK(box.terminate() == 0);
  const double refill_rate =
      rate_of([&] { CHECK(box.command({"refill", "start", "--target", "api", "--since", "1d"}).code == 0); });
  CHECK(eventually([&] { return box.status()["refills"].list().at(0)["state"].text() == "done"; }));

  const auto each = [count](std::uint64_t total) { return static_cast<double>(total) / static_cast<double>(count); };
  report("refill", refill_rate, kLeastShareOfDrainRate * drain_rate, "records/s");
  report("refill_bytes", each(bytes), each(drain_bytes), "bytes/record");
  report("refill_rss", peak_mebibytes_of(box.pid()), kRefillMemoryLimitMiB, "MiB");
}

}  // namespace holdfast
