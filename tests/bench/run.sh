#!/usr/bin/env bash
# How fast holdfast is, side by side with the limit, from the same run: one JSON object a line,
# {"name":…, "ours":…, "limit":…, "ratio":…, "unit":…}.
#
#     tests/bench/run.sh [--quick] [--no-install] [--dir DIRECTORY] [--messages FILE]... [--against PROGRAM] [NAME]...
#
# NAME: commits, servers, intake_http, http, s3, coherence, databases, odbc, far (100 ms away), identities, backlog,
# backlog_bytes, backlog_wear, wear_by_rate, backlog_speed, web, wire_bytes, bundle_drain_thin, gateway_throughput,
# photo_link, photo_memory (records in parts), drain_mqtt, idle, intake_sequential, restart_rss, drain_cpu,
# density, damage, wear, cycle, s3_batches, https_wire_bytes, intake_mqtt, held_topics,
# uplink, device. The default is all of these; with --quick it is commits, servers, intake_http, backlog, backlog_bytes,
# backlog_wear, backlog_speed and device. wire_bytes unpacks nats-server 2.10 from Debian 13 into the cache, for its leaf
# node. It also reports wire_bytes_http_lines, wire_bytes_http_envelope and wire_bytes_http_source. coherence downloads the
# server from Maven Central, and is skipped without Maven.
#
# Two long benchmarks run only when named: backlog_10m (ten million pending records) and capacity_4g (32 million on a
# 4 GiB ext4; needs root). As root, the benchmarks of small records use loop disks, whose images are in DIRECTORY.
# capacity_4g_http is the same with an HTTP source instead of a NATS source.
#
# density reports the disk space per record of several data sets. Each --messages FILE adds one, with a message in each
# line. damage overwrites 16 KiB of a pack. wear counts device writes at low rates (needs root). wear_outage does so for
# an outage of 21 minutes in real time, and wear_gateway for a gateway target. Both run only when named.
#
# cycle fills a spool, restarts the program and drains it. cycle_10m has ten million records, and runs only when named.
#
# --against PROGRAM also runs another holdfast, such as an older release, in cycle, cycle_10m, damage, drain_cpu,
# restart_rss, file_* and the intake of servers. The limit of each NAME_against is that program's figure. Relative paths
# start at the root of the repository.
#
# drain_gzip_cpu and drain_gateway_cpu are the CPU time of a drain, with the removal of all names. discard_wear counts
# the bytes that `spool discard` writes (needs root). These three are part of the default, and use --against.
# work_gzip, work_json, work_http, work_nats, work_gateway and work_intake count instructions and allocations for each
# reading, with valgrind. They use --against, and run only when named.
# start_after_runs compares a start after 5,000 runs of one outage with one after 500, and runs only when named.
#
# bundle_drain_satellite compares a gateway target with a leaf node at 1 Mbit/s and 600 ms. It needs root, uses --against,
# and runs only when named.
#
# s3_batches counts the objects and bytes of a day of readings with format = "batches".
#
# https_wire_bytes sends readings through nginx and tinyproxy. https_fleet (1,000 devices over HTTPS, 50 of them
# uploading slowly) runs only when named.
#
# kept_wear (with kept_bytes) and kept_speed (kept_intake, kept_drain) compare runs with and without keep_delivered,
# and are part of the default. kept_10m (kept_start, kept_rss, kept_read_hour) runs only when named.
#
# refill compares a refill of a million readings with their drain. It also reports refill_bytes and refill_rss, and runs
# only when named. So does refill_sql (refill_postgres, refill_mysql): 100,000 rows into a table of a million.
#
# With --against, databases compares only the two programs, and kept_wear adds kept_wear_program and kept_bytes_program.
#
# outbox_bytes measures messages from the hub. outbox_slow_link (needs root) and outbox_10k run only when named.
#
# intake_tail compares the HTTP source's rate with and without `holdfast tail`. It runs only when named.
# intake_mqtt compares the MQTT listener with Mosquitto. It also reports intake_mqtt_serial and intake_mqtt_rss.
#
# held_topics reports held_resume_200, held_resume_3000 and held_cpu: readings beside MQTT topics that nobody reads.
#
# restart_rss (peak memory after a restart) also reports restart_rss_drain, restart_rss_unused and restart_rss_killed.
#
# drain_cpu drains small records in batches to nginx. It also reports drain_rss.
#
# fleet_10k (10,000 simulated devices through gateways), hub_fault_bytes and hub_slow_target run only when named.
#
# gateway_failover (six trucks and two gateways, one of them broken, over NATS and through nginx) runs only when named.
#
# drop_waiting (100,000 files in a drop directory; ten minutes) runs only when named.
# So do drop_delay (40,000 empty directories), follow_csv, follow_growth, follow_append and follow_idle.
# keep_files (100,000 kept files; a quarter of an hour) runs only when named. It installs rclone from conda-forge.
#
# wear_nats_source (seven minutes; needs root) runs only when named. It unpacks nats-server from Debian 13 and unstable.
#
# nats_listener (four minutes; needs root) compares the NATS listener with a leaf node that always syncs: rates, wear,
# memory and wakeups. It runs only when named, and unpacks nats-server from Debian unstable.
#
# stick_parts (a record of 60 MB on sticks of 25 MB) runs only when named.
#
# file_kills, file_alarm, file_cuts and file_rate send large files in pieces, and run only when named. The last two
# install MinIO and rclone from conda-forge, and are skipped without micromamba, mamba or conda.
#
# uplink consists of rate_error and idle_bytes, which can also be named. slow_link (ten minutes) and fresh_latency (a
# million pending records) run only when named. All of these use network namespaces and need root.
#
# breadth runs each feature through its command or protocol, beside psql, curl or rclone. It runs only when named, uses
# --against, and installs MinIO and rclone from conda-forge. tests/bench/breadth/run.sh selects its cases and seed.
#
# cut_link (five minutes), refusal_cost (ten) and failed_memory test the delivery rules, and run only when named.
#
# Builds the release preset. Measures on the file system of DIRECTORY (/var/tmp): let it be the one that the spool will lie
# on. --quick: smaller counts, within 70 s. What each name means: docs/development/benchmarks.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
. packaging/packages.sh
. tests/interop/servers.sh

install=yes directory=/var/tmp quick=() names=() inputs=() against=()
while [ $# -gt 0 ]; do
  case "$1" in
    --quick) quick=(--quick) ;;
    --no-install) install=no ;;
    --dir)
      [ $# -ge 2 ] || die "--dir needs a directory"
      directory=$2
      shift ;;
    --messages | --against)
      [ -f "${2:-}" ] || die "$1 needs an existing file"
      inputs+=("$1" "$(realpath "$2")")
      [ "$1" != --against ] || against=("$1" "$2")
      shift ;;
    density | damage | wear | wear_gateway | wear_outage | cycle | cycle_10m | capacity_4g_http) names+=("$1") ;;
    drain_gzip_cpu | drain_gateway_cpu | discard_wear | start_after_runs) names+=("$1") ;;
    work_gzip | work_json | work_http | work_nats | work_gateway | work_intake) names+=("$1") ;;
    breadth) names+=("$1") ;;
    s3_batches) names+=("$1") ;;
    commits | servers | intake_http | http | s3 | databases | odbc | far | identities | backlog | web | device) names+=("$1") ;;
    backlog_bytes | backlog_wear | wear_by_rate | backlog_speed | backlog_10m | capacity_4g) names+=("$1") ;;
    https_wire_bytes | https_fleet) names+=("$1") ;;
    refill | refill_sql | kept_wear | kept_speed | kept_10m) names+=("$1") ;;
    outbox_bytes | outbox_slow_link | outbox_10k) names+=("$1") ;;
    follow_csv | follow_growth | follow_append | follow_idle) names+=("$1") ;;
    intake_mqtt | intake_tail | held_topics) names+=("$1") ;;
    drop_waiting | drop_delay | keep_files | stick_parts) names+=("$1") ;;
    file_kills | file_alarm | file_cuts | file_rate) names+=("$1") ;;
    coherence | drain_mqtt | fleet_10k) names+=("$1") ;;
    idle | idle_wakeups | idle_cpu) names+=(idle) ;;
    intake_sequential | restart_rss | drain_cpu | wear_nats_source | nats_listener) names+=("$1") ;;
    gateway_failover) names+=("$1") ;;
    uplink | rate_error | idle_bytes | slow_link | fresh_latency) names+=("$1") ;;
    photo_link | photo_memory) names+=("$1") ;;
    cut_link | refusal_cost | failed_memory) names+=("$1") ;;
    bundle_drain_satellite) names+=("$1") ;;
    wire_bytes | bundle_drain_thin | gateway_throughput | hub_fault_bytes | hub_slow_target) names+=("$1") ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) die "unknown argument '$1'; see tests/bench/run.sh --help" ;;
  esac
  shift
done
# The figures are the only thing on the standard output.
{
  [ "$install" = no ] || install_packages build test test-extended bench
  cmake --preset release >/dev/null
  cmake --build build/release -j "$(build_jobs)" --target holdfast_bench
} >&2
export PATH="$PATH:/usr/sbin"
is_selected() { [[ " ${names[*]} " == *" $1 "* || $((${#names[@]} + ${#quick[@]})) -eq 0 ]]; }
if { is_selected wire_bytes || [[ " ${names[*]} " == *" bundle_drain_satellite "* ]]; } &&
  unpacked=$(unpack_from_debian trixie nats-server); then
  export HOLDFAST_LEAF_NATS_SERVER=$unpacked/usr/sbin/nats-server
fi
if [[ " ${names[*]} " =~ " "(wear_nats_source|nats_listener)" " ]]; then
  HOLDFAST_NATS_2_10=$(unpack_from_debian trixie nats-server)/usr/sbin/nats-server
  HOLDFAST_NATS_NEWEST=$(unpack_from_debian sid nats-server)/usr/sbin/nats-server
  export HOLDFAST_NATS_2_10 HOLDFAST_NATS_NEWEST
fi
if is_selected coherence && unpacked=$(install_from_maven coherence); then
  export HOLDFAST_COHERENCE=$unpacked
fi
if [[ " ${names[*]} " =~ " "(file_cuts|file_rate|breadth)" " ]] && unpacked=$(install_from_conda_forge minio-server); then
  export HOLDFAST_MINIO=$unpacked/bin/minio
fi
if [[ " ${names[*]} " =~ " "(file_rate|keep_files|breadth)" " ]] && unpacked=$(install_from_conda_forge rclone); then
  export HOLDFAST_RCLONE=$unpacked/bin/rclone
fi
if [[ " ${names[*]} " == *" breadth "* ]]; then
  tests/bench/breadth/run.sh --program build/release/holdfast --dir "$directory" "${against[@]}" ${quick:+--size small}
fi
exec build/release/tests/bench/holdfast_bench "${quick[@]}" "${inputs[@]}" "$directory" "${names[@]}"
