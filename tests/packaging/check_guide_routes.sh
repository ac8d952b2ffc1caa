#!/usr/bin/env bash
# Follows docs/guides/routes.md with the service, nginx and an archive.
#     check_guide_routes.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require nginx openssl jq
read_page docs/guides/routes.md
config=/etc/holdfast/holdfast.toml

# post SUBJECT PAYLOAD [PORT]: prints the status code.
post() { curl -s -o /dev/null -w '%{http_code}' -d "$2" "http://127.0.0.1:${3:-8080}/${1//.//}"; }
archived() { jq -r '"\(.subject) \(.payload | @base64d)"' /srv/archive/*.ndjson | sort; }
# with_first_routes TEXT: the example, with TEXT before its routes.
with_first_routes() { block Example | text=$1 awk '$0 == "[[route]]" && !done++ { print ENVIRON["text"] } 1'; }
reload() { follow "$(quoted 'sudo holdfast reload')"; }
accounted() { audited $config delivered in_custody quarantined discarded; }

machine truck
start_https_server
install -d -o holdfast -g holdfast /srv/archive
block Example >$config
sudo holdfast keygen /etc/holdfast/spool.key >/dev/null 2>&1
systemctl enable --now holdfast || fail "the example does not start"
follow_console "$(block 'Checking a route')"

echo "An alarm passes the backlog, and only the other messages are archived"
expect 0 "" sudo holdfast target hold api
for number in 1 2; do expect_now 201 post pump.7 $number; done
expect_now 201 post pump.alarm hot
expect_soon $'pump.7 1\npump.7 2' archived
systemctl stop holdfast
expect 0 "" sudo holdfast sync --max-records 1
expect_soon 'pump.alarm hot' posts
systemctl enable --now holdfast
expect_soon $'pump.7 1\npump.7 2\npump.alarm hot' posts

echo "A message without a route is quarantined, and requeued once it has one"
block Example | sed 's/^subjects = \[">"\]/subjects = ["pump.*"]/' >$config
reload
expect_now 422 post valve.1 open
block Example >$config
reload
follow "$(quoted 'sudo holdfast quarantine requeue reason=no_route')"
expect_soon '4 0 0 0' accounted

echo "Routes by source, and ignored subjects"
with_first_routes "$(printf '%s\n' '[[source]]' 'name = "camera"' 'type = "http"' 'listen = "127.0.0.1:8081"' &&
  block 'Routes by source' && block 'Ignoring subjects')" >$config
reload
expect_now 201 post door.1 photo 8081
expect_now 200 post tele.plug.STATE on
expect_now 201 post tele.plug.SENSOR 230
expect_soon '6 0 0 0' accounted
expect_now 1 jq '[.sources[].ignored] | add' <(sudo holdfast status --json)

echo "The service takes the settings for expiry and eviction"
with_first_routes "$(block 'Expiry and eviction')" >$config
sed -i "/^\[spool\]/a $(quoted 'evict = ["deferred", "low"]')" $config
reload

echo "The records of a renamed target are redirected, and those of another are discarded"
# Nothing listens on port 444.
{
  with_first_routes $'[[route]]\nsubjects = ["old.*"]\ntargets = ["retired"]' | sed 's/ingest.example/&:444/'
  printf '%s\n' '[[target]]' 'name = "retired"' 'type = "http"' 'url = "https://ingest.example:444/"'
} >$config
reload
expect_now 201 post tank.alarm full
expect_now 201 post old.1 unwanted
block Example | sed 's/"api"/"cloud"/' >$config
reload
expect_now '6 2 0 0' accounted
follow "$(commands 'Changing targets' | sed 's/ OLD NEW/ api cloud/; s/=OLD/=retired/')"
expect_soon '7 0 0 1' accounted

expect_soon "$(printf '%s\n' 'door.1 photo' 'pump.7 '{1,2} 'pump.alarm hot' 'tank.alarm full' \
  'tele.plug.SENSOR 230' 'valve.1 open')" posts
expect_soon "$(printf '%s\n' 'pump.7 '{1,2} 'tele.plug.SENSOR 230' 'valve.1 open')" archived
all_blocks_were_used
