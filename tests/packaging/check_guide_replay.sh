#!/usr/bin/env bash
# Follows docs/guides/replay.md with the service, PostgreSQL and an archive.
#     check_guide_replay.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require initdb psql jq
read_page docs/guides/replay.md
config=/etc/holdfast/holdfast.toml

send() { sudo holdfast send "$1" --lines >/dev/null; }
readings() { seq -f '{"temp":%g}' "$@"; }
temperatures() { sql 'SELECT temp FROM readings ORDER BY temp'; }

machine plant
start_postgres
create_plant
holdfast init box --to postgres://holdfast:secret@localhost/plant --table readings --column temp:numeric \
  --site pump-7 --keep-delivered 30d >/dev/null
sed -i 's/^name = "db"/name = "warehouse"/' box/holdfast.toml
printf '%s\n' '[[target]]' 'name = "archive"' 'type = "file"' 'directory = "/srv/archive"' 'format = "ndjson"' \
  '[[route]]' 'subjects = ["pump.*"]' 'targets = ["warehouse", "archive"]' >>box/holdfast.toml
install -d -o holdfast -g holdfast /srv/archive
follow 'holdfast target schema warehouse -c box | sudo -u postgres psql plant
  sudo holdfast install box'

echo "An archive and an export refill an emptied database"
readings 12 | send pump.7
expect 0 "" sudo holdfast sync
sql 'SELECT * FROM readings ORDER BY temp' >original
sql 'TRUNCATE readings, inbox'
expect 0 "" sudo holdfast target hold warehouse
readings 13 14 | send pump.7
sudo holdfast spool export | gzip >export.ndjson.gz
follow "$(commands Replay)"
expect_now "$(seq 10 && seq 13 14)" temperatures

echo "Repeats are harmless, and replayed rows equal the original ones"
expect 0 "" sudo holdfast target resume warehouse
expect 0 "" sudo holdfast sync
follow "$(commands Replay | sed 's/ --max-records 10//')"
expect_now "$(seq 14)" temperatures
expect_now "$(<original)" sql 'SELECT * FROM readings WHERE temp <= 12 ORDER BY temp'

echo "A refill corrects a column that was mapped wrongly"
sed -i 's/"field:temp"/"field:humidity"/' $config
expect 0 "" sudo holdfast reload
echo '{"temp":15,"humidity":99}' | send pump.7
expect 0 "" sudo holdfast sync
expect_now "$(seq 14 && echo 99)" temperatures
sed -i 's/"field:humidity"/"field:temp"/' $config
follow "$(quoted 'sudo holdfast reload')"
expect 0 "can refill records since" sudo holdfast refill list
sql "$(block Refill 1)"
follow "$(commands Refill 2)"
expect_now "$(seq 15)" temperatures
expect_now "$(<original)" sql 'SELECT * FROM readings WHERE temp <= 12 ORDER BY temp'

echo "A payload is repaired"
quoted '{"temp":"-18,4"}' | send pump.7
await_rejection $config
readings 16 16 | send pump.7
expect_soon 1 audited $config quarantined
follow "sudo $(quoted 'holdfast quarantine list')"
id=$(grep -Eom1 '^[0-9a-f]{8}' <<<"$output")
for number in 1 2; do follow "$(commands 'Repairing a payload' $number | sed "s/ id=[0-9a-f]*/ id=$id/")"; done
expect_now "$(echo -18.4 && seq 16)" temperatures
expect_soon '16 0 1' audited $config delivered quarantined discarded
expect_now '' find . -name '*.ndjson'

echo "A record without a route is requeued automatically once it has one"
expect 0 422 curl -s -w '%{http_code}' -d '{"temp":17}' http://127.0.0.1:8080/valve/1
block 'Automatic requeues' >requeue.toml
sed -i -e '/^\[spool\]/{r requeue.toml' -e 'd}' -e 's/"pump\.\*"/">"/' $config
expect 0 "" sudo holdfast reload
expect_now 1 audited $config quarantined
sed -i '/^requeue_every/s/"6h"/"1s"/' $config
expect 0 "" sudo holdfast reload
expect_soon "$(echo -18.4 && seq 17)" temperatures
all_blocks_were_used
