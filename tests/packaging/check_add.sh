#!/usr/bin/env bash
# `holdfast add` extends an installed service, whose user can use what it creates.
#     check_add.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/private_machine.sh
. "$(dirname "$0")/private_machine.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require nginx openssl

snapshot() { find /etc/holdfast /srv /home -printf '%p %u:%g %m\n' -type f -exec cksum {} + | sort; }
# refused CODE TEXT COMMAND...
refused() {
  local before
  before=$(snapshot)
  expect "$@"
  diff <(echo "$before") <(snapshot) || fail "a refused command changed something"
}
has_access() { [ "$(stat -c '%U:%G %a' "$1")" = "$2" ] || fail "$1 is not $2: $(ls -ld "$1")"; }
# holds DIRECTORY PAYLOADS
holds() { [ "$(find "$1" -type f -not -name '.*' -exec awk 1 {} + | sort -n | paste -sd ' ')" = "$2" ]; }
post() { curl -fsS -d "$1" http://127.0.0.1:8080/pump/7 >/dev/null; }

echo "A target with a login, and a listener with a token"
machine device
start_https_server
holdfast init box --to ./out >/dev/null
expect 0 "" sudo holdfast install box
chmod 640 /etc/holdfast/holdfast.toml
umask 077
expect 0 "Reloaded" sudo holdfast add --to https://user:secret@ingest.example/in
expect 0 "Reloaded" sudo holdfast add --name lan --listen 0.0.0.0:8090 --to /srv/plant/lan
umask 022
has_access /etc/holdfast/holdfast.toml 'root:holdfast 640'
has_access /etc/holdfast/api.login 'root:holdfast 640'
has_access /etc/holdfast/lan.token 'root:holdfast 640'
has_access /srv/plant/lan 'holdfast:holdfast 755'
post 1
curl -fsS -d 2 -H "Authorization: Bearer $(cat /etc/holdfast/lan.token)" http://127.0.0.1:8090/door >/dev/null
eventually gives 'pump.7 1' posts || fail "the new target got nothing: $(sudo holdfast status)"
eventually holds /srv/holdfast/out 1 || fail "the first target got other messages than its own"
eventually holds /srv/plant/lan 2 || fail "the new source's message did not arrive: $(sudo holdfast status)"

echo "A key in a URL is hidden from other users, but not from the service"
chown root:root /etc/holdfast/holdfast.toml
chmod 644 /etc/holdfast/holdfast.toml
expect 0 "Reloaded" sudo holdfast add --name keyed --listen 127.0.0.1:8091 --to 'https://ingest.example/in?key=secret'
has_access /etc/holdfast/holdfast.toml 'root:holdfast 640'

echo "What the service could not use, or the caller may not change, is refused"
refused 2 "hides from the service" sudo holdfast add --to ./copy
mkdir /srv/roots
refused 2 "the user holdfast cannot write" sudo holdfast add --to /srv/roots
chmod 644 /etc/holdfast/holdfast.toml
refused 2 "nothing was changed" holdfast add -c /etc/holdfast --to https://other.example/in

echo "Root extends a user's trial, which stays that user's"
holdfast init trial --to ./trial-out --listen 127.0.0.1:8070 --web 127.0.0.1:8470 >/dev/null
start_trial run -c trial
stop_trial
expect 0 "not running" sudo holdfast add -c trial --to https://user:secret@ingest.example/in
[ -z "$(find trial -not -user nobody)" ] || fail "a file of the trial is root's"

echo "The move to a gateway, with a backlog, while the service is stopped"
expect 0 "" sudo holdfast target hold api
post 3
systemctl stop holdfast
machine hub
expect 0 "" sudo holdfast gateway init /etc/holdfast --to /srv/holdfast/out --listen 127.0.0.1:8443
systemctl enable --now holdfast-gateway
eventually sudo holdfast reload -c /etc/holdfast/gateway.toml
expect 0 "Reloaded" sudo holdfast add --replace out --to /srv/holdfast/new
key=$(cat /etc/holdfast/gateway.key.pub)
machine device
enrol=$(sudo holdfast add --replace api --name office --to http://hub.example:8443 --gateway-key "$key" |
  grep 'gateway add')
has_access /etc/holdfast/device.key 'root:holdfast 640'
[ -z "$(find /var/lib/holdfast -not -user holdfast)" ] || fail "a file of the state has the wrong owner"
machine hub
eval "sudo $enrol" >/dev/null
machine device
systemctl enable --now holdfast
machine hub
eventually holds /srv/holdfast/new 3 || fail "the backlog did not arrive"
