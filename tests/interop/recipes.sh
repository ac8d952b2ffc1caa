#!/usr/bin/env bash
# Follows the recipes of docs/guides/recipes.md whose programs come from PyPI. Each goes through an outage of its server
# and a kill of holdfast. The programs run in a private network namespace, so they can reach nothing else.
#     recipes.sh PROGRAM        77 = skipped; HOLDFAST_RECIPES selects some, such as "sentry modbus"
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
here=$(realpath "$(dirname "$0")")

# Prints the directory of a virtual environment that has recipes/requirements.txt.
install_from_pypi() {
  local directory
  directory=$(cache_dir)/interop/recipes
  if ! cmp -s "$here/recipes/requirements.txt" "$directory/done"; then
    python3 -m venv --clear "$directory" >&2 || die "cannot create a Python environment. Install python3-venv."
    "$directory/bin/pip" install -q --only-binary :all: -r "$here/recipes/requirements.txt" >&2 || return
    cp "$here/recipes/requirements.txt" "$directory/done"
  fi
  echo "$directory"
}

# reader.sh starts this script again, as process 1 of a namespace that cannot download.
if [ $$ -ne 1 ]; then
  # shellcheck source=packaging/packages.sh
  . "$here/../../packaging/packages.sh"
  # shellcheck source=tests/interop/servers.sh
  . "$here/servers.sh"
  PATH=$(install_from_pypi)/bin:$PATH
  PATH=$(unpack_from_debian trixie victoria-metrics)/usr/bin:$PATH
fi
# shellcheck source=tests/packaging/reader.sh
. "$here/../packaging/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$here/../packaging/servers.sh"
require initdb psql jq openssl
read_page docs/guides/recipes.md packaging/examples/recipes/README.md
# tests/integration/examples/recipes_test.cc runs these sections.
sed -Ei '/^[a-z]+\t(Prometheus remote write|InfluxDB (line protocol|clients)|Multipart upload|A logger .*)\t/d
  /^sh\tOTLP over HTTP\t2\t/d' /run/test/page.code
cp "$here"/recipes/*.py /run/test
echo '127.0.0.1 api.example plc.example' >>/etc/hosts
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api.example \
  -addext subjectAltName=DNS:api.example -keyout /run/test/key.pem -out /run/test/cert.pem 2>/dev/null
cat /run/test/cert.pem >>/etc/ssl/certs/ca-certificates.crt

listens() { [ -n "$(ss -Hltn "sport = $1")" ]; }
# start_server PORT COMMAND...
start_server() {
  "${@:2}" >>/run/test/server.log 2>&1 &
  server=$!
  eventually listens "$1" || fail "$2 did not start"
}
stop() { kill "$1" && { wait "$1" || true; }; }
stop_server() { stop "$server"; }
# serve_api APPLICATION: a WSGI application as https://api.example
serve_api() {
  start_server 443 gunicorn --bind 127.0.0.1:443 --certfile /run/test/cert.pem --keyfile /run/test/key.pem \
    --no-control-socket --pythonpath /run/test "$1"
}

target() { holdfast status --json -c box | jq -r ".targets[0].$1" || true; }
has_backlog() { [[ $(target waiting_records) -ge $1 && $(target failed_tries) -gt 0 ]]; }
lists() { [[ $(holdfast spool list -c box) == *"$1"* ]]; }
retry_now() { holdfast target kick "$(target name)" -c box >/dev/null; }
kill_holdfast() { kill -9 "$trial" && { wait "$trial" 2>/dev/null || true; }; }
# add_to_target LINE
add_to_target() { sed -i "/^url = /a $1" box/holdfast.toml && follow 'holdfast reload -c box'; }

# through_outage_and_kill START SEND: calls SEND with 1 to 5. The server is down for 2 to 4, and the kill follows 3.
through_outage_and_kill() {
  "$1"
  "$2" 1
  expect_soon 1 target delivered
  stop_server
  "$2" 2
  "$2" 3
  eventually has_backlog 2 || fail "holdfast has no backlog"
  kill_holdfast
  start_trial run -c box
  "$2" 4
  "$1"
  retry_now
  "$2" 5
  expect_soon 0 target waiting_records
  expect_now 0 audited box quarantined
}

start_bugsink() { serve_api bugsink.wsgi; }
# send_event PUMP [KEY]
send_event() { block Sentry | sed "s/KEY/${2:-$dsn_key}/; s/PROJECT/1/; s/pump 7/pump $1/" | python -; }
events() {
  python -c 'import sqlite3
for row in sqlite3.connect("db.sqlite3").execute("SELECT calculated_value FROM events_event ORDER BY 1"): print(*row)'
}
recipe_sentry() {
  local dsn_key worker
  bugsink-create-conf --template=local --port 443 >/dev/null
  # As in production, a worker stores the events after the response.
  cat >>bugsink_conf.py <<CONF
BUGSINK.update(PHONEHOME=False, INGEST_STORE_BASE_DIR="$PWD/ingest")
SNAPPEA = {"TASK_ALWAYS_EAGER": False, "PID_FILE": None, "WAKEUP_CALLS_DIR": "$PWD/wakeup"}
CONF
  { bugsink-manage migrate && bugsink-manage migrate snappea --database=snappea; } >/run/test/migrate.log
  dsn_key=$(bugsink-manage shell -v 0 -c 'from projects.models import Project
print(Project.objects.create(name="pumps").sentry_key.hex)')
  bugsink-runsnappea >/run/test/worker.log 2>&1 &
  worker=$!
  follow "$(commands 'Any HTTP API')"
  add_to_target "$(quoted 'records_per_second = 1')"
  through_outage_and_kill start_bugsink send_event
  expect_soon "$(printf 'pump %s stalled\n' 1 2 3 4 5)" events

  echo "A wrong key"
  send_event 6 "$(printf '%032d' 1)"
  eventually lists "$(quoted 'key incorrect')" || fail "the server's reason is not shown"
  add_to_target "$(quoted 'headers = { X-Sentry-Auth = "Sentry sentry_key=KEY" }' | sed "s/KEY/$dsn_key/")"
  retry_now
  expect_soon "$(printf 'pump %s stalled\n' 1 2 3 4 5 6)" events
  stop "$worker"
}

start_receiver() { serve_api webhooks:receive; }
# send_webhook ID [MINUTES [SECRET]]
send_webhook() { python /run/test/webhooks.py "$1" "${2:-0}" "${@:3}"; }
# expect_webhooks ID...
expect_webhooks() {
  expect_soon "$(for id; do echo "/events $id {\"id\": \"$id\",  \"unit\": \"°C\"}"; done)" sort -u received
}
recipe_webhooks() {
  follow "$(commands 'Any HTTP API')"
  through_outage_and_kill start_receiver send_webhook
  expect_webhooks 1 2 3 4 5

  echo "An outage of six minutes"
  send_webhook 6 6
  eventually lists "$(quoted 'Message timestamp too old')" || fail "the receiver's reason is not shown"
  block 'Signed webhooks' >recipe.new && mv recipe.new recipe.py
  retry_now
  expect_webhooks 1 2 3 4 5 6

  echo "The recipe's check refuses a wrong secret and an age of eight days"
  add_to_target "$(quoted 'reject_on = { statuses = [401] }')"
  send_webhook forged 0 whsec_d3Jvbmc=
  send_webhook stale $((8 * 24 * 60))
  eventually lists 'forged is not authentic' || fail "the wrong secret was not refused"
  eventually lists 'stale is not authentic' || fail "the old message was not refused"
  send_webhook 7
  expect_soon 2 audited box quarantined
  expect_webhooks 1 2 3 4 5 6 7
}

start_victoria() { start_server "$port" victoria-metrics "-httpListenAddr=127.0.0.1:$port" "${tls[@]}"; }
send_gauge() {
  env "$(quoted OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:8080)" \
    "$(quoted OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf)" python /run/test/gauge.py "$1" >>sent
}
gauges() {
  curl -fsS "$1/internal/force_flush"
  curl -fsS "$1/api/v1/export?match=pump_speed" | jq -r '[.values, .timestamps] | transpose[] | join(" ")' | sort -u
}
recipe_otlp() {
  local port=4318 tls=()
  follow "$(commands 'OTLP over HTTP')$(quoted /opentelemetry)"
  start_trial run -c box
  through_outage_and_kill start_victoria send_gauge
  expect_soon "$(<sent)" gauges http://127.0.0.1:4318
}
recipe_otlp_relay() {
  local port=443 tls=(-tls -tlsCertFile=/run/test/cert.pem -tlsKeyFile=/run/test/key.pem)
  follow "$(commands 'Any HTTP API' | sed 's,api.example,&/opentelemetry,')"
  through_outage_and_kill start_victoria send_gauge
  expect_soon "$(<sent)" gauges https://api.example
}

# modpoll logs one of these lines for each poll. Prints the readings that it published, as rows.
published() {
  grep -E 'Publish message|MQTT connection error' /run/test/modpoll.log |
    awk '/Publish/ { print "meter|" (2300 + NR) / 10 }'
}
has_published() { [ "$(published | wc -l)" -ge "$1" ]; }
control_postgres() {
  as_user postgres pg_ctl "$1" --silent -D /run/test/postgres -l /run/test/postgres/log -o '-h 127.0.0.1'
}
recipe_modbus() {
  local poller rows
  start_server 502 python /run/test/meter.py
  start_postgres
  create_plant
  block 'A Modbus poller' 1 >meter.csv
  follow "$(commands 'A Modbus poller' 2)"
  eval "exec $(commands 'A Modbus poller' 3)" >/run/test/modpoll.log 2>&1 &
  poller=$!
  expect_soon t sql 'SELECT count(*) > 0 FROM readings'
  control_postgres stop
  eventually has_backlog 2 || fail "holdfast has no backlog"
  kill_holdfast
  eventually grep -q 'MQTT connection error' /run/test/modpoll.log || fail "modpoll did not notice the kill"
  start_trial run -c box
  eventually has_published $(($(published | wc -l) + 2)) || fail "modpoll did not reconnect"
  rows=$(published)
  control_postgres start
  retry_now
  expect_soon "$rows" sql "SELECT DISTINCT device, volts FROM readings ORDER BY volts LIMIT $(wc -l <<<"$rows")"
  expect_now t sql "SELECT bool_and(abs(extract(epoch FROM at) - (payload::json->>'timestamp')::numeric) < 0.000001)
    FROM readings"
  expect_now 0 audited box quarantined
  stop "$poller"
  control_postgres stop
}

# tests/interop/run.sh counts results in GoogleTest's format.
report() { printf '[ %8s ] %s (%d ms)\n' "$1" "$recipe" $(((SECONDS - began) * 1000)); }
trap 'report FAILED' EXIT
for recipe in ${HOLDFAST_RECIPES:-sentry webhooks otlp otlp_relay modbus}; do
  began=$SECONDS
  machine "$recipe"
  "recipe_$recipe"
  stop_trial
  stop_server
  report OK
done
trap - EXIT
[ -n "${HOLDFAST_RECIPES:-}" ] || all_blocks_were_used
