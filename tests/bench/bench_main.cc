// holdfast_bench [OPTION]... DIRECTORY [NAME]...: measures on the file system of DIRECTORY, and prints a line of JSON
// for each figure. tests/bench/run.sh lists the options and the names.
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <string>

#include "tests/bench/figures.h"
#include "tests/support/remove_tree.h"

int main(int argc, char** argv) {
  using namespace holdfast;
  Scale scale;
  std::vector<std::string> words;
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    if (word == "--quick") {
      scale.quick = true;
    } else if (word == "--messages" && i + 1 < argc) {
      scale.message_files.push_back(argv[++i]);
    } else if (word == "--against" && i + 1 < argc) {
      scale.against = argv[++i];
    } else {
      words.push_back(word);
    }
  }
  struct Kind {
    std::string name;
    void (*measure)(const Scale& scale);
    bool in_quick = true;  // where none is named; the others take longer than that may
    bool in_full = true;   // false: runs only when named
  };
  const std::vector<Kind> all{{"commits", measure_commits},
                              {"servers", measure_servers},
                              {"intake_http", measure_http_intake},
                              {"intake_mqtt", measure_mqtt_intake, false},
                              {"intake_tail", measure_tail, false, false},
                              {"held_topics", measure_held_topics, false},
                              {"http", measure_http, false},
                              {"idle", measure_idle, false},
                              {"intake_sequential", measure_sequential_intake, false},
                              {"drain_cpu", measure_drain_cpu, false},
                              {"s3", measure_s3, false},
                              {"s3_batches", measure_s3_batches, false},
                              {"coherence", measure_coherence, false},
                              {"drain_mqtt", measure_mqtt_drain, false},
                              {"databases", measure_databases, false},
                              {"odbc", measure_odbc, false},
                              {"far", measure_far, false},
                              {"identities", measure_identities, false},
                              {"backlog", measure_backlog},
                              {"backlog_bytes", measure_backlog_bytes},
                              {"backlog_wear", measure_backlog_wear},
                              {"wear_by_rate", measure_wear_by_rate, false},
                              {"wear_nats_source", measure_nats_source_wear, false, false},
                              {"nats_listener", measure_nats_listener, false, false},
                              {"backlog_speed", measure_backlog_speed},
                              {"backlog_10m", measure_large_backlog, false, false},
                              {"kept_wear", measure_kept_wear, false},
                              {"kept_speed", measure_kept_speed, false},
                              {"kept_10m", measure_many_kept, false, false},
                              {"capacity_4g", measure_capacity, false, false},
                              {"capacity_4g_http", measure_http_capacity, false, false},
                              {"density", measure_density, false},
                              {"damage", measure_damage, false},
                              {"wear", measure_wear, false},
                              {"wear_gateway", measure_gateway_wear, false, false},
                              {"wear_outage", measure_outage_wear, false, false},
                              {"drain_gzip_cpu", measure_gzip_drain, false},
                              {"drain_gateway_cpu", measure_gateway_drain_cpu, false},
                              {"work_gzip", measure_gzip_work, false, false},
                              {"work_json", measure_json_work, false, false},
                              {"work_http", measure_http_work, false, false},
                              {"work_nats", measure_nats_work, false, false},
                              {"work_gateway", measure_gateway_work, false, false},
                              {"work_intake", measure_intake_work, false, false},
                              {"discard_wear", measure_discard_wear, false},
                              {"start_after_runs", measure_start_after_runs, false, false},
                              {"cycle", measure_cycle, false},
                              {"cycle_10m", measure_large_cycle, false, false},
                              {"fleet_10k", measure_fleet, false, false},
                              {"gateway_failover", measure_gateway_failover, false, false},
                              {"stick_parts", measure_stick_parts, false, false},
                              {"file_kills", measure_file_kills, false, false},
                              {"file_alarm", measure_file_alarm, false, false},
                              {"file_cuts", measure_file_cuts, false, false},
                              {"file_rate", measure_file_rate, false, false},
                              {"drop_waiting", measure_drop_waiting, false, false},
                              {"drop_delay", measure_drop_delay, false, false},
                              {"keep_files", measure_kept_files, false, false},
                              {"follow_csv", measure_follow_csv, false, false},
                              {"follow_growth", measure_follow_growth, false, false},
                              {"follow_append", measure_follow_append, false, false},
                              {"follow_idle", measure_follow_idle, false, false},
                              {"web", measure_web, false},
                              {"restart_rss", measure_restart_memory, false},
                              {"wire_bytes", measure_wire_bytes, false},
                              {"https_wire_bytes", measure_https_wire_bytes, false},
                              {"https_fleet", measure_https_fleet, false, false},
                              {"outbox_bytes", measure_outbox_bytes, false},
                              {"outbox_slow_link", measure_outbox_slow_link, false, false},
                              {"refill", measure_refill, false, false},
                              {"refill_sql", measure_sql_refill, false, false},
                              {"outbox_10k", measure_outbox_fleet, false, false},
                              {"bundle_drain_thin", measure_bundle_drain_thin, false},
                              {"bundle_drain_satellite", measure_bundle_drain_satellite, false, false},
                              {"gateway_throughput", measure_gateway_throughput, false},
                              {"hub_fault_bytes", measure_hub_fault_bytes, false, false},
                              {"hub_slow_target", measure_hub_slow_target, false, false},
                              {"photo_link", measure_photo_link, false},
                              {"photo_memory", measure_photo_memory, false},
                              {"uplink", measure_uplink, false},
                              {"rate_error", measure_rate_error, false, false},
                              {"idle_bytes", measure_idle_bytes, false, false},
                              {"slow_link", measure_slow_link, false, false},
                              {"fresh_latency", measure_fresh_latency, false, false},
                              {"cut_link", measure_cut_link, false, false},
                              {"refusal_cost", measure_refusal_cost, false, false},
                              {"failed_memory", measure_failed_memory, false, false},
                              {"device", measure_device_writes}};
  if (words.empty()) {
    std::fputs("holdfast_bench [OPTION]... DIRECTORY [NAME]...; see tests/bench/run.sh --help\n", stderr);
    return 2;
  }
  scale.directory = words[0] + "/holdfast-bench";
  remove_tree(scale.directory);
  std::filesystem::create_directories(scale.directory);
  for (const Kind& kind : all) {
    const bool named = std::find(words.begin() + 1, words.end(), kind.name) != words.end();
    if (named || (words.size() == 1 && (scale.quick ? kind.in_quick : kind.in_full))) kind.measure(scale);
  }
  remove_tree(scale.directory);
}
