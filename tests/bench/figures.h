// What a benchmark measures and prints: ours and the limit, from the same run.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "spool/base/clock.h"

namespace holdfast {

struct Scale {
  bool quick = false;
  std::string directory;  // on the file system that is measured
  std::vector<std::string> message_files;  // further data sets, with a message in each line
  std::string against;                     // another holdfast program to compare with, or empty
};

double seconds_since(Nanoseconds began);
double median(std::vector<double> values);

// One line of JSON. `ratio` is ours by limit, whichever of the two should be larger; null if the limit is 0.
void report(const std::string& name, double ours, double limit, const std::string& unit);

// Both sides in turn, as many rounds; the median of each.
struct Pair {
  double ours = 0;
  double limit = 0;
};
Pair alternate(int rounds, const std::function<double()>& ours, const std::function<double()>& limit);

struct Figure {
  std::string name;
  double value = 0;
  double limit = 0;
  std::string unit;
};
// Reports the median of each figure. With Scale::against, the two programs take turns, and NAME_against has the other
// program's median as its limit. Every round must return the same figures in the same order.
void report_rounds(const Scale& scale, int rounds,
                   const std::function<std::vector<Figure>(const std::string& program)>& round);

// The benchmarks, each by its file.
void measure_commits(const Scale& scale);
void measure_device_writes(const Scale& scale);
void measure_servers(const Scale& scale);
void measure_http_intake(const Scale& scale);
void measure_tail(const Scale& scale);
void measure_mqtt_intake(const Scale& scale);
void measure_nats_listener(const Scale& scale);  // needs $HOLDFAST_NATS_NEWEST
void measure_held_topics(const Scale& scale);
void measure_http(const Scale& scale);
void measure_web(const Scale& scale);
void measure_drop_waiting(const Scale& scale);
void measure_drop_delay(const Scale& scale);
void measure_kept_files(const Scale& scale);
void measure_follow_csv(const Scale& scale);
void measure_follow_growth(const Scale& scale);
void measure_follow_append(const Scale& scale);
void measure_follow_idle(const Scale& scale);
void measure_databases(const Scale& scale);
void measure_odbc(const Scale& scale);
void measure_s3(const Scale& scale);
void measure_s3_batches(const Scale& scale);
void measure_coherence(const Scale& scale);
void measure_mqtt_drain(const Scale& scale);
void measure_far(const Scale& scale);         // the targets again, 100 ms away
void measure_identities(const Scale& scale);  // not with --quick
void measure_backlog(const Scale& scale);     // and what a start costs with it

// With small records. Each is described in its file.
void measure_backlog_bytes(const Scale& scale);
void measure_backlog_wear(const Scale& scale);
void measure_wear_by_rate(const Scale& scale);
void measure_backlog_speed(const Scale& scale);
void measure_large_backlog(const Scale& scale);
void measure_kept_wear(const Scale& scale);
void measure_kept_speed(const Scale& scale);
void measure_many_kept(const Scale& scale);
void measure_capacity(const Scale& scale);
void measure_http_capacity(const Scale& scale);
void measure_density(const Scale& scale);
void measure_damage(const Scale& scale);
void measure_wear(const Scale& scale);
void measure_gateway_wear(const Scale& scale);
void measure_outage_wear(const Scale& scale);
void measure_gzip_drain(const Scale& scale);
void measure_discard_wear(const Scale& scale);
void measure_start_after_runs(const Scale& scale);
void measure_refill(const Scale& scale);
void measure_sql_refill(const Scale& scale);
void measure_cycle(const Scale& scale);
void measure_large_cycle(const Scale& scale);

// What the program costs a small device.
void measure_idle(const Scale& scale);
void measure_sequential_intake(const Scale& scale);
void measure_drain_cpu(const Scale& scale);
void measure_restart_memory(const Scale& scale);
void measure_nats_source_wear(const Scale& scale);  // needs root, $HOLDFAST_NATS_2_10 and $HOLDFAST_NATS_NEWEST

// Instructions and allocations for each record. They need valgrind.
void measure_gzip_work(const Scale& scale);
void measure_json_work(const Scale& scale);
void measure_http_work(const Scale& scale);
void measure_nats_work(const Scale& scale);
void measure_gateway_work(const Scale& scale);
void measure_intake_work(const Scale& scale);

// Through a gateway. The second needs root.
void measure_wire_bytes(const Scale& scale);
void measure_bundle_drain_thin(const Scale& scale);
void measure_bundle_drain_satellite(const Scale& scale);
void measure_gateway_throughput(const Scale& scale);
void measure_gateway_drain_cpu(const Scale& scale);
void measure_hub_fault_bytes(const Scale& scale);
void measure_hub_slow_target(const Scale& scale);
void measure_https_wire_bytes(const Scale& scale);
void measure_https_fleet(const Scale& scale);
void measure_photo_link(const Scale& scale);
void measure_photo_memory(const Scale& scale);
void measure_fleet(const Scale& scale);
void measure_gateway_failover(const Scale& scale);
void measure_stick_parts(const Scale& scale);
void measure_outbox_bytes(const Scale& scale);
void measure_outbox_slow_link(const Scale& scale);  // needs root
void measure_outbox_fleet(const Scale& scale);

// Large files in pieces. The last two need $HOLDFAST_MINIO, and the last one $HOLDFAST_RCLONE.
void measure_file_kills(const Scale& scale);
void measure_file_alarm(const Scale& scale);
void measure_file_cuts(const Scale& scale);
void measure_file_rate(const Scale& scale);

// Between network namespaces; skipped without root. The first is the next two in parallel.
void measure_uplink(const Scale& scale);
void measure_rate_error(const Scale& scale);
void measure_idle_bytes(const Scale& scale);
void measure_slow_link(const Scale& scale);
void measure_fresh_latency(const Scale& scale);

// The delivery rules under faults.
void measure_cut_link(const Scale& scale);
void measure_refusal_cost(const Scale& scale);
void measure_failed_memory(const Scale& scale);

}  // namespace holdfast
