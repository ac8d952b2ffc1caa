#!/usr/bin/env bash
# Follows docs/guides/fleet/gateway-spool.md with a device and PostgreSQL.
# check_install.sh covers `--spool` and sticks.
#     check_guide_gateway_spool.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require initdb psql jq
read_page docs/guides/fleet/gateway-spool.md
config=/etc/holdfast/gateway.toml

# send VALUE...: returns once the device has its receipts.
send() {
  printf '{"temp":%s}\n' "$@" | sudo holdfast send pump.7 --lines -c /etc/holdfast/holdfast.toml >/dev/null
  expect 0 "" sudo holdfast sync -c /etc/holdfast/holdfast.toml
}
temperatures() { sql "SELECT temp FROM readings WHERE site = 'truck-07' AND subject = 'pump.7' ORDER BY temp" | xargs; }
# held FILE: the numbers of the hub's queued and quarantined records.
held() { audited "$1" in_custody quarantined; }
at_hub() { follow "$(quoted sudo) $(quoted "$1") $(quoted "-c $config")"; }

machine hub
start_postgres
create_plant
follow "holdfast gateway init hub --to postgres://holdfast:secret@localhost/plant --table readings --column temp:integer
  holdfast target schema db -c hub | sudo -u postgres psql plant
  holdfast init box --to http://127.0.0.1:8443 --gateway-key hub/gateway.key.pub --site truck-07
  holdfast gateway add box/device.key.pub truck-07 'pump.>' -c hub
  holdfast gateway -c hub
  sudo holdfast install box"
send 1
expect_now 1 temperatures
stop_trial

echo "With a spool, a receipt proves only the arrival at the hub"
follow "$(commands 'Switching it on')"
eventually holdfast target hold db -c hub >/dev/null || fail "the gateway does not answer"
send 2.5
expect_now '1 0' held hub
expect_now 1 temperatures
expect 0 "" holdfast target resume db -c hub

echo "A fault is repaired at the hub"
await_rejection hub
send 3
expect_soon '0 1' held hub
sql 'ALTER TABLE readings ALTER temp TYPE real'
sed -i '/^types/s/"integer"/"real"/' hub/gateway.toml
follow "$(commands 'Repairing a fault')"
unset HOLDFAST_CONFIG
[[ $output == *'subject: pump.7'* ]] || fail "the site's record is not listed: $output"
expect_soon '1 2.5 3' temperatures
stop_trial

echo "The service's spool is emptied and switched off"
follow 'sudo holdfast install hub'
sql 'ALTER TABLE readings ADD CONSTRAINT not_four CHECK (temp <> 4)'
send 4
await_rejection $config
send 5
expect_soon '0 1' held $config
sql 'ALTER TABLE readings DROP CONSTRAINT not_four'
expect 0 "" sudo holdfast target hold db -c $config
send 6
systemctl stop holdfast-gateway
at_hub 'holdfast quarantine requeue all'
at_hub 'holdfast sync'
expect_now '1 2.5 3 4 5 6' temperatures
for list in spool quarantine; do
  at_hub "holdfast $list list"
  [[ $output == *[Nn]'o record'* ]] || fail "the $list is not empty: $output"
done
sed -i '/^\[spool\]/,/gateway-spool.key/d' $config
expect 2 custody sudo -u holdfast holdfast gateway -c $config
rm -r "/var/lib/holdfast-gateway/$(quoted custody)" /etc/holdfast/gateway-spool.key
at_hub 'holdfast check'
systemctl enable --now holdfast-gateway || fail "the stateless gateway did not start"
send 7
expect_now '1 2.5 3 4 5 6 7' temperatures
systemctl stop holdfast-gateway

echo "It is switched on again for the service"
follow "$(commands 'Switching it on' |
  sed "/^holdfast gateway -/d; s/^holdfast/sudo &/; s,hub/,/etc/holdfast/,; s/key_file/$(quoted credential)/")"
systemctl enable --now holdfast-gateway || fail "the gateway did not start"
send 8
expect_soon '1 2.5 3 4 5 6 7 8' temperatures
expect_soon '0 0' held $config
all_blocks_were_used
