#!/usr/bin/env bash
# Follows docs/guides/clients.md with InfluxDB, Mosquitto, SQLite and PostgreSQL. The clients' messages are imitated,
# InfluxDB is reached without TLS, and a directory takes the place of S3.
#     check_guide_clients.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require influxd initdb psql mosquitto mosquitto_pub sqlite3 jq
read_page docs/guides/clients.md packaging/examples/sqlite-outbox/README.md
config=/etc/holdfast/holdfast.toml

to_local_influxdb() { sed 's,https://\(writer:secret@\)influx.example,http://\1localhost,'; }
# points QUERY: the time in milliseconds and the values of each point.
points() {
  curl -sG http://localhost:8086/query -d db=plant -d epoch=ms --data-urlencode "q=$1" |
    jq -r '.results[0].series[0].values[]? | join(" ")'
}
# publish FILTER TOPIC MESSAGE: waits until holdfast has subscribed.
publish() {
  eventually grep -qF "$1" /run/test/mosquitto.log || fail "holdfast did not subscribe: $(sudo holdfast status)"
  mosquitto_pub -t "$2" -m "$3"
}

echo Telegraf
machine telegraf
start_influxdb
curl -fsS -o /dev/null http://localhost:8086/query -d 'q=CREATE DATABASE plant'
follow "$(commands 'Telegraf, Node-RED or Home Assistant' | to_local_influxdb)"
echo 'mem,host=shed used=5i 1772366400000000000' | gzip |
  curl -fsS --data-binary @- -H 'Content-Encoding: gzip' "$(quoted http://127.0.0.1:8080)/write?db=plant"
expect_soon '1772366400000 5' points 'SELECT used FROM mem'

echo "Home Assistant's two clients test their connection with an empty write"
post() { curl -s -o /dev/null -w '%{http_code}' --data-binary "$2" "http://127.0.0.1:8080$1"; }
expect_now 204 post '/write?db=plant' $'\n'
expect_now 204 post '/api/v2/write?org=home&bucket=plant' ''
expect_now 1 audited $config taken
expect_now 0 jq '.sources[0].refused_requests | length' <(sudo holdfast status --json)
expect_now 400 post /pump/7 $'\n'
systemctl stop holdfast

echo Tasmota
machine tasmota
start_mosquitto
follow "$(commands Tasmota | to_local_influxdb)"
publish tele/+/SENSOR tele/plug/SENSOR '{"Time":"2026-03-01T13:00:00","ENERGY":{"Power":41}}'
expect_soon '1772366400000 41 tele.plug.SENSOR' points 'SELECT ENERGY_Power, subject FROM tele'
systemctl stop holdfast

echo Zigbee2MQTT
machine zigbee
options=$(quoted "--topics 'zigbee2mqtt/+' --time-field last_seen")
follow "$(commands Tasmota | to_local_influxdb | sed "s,--topics .* Time,$options,")"
publish zigbee2mqtt/+ zigbee2mqtt/bridge/state '{"state":"online"}'
publish zigbee2mqtt/+ zigbee2mqtt/cellar '{"last_seen":"2026-03-01T12:00:00.250Z","temperature":11.5}'
expect_soon '1772366400250 11.5' points 'SELECT temperature FROM zigbee2mqtt'
expect_soon '1 1' audited $config taken delivered
systemctl stop holdfast
stop_mosquitto

echo "A camera"
machine camera
install -d /srv/camera/gate
head -c 300000 /dev/urandom >/srv/camera/gate/001.jpg
follow "$(commands 'A camera' | sed -n '1s,s3://.*,./photos --site yard,p')"
sed -i '/^keep_files/a quiet = "100ms"' box/holdfast.toml
follow "$(commands 'A camera' | sed 1d)"
eventually cmp -s /srv/camera/gate/001.jpg /srv/holdfast/out/yard/gate/001.jpg || fail "the picture did not arrive"
systemctl stop holdfast

section='A SQLite table'
echo "$section"
machine sqlite
start_postgres
create_plant
follow "$(commands "$section" 1)"
mkdir /srv/plant killer
lite() { sqlite3 /srv/plant/plant.db "$1"; }
insert() { for temp; do lite "INSERT INTO readings VALUES ('2026-03-01 12:00:00', $temp)"; done; }
control_postgres() {
  as_user postgres pg_ctl "$1" --silent -D /run/test/postgres -l /run/test/postgres/log -o '-h 127.0.0.1'
}
lite 'CREATE TABLE readings (at TEXT, temp REAL)'
insert 1
lite "$(block "$section" 2)"
block "$section" 3 >forward.sh
insert 2
sh forward.sh
expect_soon $'1\n2' sql 'SELECT temp FROM readings ORDER BY temp'

echo "The script is killed before and after holdfast has stored a row, while the server is down"
control_postgres stop
insert 3 4 4
for step in : "$(command -v curl) \"\$@\""; do
  # shellcheck disable=SC2016  # for the wrapper's shell
  printf '#!/bin/sh\n%s\nkill -9 $PPID\n' "$step" >killer/curl
  chmod +x killer/curl
  ! PATH=$PWD/killer:$PATH sh forward.sh || fail "the script was not killed"
  expect_now 3 lite 'SELECT count(*) FROM outbox'
done
expect_now 3 audited $config taken

echo "holdfast is killed, and the application deletes its rows and reuses their row ids"
kill -9 "$(ss -Hltnp 'sport = 8080' | grep -oP 'pid=\K[0-9]+')"
lite 'DELETE FROM readings'
insert 5
! sh forward.sh 2>/dev/null || fail "the script succeeded without holdfast"
expect_now 4 lite 'SELECT count(*) FROM outbox'
systemctl enable --now holdfast
sh forward.sh
expect_now 0 lite 'SELECT count(*) FROM outbox'
control_postgres start
sudo holdfast sync >/dev/null
expect_soon "$(printf '%s\n' 1 2 3 4 4 5)" sql "SELECT temp FROM readings WHERE at = '2026-03-01 12:00Z' ORDER BY temp"
all_blocks_were_used
