#!/usr/bin/env bash
# `check` judges the file that a unit runs by that unit's sandbox, environment and user. The units are those in
# systemd/, with drop-ins that move them into a scratch directory; systemd itself is not needed.
#     check_service_view.sh PROGRAM        77 = skipped
set -euo pipefail
# shellcheck source=tests/packaging/scenario.sh
. "$(dirname "$0")/scenario.sh"

chmod 755 .
umask 022
mkdir -p etc var/out units/holdfast.service.d units/holdfast-gateway.service.d
device=$scratch/etc/holdfast.toml gateway=$scratch/etc/gateway.toml
export SYSTEMD_UNIT_PATH=$scratch/units:$sources/systemd

# device_with SOURCE_LINES DIRECTORY
device_with() {
  printf '%s\n' '[appliance]' "site = '${site:-truck}'" "state_dir = '$scratch/var/state'" \
    '[spool]' 'credential = "spool.key"' 'allow_unsafe_fs = true' \
    '[[source]]' 'name = "in"' 'type = "http"' "$1" \
    '[[target]]' 'name = "out"' 'type = "file"' "directory = '$2'" >"$device"
}
gateway_with() {
  printf '%s\n' '[gateway]' 'listen = "127.0.0.1:8443"' 'key_files = ["gateway.key"]' 'devices = "devices"' \
    '[[target]]' 'name = "out"' 'type = "file"' "directory = '$1'" >"$gateway"
}
# drop_in UNIT NAME LINE...
drop_in() { printf '%s\n' '[Service]' "${@:3}" >"units/$1.service.d/$2.conf"; }

echo "Without the package, check warns of the same paths as with its units"
for directory in /{srv,mnt,media,opt,etc,home,root,tmp,var/tmp,dev/shm}/a /{run,var/lib}/holdfast{,-gateway}/a; do
  device_with "" "$directory"
  with_units=$(holdfast check "$device" 2>&1 | grep 'packaged unit')
  without=$(SYSTEMD_UNIT_PATH=$scratch/none holdfast check "$device" 2>&1 | grep 'packaged unit')
  [ "$with_units" = "$without" ] || fail "$directory: '$with_units' differs from '$without'"
done

for unit in holdfast:"run --config $device" holdfast-gateway:"gateway --config=$gateway"; do
  drop_in "${unit%%:*}" 10-scratch ExecStart= "ExecStart=/usr/bin/holdfast ${unit#*:}" User=nobody Group=nogroup \
    PrivateTmp=no "ReadWritePaths=\"$scratch/var\"" LoadCredential= "LoadCredential=spool.key:$scratch/etc/spool.key"
done
holdfast keygen etc/spool.key >/dev/null 2>&1

echo "What the sandbox refuses is an error"
device_with "" /opt/out
expect 2 "target.directory: the packaged unit cannot write to /opt/out" holdfast check "$device"
expect 2 '"unit": "holdfast.service"' holdfast check "$device" --json
cp "$device" etc/other.toml
expect 0 "cannot write to /opt/out" holdfast check etc/other.toml
device_with "token_file = '/home/.token'" /srv/out
expect 2 "source.token_file: /home/.token is in /home, which the packaged unit hides" holdfast check "$device"
device_with "" /dev/shm/out
expect 2 "which the packaged unit empties" holdfast check "$device"
if [ "$(cat /proc/sys/net/ipv4/ip_unprivileged_port_start 2>/dev/null || echo 0)" -gt 80 ]; then
  device_with "listen = '127.0.0.1:80'" /srv/out
  expect 2 "source.listen: the packaged unit cannot listen" holdfast check "$device"
fi

echo "An upgrade can turn any command of a unit into a check"
for option in $(holdfast run --help | grep -oE -- '--[a-z-]+'); do expect 0 "$option" holdfast check --help; done
# check_for COMMAND
check_for() {
  printf '%s\n' '[Service]' "ExecStart=$1" | unit=holdfast findings=none bash -c "systemctl() { cat; }
    $(sed -n '/^print_check_unit/,/^}/p' "$sources/packaging/debian/checked_restart.sh")
    print_check_unit" | sed -n 's/^ExecStart=//p'
}
for command in 'run --config F --key-file K' '--config F run --key-file K'; do
  expect 0 "/usr/bin/holdfast check --config F --key-file K" check_for "/usr/bin/holdfast $command"
done

if [ "$(id -u)" -ne 0 ] || ! setpriv --reuid nobody --regid nogroup --clear-groups test -x "$scratch"; then
  echo "SKIP: service_view: acting as another user takes root"
  exit 77
fi
valid() { expect 0 "Checked as the user nobody" holdfast check "$1"; }
# follow_advice FILE TEXT: check fails with TEXT, and passes after the command that it suggests.
follow_advice() {
  expect 2 "$2" holdfast check "$1"
  # shellcheck disable=SC2016  # the backticks are in the message
  eval "$({ holdfast check "$1" 2>&1 || true; } | grep -F "$2" | sed 's/.*run `\([^`]*\)`.*/\1/')"
  valid "$1"
}

echo "So is what the user cannot read or write, and the advice repairs it"
device_with "" /srv/no-such-disk
follow_advice "$device" "appliance.state_dir: the user nobody cannot create"
device_with "" "$scratch/var/out"
expect 2 "if $scratch/var/out is a mount point, mount its disk first" holdfast check "$device"

echo "In an upgrade, the mount point of an absent disk is only a warning"
cp "$program" var/holdfast
mkdir var/credentials var/drop
install -o nobody -m 400 etc/spool.key var/credentials
cp -r "$sources/systemd" packaged
check_in_unit() {
  INVOCATION_ID=1 CREDENTIALS_DIRECTORY=$scratch/var/credentials SYSTEMD_UNIT_PATH=$scratch/units:$scratch/packaged \
    setpriv --reuid nobody --regid nogroup --clear-groups var/holdfast check --config "$device" "$@"
}
printf '%s\n' '[[source]]' 'name = "drop"' 'type = "directory"' "directory = '$scratch/var/drop'" >>"$device"
expect 2 "if $scratch/var/drop is a mount point" holdfast check "$device"
expect 2 "target.directory" env INVOCATION_ID=1 "$program" check "$device"  # root, in some other service
for directory in out drop; do expect 0 "if $scratch/var/$directory is a mount point" check_in_unit; done
device_with "" "$scratch/var/out"
follow_advice "$device" "target.directory: the user nobody cannot write to"
mkdir etc/secrets
(umask 077 && echo 0123456789abcdef0123456789abcdef >etc/secrets/token)
device_with "token_file = 'secrets/token'" "$scratch/var/out"
follow_advice "$device" "source.token_file: the user nobody cannot read"
chmod 700 etc/secrets
follow_advice "$device" "the user nobody cannot enter $scratch/etc/secrets"
chmod 600 "$device"
follow_advice "$device" "the user nobody cannot read $device"
mv etc/secrets/token etc/token
expect 2 "source.token_file: $scratch/etc/secrets/token cannot be read" holdfast check "$device"

echo "A staged copy is checked with the key beside it"
mkdir etc/.staged
device_with "" "$scratch/var/out"
cp -p "$device" etc/.staged/
echo damaged >etc/.staged/spool.key
expect 2 "spool.credential: key file $scratch/etc/.staged/spool.key" holdfast check etc/.staged/holdfast.toml
cp etc/spool.key etc/.staged/
valid etc/.staged/holdfast.toml

echo "A drop-in counts"
device_with "" /opt/no-such-disk
drop_in holdfast 20-opt ReadWritePaths=-/opt
valid "$device"

echo "The credential and the variables are the unit's, not the shell's"
mv etc/spool.key etc/away.key
expect 2 "spool.credential: cannot open key file $scratch/etc/spool.key" holdfast check "$device"

echo "A key file in the unit's command replaces the configured key"
run_with() { drop_in holdfast 25-key "${@:2}" ExecStart= "ExecStart=/usr/bin/holdfast run --config $device $1"; }
run_with "--key-file $scratch/etc/none.key"
expect 2 "cannot open key file $scratch/etc/none.key" holdfast check "$device"
run_with "--key-file=away.key" "WorkingDirectory=$scratch/etc"
follow_advice "$device" "the user nobody cannot read $scratch/etc/away.key"
# shellcheck disable=SC2016  # systemd expands them
run_with '$OPTION ${PLACE}/away.key' "Environment=OPTION=--key-file PLACE=$scratch/etc"
valid "$device"
run_with "--key-file %d/other" "LoadCredential=other:$scratch/etc/away.key"
valid "$device"
expect 0 "valid" check_in_unit --key-file "$scratch/etc/away.key"
expect 2 "cannot open key file" check_in_unit --key-file "$scratch/etc/none.key"
rm units/holdfast.service.d/25-key.conf
mv etc/away.key etc/spool.key
# shellcheck disable=SC2016  # holdfast expands it
site='${TRUCK}' device_with "" "$scratch/var/out"
expect 2 "TRUCK" env TRUCK=7 "$program" check "$device"
echo 'TRUCK="truck-07"' >etc/environment
drop_in holdfast 30-site "EnvironmentFile=-$scratch/etc/environment"
valid "$device"

echo "A gateway is checked likewise, and keygen --pair makes a key that it can read"
holdfast keygen --pair etc/gateway.key >/dev/null 2>&1
holdfast keygen --pair elsewhere.key >/dev/null 2>&1
[ "$(stat -c '%a %G' etc/gateway.key)" = "640 nogroup" ] || fail "the key is not the group's"
[ "$(stat -c %a elsewhere.key)" = 600 ] || fail "a key outside the unit's directory is shared"
touch etc/devices
gateway_with "$scratch/var/out"
valid "$gateway"
chmod 600 etc/gateway.key
follow_advice "$gateway" "gateway.key_files: the user nobody cannot read"
gateway_with /var/lib/holdfast/out
expect 2 "which the packaged unit hides" holdfast check "$gateway"

echo "A directory that the service cannot write is reported before the first record"
mkdir own && cd own && mkdir out && cp "$program" holdfast
holdfast keygen spool.key >/dev/null 2>&1
device_config 'site = "truck"' $'type = "file"\ndirectory = "out"' >holdfast.toml
chown nobody . spool.key
as_nobody=(setpriv --reuid nobody --regid nogroup --clear-groups ./holdfast)
start "${as_nobody[@]}" run -c holdfast.toml
is_refused() { [[ "$(holdfast status -c holdfast.toml 2>&1)" == *directory_refused* ]]; }
eventually is_refused || fail "status does not name the cause: $(holdfast status -c holdfast.toml)"
stop
