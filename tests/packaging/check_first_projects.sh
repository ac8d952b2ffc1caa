#!/usr/bin/env bash
# Runs the commands of docs/start/first-projects.md against InfluxDB, PostgreSQL, nginx and Mosquitto, and counts them.
#     check_first_projects.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require influxd initdb psql nginx openssl mosquitto mosquitto_pub
read_page docs/start/first-projects.md

# at_most COUNT COMMANDS
at_most() {
  [[ -n $2 && $(wc -l <<<"$2") -le $1 && $2 != *';'* && $2 != *'&&'* ]] || fail "not 1 to $1 commands: $2"
}

project='MQTT sensors to InfluxDB'
echo "$project"
machine barn
start_influxdb
start_mosquitto
at_most 5 "$(commands "$project")"
follow "$(commands "$project" | sed '$d')"
eventually grep -q 'sensors/#' /run/test/mosquitto.log || fail "holdfast did not subscribe: $(sudo holdfast status)"
follow "$(commands "$project" | tail -n 1)"
has_point() {
  curl -sG http://localhost:8086/query -d db=farm \
    --data-urlencode 'q=SELECT temp, door_str, subject FROM sensors WHERE time > now() - 10m AND time <= now()' |
    grep -qF ',21.5,"open","sensors.barn"]]'
}
eventually has_point || fail "the point did not arrive: $(sudo holdfast status)"
systemctl stop holdfast
stop_mosquitto

project='HTTP to PostgreSQL'
echo "$project"
machine database
start_postgres
at_most 5 "$(commands "$project")"
follow "$(commands "$project")"
eventually has_rows 'SELECT subject, temp, hum, pg_typeof(temp), pg_typeof(hum), recorded_at IS NULL FROM readings' \
  'pump.7|21.5|40.2|real|numeric|f' || fail "the row did not arrive: $(sudo holdfast status)"
systemctl stop holdfast
sudo -u postgres psql -q -c 'DROP DATABASE plant' -c 'DROP USER holdfast'

project='MQTT sensors to HTTPS'
echo "$project"
machine sensors
start_https_server
at_most 5 "$(commands "$project")"
follow "$(commands "$project")"
eventually grep -qx 'POST /v1/readings sensors.pump.7 21.5' /run/test/nginx/posts ||
  fail "the reading did not arrive: $(sudo holdfast status)"
systemctl stop holdfast

project='Two devices through a gateway to PostgreSQL'
echo "$project"
at_most 5 "$(commands "$project" 1 && commands "$project" 3)"
at_most 3 "$(commands "$project" 2)"
machine hub
follow "$(commands "$project" 1)"
key=$(grep -om1 'holdfast-public-1:[0-9a-f]*' <<<"$output")
is_pending() { [[ $(sudo holdfast gateway pending) == *"$1"* ]]; }
# The devices share a network here, so they take turns with their ports.
accept=$(commands "$project" 3)
for number in 1 2; do
  machine "truck-0$number"
  follow "$(commands "$project" 2 | sed -e "s/holdfast-public-1:\.\.\./$key/" -e "s/truck-01/truck-0$number/")"
  fingerprint=$(sed -n 's/.* with fingerprint \(.*\)\.$/\1/p' <<<"$output")
  accept=${accept/FINGERPRINT_$number/$fingerprint}
  machine hub
  eventually is_pending "$fingerprint" || fail "truck-0$number did not ask to be enrolled"
  [ "$number" -eq 2 ] || systemctl stop holdfast
done
follow "$accept"
query='SELECT site, subject, temp FROM readings ORDER BY site'
eventually has_rows "$query" 'truck-02|pump.7|21.5' || fail "the running device's row did not arrive"
systemctl stop holdfast
machine truck-01
systemctl enable --now holdfast
eventually has_rows "$query" $'truck-01|pump.7|21.5\ntruck-02|pump.7|21.5' ||
  fail "the restarted device's row did not arrive"
all_blocks_were_used
