// Targets 100 ms away: there what is on its way at once decides how fast they are, and both sides have as much.
#include "tests/bench/drain.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

constexpr std::size_t kWindow = 1024;
constexpr std::size_t kInFlight = FaultProxy::kMostLinks;
constexpr std::size_t kRows = 1024;  // of a transaction

void measure(const std::string& name, const Upstream& upstream, std::uint64_t at_once, const Scale& scale) {
  Edge edge(at_once * (scale.quick ? 10 : 40));
  const Pair pair = drain_far(edge, upstream, scale.quick ? 1 : 5);
  report("drain_" + name + "_100ms", pair.ours, pair.limit, "records/s");
}

void measure_database(const std::string& name, DatabaseKind dialect, const Scale& scale) {
  if (DatabaseServer::why_none(dialect).empty()) measure(name, database_upstream(dialect, kRows), kRows, scale);
}

}  // namespace

void measure_far(const Scale& scale) {
  measure("nats", nats_upstream(kWindow), kWindow, scale);
  if (why_no_nginx().empty()) measure("http", http_upstream(kInFlight), kInFlight, scale);
  measure("s3", s3_upstream(kInFlight), kInFlight, scale);
  measure_database("postgres", DatabaseKind::postgres, scale);
  measure_database("mysql", DatabaseKind::mysql, scale);
}

}  // namespace holdfast
