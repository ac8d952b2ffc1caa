#!/usr/bin/env bash
# Runs the commands of docs/start/first-projects.md against PostgreSQL, nginx and mosquitto_pub, and counts them.
#     check_first_projects.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/private_machine.sh
. "$(dirname "$0")/private_machine.sh"
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
require initdb psql nginx openssl mosquitto_pub
printf '127.0.0.1 localhost hub.example ingest.example\n' >/run/test/hosts
mount --bind /run/test/hosts /etc/hosts

# commands SECTION [BLOCK]: one a line, from all sh blocks of the section or from the one with that number.
commands() {
  awk -v title="## $1" -v wanted="${2:-}" '
    /^## / { here = $0 == title }
    /^```/ { inside = here && $0 == "```sh"; block += inside; next }
    inside && (wanted == "" || block == wanted) { if (sub(/\\$/, "")) printf "%s", $0; else print }
  ' /run/test/first-projects.md
}

# at_most COUNT COMMANDS
at_most() {
  [[ -n $2 && $(wc -l <<<"$2") -le $1 && $2 != *';'* && $2 != *'&&'* ]] || fail "not 1 to $1 commands: $2"
}

# follow COMMANDS: their output is left in $output.
follow() {
  local line printed
  output=
  while read -r line; do
    printed=$(eval "$line" 2>&1 </dev/null) || fail "$line: $printed"
    [[ $printed != *ERROR:* ]] || fail "$line: $printed"  # psql exits with 0
    output+=$printed$'\n'
  done <<<"$1"
}

start_postgres() {
  install -d -o postgres /run/postgresql /run/test/postgres
  as_user postgres initdb --no-sync --locale C --encoding UTF8 --auth-local peer --auth-host scram-sha-256 \
    /run/test/postgres >/dev/null
  as_user postgres pg_ctl start --silent -D /run/test/postgres -l /run/test/postgres/log -o '-h 127.0.0.1'
}
# has_rows QUERY ROWS
has_rows() { [ "$(sudo -u postgres psql -At plant -c "$1")" = "$2" ]; }

start_https_server() {
  local here=/run/test/nginx
  mkdir $here
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ingest.example \
    -addext subjectAltName=DNS:ingest.example -keyout $here/key.pem -out $here/cert.pem 2>/dev/null
  cat $here/cert.pem >>/etc/ssl/certs/ca-certificates.crt
  # nginx reads a body only to pass it on.
  cat >$here/nginx.conf <<CONF
pid $here/pid;
events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $here/$kind;"; done)
  log_format posts '\$request_method \$uri \$http_holdfast_subject \$request_body';
  access_log off;
  server {
    listen 127.0.0.1:443 ssl;
    ssl_certificate $here/cert.pem;
    ssl_certificate_key $here/key.pem;
    access_log $here/posts posts;
    location / { proxy_pass http://127.0.0.1:81; }
  }
  server { listen 127.0.0.1:81; return 204; }
}
CONF
  nginx -e /run/test/nginx.log -c $here/nginx.conf
}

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
[ -z "$(commands "$project" 4)" ] || fail "the page has commands that this test does not run"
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
