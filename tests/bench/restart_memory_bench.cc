// The peak memory of the real program after a restart, with small records and a batched HTTP target.
//
// restart_rss_drain   a restart with a backlog, until all of it is delivered
// restart_rss         a restart with an empty spool, after every journal segment has been used
// restart_rss_unused  the same, with segments that were never used, which recovery must search to their ends
// restart_rss_killed  a restart after a kill, with an empty spool and a journal that is full of delivered records
#include <fmt/format.h>

#include <map>

#include "forwarder/clients/http/http_client.h"
#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/record_memory.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/patience.h"
#include "tests/support/remove_tree.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

constexpr double kRestartLimitMiB = 30;
constexpr std::uint64_t kReadingsPerPost = 1000;

std::string restart_tables(int port, const std::string& url) {
  return fmt::format(R"([[source]]
name = "sensors"
type = "http"
listen = "127.0.0.1:{}"
split = "lines"

[[target]]
name = "hub"
type = "http"
url = "{}"
body = "envelope"
batch = 200
in_flight = 4
)",
                     port, url);
}

void post_small_readings(int port, std::uint64_t count) {
  HttpClientOptions options;
  options.https_only = false;
  HttpClient client(options);
  std::string lines;
  for (std::uint64_t line = 0; line < kReadingsPerPost; ++line)
    lines += fmt::format(R"({{"sensor":"pump-{:04}","celsius":21.5,"bar":3.25,"time":1700000000000000}})", line) + '\n';
  HttpRequest request;
  request.method = "POST";
  request.url = fmt::format("http://127.0.0.1:{}/readings", port);
  request.body = as_bytes(lines);
  for (std::uint64_t sent = 0; sent < count; sent += kReadingsPerPost) {
    const auto response = client.exchange(request);
    CHECK(response.ok() && response->status == 201);
  }
}

// Waits until the spool has delivered that many records in all its runs, and has removed their files.
double peak_once_delivered(Appliance& box, std::uint64_t records) {
  const auto is_done = [&] {
    return box.status()["accounting"]["delivered"].count() == records && box.has_no_record_files();
  };
  CHECK(eventually(is_done, std::chrono::minutes(10), std::chrono::milliseconds(200)));
  return peak_mebibytes_of(box.pid());
}

std::vector<Figure> restart_peaks(const Scale& scale, const std::string& program) {
  const std::uint64_t records = scale.quick ? 20'000 : 200'000;  // the latter exceeds the journal's 64 MiB
  const int port = free_port();
  HttpStub hub;
  Appliance box(program, {restart_tables(port, hub.url()), "", scale.directory + "/restart-memory"});
  std::map<std::string, double> peaks;
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }, std::chrono::minutes(1)));
  CHECK(box.terminate() == 0);
  box.start();
  peaks["restart_rss_unused"] = peak_once_delivered(box, 0);

  hub.stop();
  post_small_readings(port, records);
  CHECK(box.terminate() == 0);
  hub.start();
  box.start();
  peaks["restart_rss_drain"] = peak_once_delivered(box, records);

  CHECK(box.terminate() == 0);
  box.start();
  peaks["restart_rss"] = peak_once_delivered(box, records);

  post_small_readings(port, records);
  peak_once_delivered(box, 2 * records);
  CHECK(box.audit()["balanced"].flag());  // writes the last settlements
  box.kill9();
  box.start();
  peaks["restart_rss_killed"] = peak_once_delivered(box, 2 * records);
  box.kill9();
  remove_tree(box.state());
  std::vector<Figure> figures;
  figures.reserve(peaks.size());
  for (const auto& [name, peak] : peaks) figures.push_back({name, peak, kRestartLimitMiB, "MiB"});
  return figures;
}

}  // namespace

void measure_restart_memory(const Scale& scale) {
  report_rounds(scale, scale.quick ? 1 : 5, [&](const std::string& program) { return restart_peaks(scale, program); });
}

}  // namespace holdfast
