#!/usr/bin/env bash
# Follows docs/guides/periodic-sync.md on a device that reaches nginx only while its link is up.
# Not real: nmcli and journalctl. No timer fires, and a shell runs the line for cron.
#     check_guide_periodic_sync.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require nginx openssl jq systemd-analyze
read_page docs/guides/periodic-sync.md
file=/srv/gauge/level.csv

# The server's address exists only while the link is up.
printf '127.0.0.1 localhost\n192.0.2.1 ingest.example\n' >/run/test/hosts
cat >/run/test/bin/nmcli <<'SCRIPT'
#!/bin/sh
case "$*" in
  'connection up modem') ip address add 192.0.2.1/32 dev lo ;;
  'connection down modem') ip address del 192.0.2.1/32 dev lo ;;
  *) exit 2 ;;
esac
SCRIPT
chmod 755 /run/test/bin/nmcli
journalctl() { [ "$1" = -t ] && cat "/run/test/$2.log"; }
# rows FIRST LAST
rows() { seq -f mill,%g "$@"; }
# has_arrived COUNT: the server has that many rows, and the link is down again.
has_arrived() {
  expect_soon "$(seq -f 'files.drop {"Gauge":"mill","Level":%g}' "$1" | sort)" posts
  expect_now '' ip -o address show to 192.0.2.1
}
# The times of the timer, as systemd reads them.
schedule() {
  SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no --recursive-errors=no holdfast-sync.timer 2>&1 |
    sed -n 's/^\s*\(On[A-Za-z]*Sec\): /\1=/p' | sort | xargs
}

machine station
start_https_server
mkdir /srv/gauge
{ echo Gauge,Level && rows 1 2; } >$file
follow 'holdfast init box --from /srv/gauge --follow --to https://ingest.example/v1/levels
  sudo holdfast install box --no-start'

echo "The unit raises the link, delivers, and drops the link"
block 'Set it up' 1 >"$(quoted /etc/holdfast/link-up)"
block 'Set it up' 2 >"$(quoted /etc/holdfast/link-down)"
follow "$(commands 'Set it up' 3)"
[[ $output == *delivered* ]] || fail "the journal lacks the result: $output"
has_arrived 2
[ -L /etc/systemd/system/timers.target.wants/holdfast-sync.timer ] || fail "the timer is not enabled"

echo "Another schedule replaces both default times"
mkdir -p /etc/systemd/system/holdfast-sync.timer.d
block 'Set it up' 4 >/etc/systemd/system/holdfast-sync.timer.d/override.conf
expect_now 'OnBootSec=10s OnUnitInactiveSec=1h' schedule

echo "The line for cron"
rows 3 3 >>$file
read -r _ _ _ _ _ user command <<<"$(block 'Without systemd')"
[[ $command != *%* ]] || fail "cron ends a command at %"
expect 0 "" sudo -u "$user" env -i PATH=/run/test/bin:/usr/bin:/bin sh -c "$command"
has_arrived 3

echo "Only a few records"
/etc/holdfast/link-up
rows 4 15 >>$file
follow "sudo $(quoted 'holdfast sync --max-records 10') --json"
expect_now limit jq -r .outcome <<<"$output"
/etc/holdfast/link-down
has_arrived 13

echo "The script reports a loss and a quarantined record, and neither after a good run"
report() { sudo sh -c "$(block 'Noticing a loss')" 2>&1; }
/etc/holdfast/link-up
output=$(report)
[[ $output != *@(exited|source_file|quarantined|jq:)* ]] || fail "a good run reports: $output"
rm $file
{ echo Gauge,Level && rows 16 16 && echo mill,17,surplus; } >$file
output=$(report)
[[ $output == *'sync exited with 1'*'source_file_replaced: '*'1 quarantined' ]] || fail "it reports: $output"
expect 0 'warning (source_file_replaced): ' sudo holdfast sync
/etc/holdfast/link-down
has_arrived 16
all_blocks_were_used
