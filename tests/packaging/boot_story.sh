#!/bin/bash
# What an operator does after the installation, as docs/start/install.md has it, on a machine of its own that
# check_boot.sh has booted. Prints "ok: ..." or "FAIL: ..." for each thing that must hold, and turns the machine off.
export PATH=/usr/sbin:/usr/bin
# shellcheck source=tests/support/eventually.sh
. /root/eventually.sh

holds() {
  local what=$1
  shift
  if "$@"; then echo "ok: $what"; else echo "FAIL: $what" && journalctl --no-pager -n 20; fi
}
service() { systemctl show --value -p "$1" holdfast; }
says() { holdfast status 2>&1 | tr -s ' \n' ' ' | grep -qF "$1"; }
errors() { journalctl -u holdfast -o cat -p err | grep -qF "$1"; }
# In the language of NATS, for want of its tools here.
publish() { printf 'PUB %s %d\r\n%s\r\n' "$1" "${#2}" "$2" >&3; }
restarts() { [ "$(service NRestarts)" -eq "$1" ]; }
as() { quietly setpriv --reuid "$1" --regid nogroup --init-groups holdfast "${@:2}"; }
fails() { if "$@"; then return 1; fi; }
files() { [ "$(find "${2:-/media/shelf}" -type f -not -name '.*' | wc -l)" -eq "$1" ]; }
live() { (exec 4<>/dev/tcp/127.0.0.1/8480 && printf 'GET /live HTTP/1.0\r\nHost: 127.0.0.1:8480\r\n\r\n' >&4 && grep -q '^HTTP/1.. 200' <&4); }
quietly() { "$@" >/dev/null 2>&1; }
queued() { says "backlog $1 record"; }
warns() { holdfast check "${@:2}" 2>&1 | grep -qF "$1"; }
# syncs_in_batches TARGET FILES DIRECTORY MOST: resumes a target until the directory has so many files, and counts the
# whole machine's syncs meanwhile.
syncs_in_batches() {
  local trace=/sys/kernel/tracing syncs
  printf 'syscalls:sys_enter_%s\n' fsync fdatasync syncfs >$trace/set_event
  : >$trace/trace
  quietly holdfast target resume "$1" && eventually files "$2" "$3" && eventually says "backlog empty" || return 1
  syncs=$(grep -cE ': sys_(fsync|fdatasync|syncfs)\(' $trace/trace)
  echo "ok: counted $syncs syncs"
  grep -q ': sys_syncfs(' $trace/trace && [ "$syncs" -le "$4" ]
}

mountpoint -q /sys/kernel/tracing || mount -t tracefs tracefs /sys/kernel/tracing
mount /dev/vdb /media
systemd-sysusers holdfast.conf
install -d -o holdfast -g holdfast /media/shelf
cat >/etc/holdfast/holdfast.toml <<'TOML'
[appliance]
site = "truck-07"
[spool]
credential = "spool.key"
[[source]]
name = "local"
type = "nats"
url = "nats://127.0.0.1:4222"
stream = "TELEMETRY"
[[target]]
name = "shelf"
type = "file"
directory = "/media/shelf"
TOML

quietly systemctl start holdfast
holds "without a key it is not started, nor tried again" test "$(service ActiveState) $(service NRestarts)" = "failed 0"
holds "and the journal says why, as an error" eventually errors "is missing or not a key"

quietly holdfast keygen /etc/holdfast/spool.key
systemctl start holdfast
holds "with one it is ready" test "$(service ActiveState)" = active
holds "as a user of its own" test "$(stat -c %U "/proc/$(service MainPID)")" = holdfast
holds "behind a filter of system calls" grep -q '^Seccomp:.2' "/proc/$(service MainPID)/status"
systemctl start nats-server
holds "a server without JetStream is called that" eventually says "JetStream is not enabled"

install -d -o nats -g nats /var/lib/nats
echo 'jetstream { store_dir: "/var/lib/nats" }' >>/etc/nats-server.conf
# Not `restart`: its unit stops it with a tool that need not be here.
systemctl kill -s KILL nats-server
eventually systemctl is-failed --quiet nats-server
systemctl start nats-server
holds "with JetStream, the stream is waited for" eventually says "stream TELEMETRY not found"
exec 3<>/dev/tcp/127.0.0.1/4222
printf 'CONNECT {"verbose":false}\r\n' >&3
# shellcheck disable=SC2016  # the dollar is JetStream's
publish '$JS.API.STREAM.CREATE.TELEMETRY' '{"name":"TELEMETRY","subjects":["telemetry.>"]}'
holds "and found" eventually says "local idle"
for number in {1..20}; do publish telemetry.a "$number"; done
holds "what is published lies on the medium" eventually files 20
quietly holdfast target hold shelf
for number in {1..200}; do publish telemetry.a "$number"; done
eventually queued 200
holds "200 records cost at most 50 syncs" syncs_in_batches shelf 220 /media/shelf 50

pid=$(service MainPID)
printf '[web]\nlisten = "127.0.0.1:8480"\n' >>/etc/holdfast/holdfast.toml
holds "an edit is flagged" says "differs from the running configuration"
holds "systemctl reload applies it" systemctl reload holdfast
holds "the sandbox lets it listen" live
sed -i 's/^site/sight/' /etc/holdfast/holdfast.toml
holds "systemctl reload fails for an invalid file" fails quietly systemctl reload holdfast
holds "and the journal says why" eventually errors "reload failed"
sed -i 's/^sight/site/' /etc/holdfast/holdfast.toml
holds "root can reload without systemctl" quietly holdfast reload
holds "the process is the same throughout" test "$(service NRestarts) $(service MainPID)" = "0 $pid"

systemctl kill -s KILL holdfast
holds "killed, it is started again" eventually restarts 1
holds "and becomes ready" eventually systemctl is-active --quiet holdfast
holds "and the account balances" eventually quietly holdfast audit

useradd --no-create-home --groups holdfast looker
holds "its group may look" as looker status
holds "but not discard" fails as looker spool discard all --reason "a test"
holds "nor reload" fails as looker reload
holds "others may not even look" fails as nobody status

systemctl stop holdfast
holds "it stops when told" test "$(service Result) $(service ExecMainStatus)" = "success 0"
quietly holdfast status --key-file /etc/holdfast/spool.key
holds "what root does then leaves every file to the service" test -z "$(find /var/lib/holdfast -not -user holdfast)"
cp /etc/holdfast/spool.key /root/old.key
holds "root can rotate the key" quietly holdfast key rotate
holds "the old key no longer opens the spool" fails quietly holdfast audit --key-file /root/old.key
deliver_to() { sed -i "s,^directory.*,directory = '$1'," "${2:-/etc/holdfast/holdfast.toml}"; }
deliver_to /var/tmp
holds "check warns of a target in /var/tmp" warns "which the packaged unit empties"
holds "the service starts with the new key" systemctl start holdfast
echo kept | quietly holdfast send telemetry.a
holds "it does not deliver to its private /var/tmp" eventually says directory_transient
holds "and the record stays queued" eventually queued 1
ln -s /tmp /srv/link
refuses_reload() { holdfast reload 2>&1 | grep -qF "$1"; }
for case in /srv/link/out:PrivateTmp /dev/shm:RemoveIPC /run/holdfast:RuntimeDirectory; do
  deliver_to "${case%:*}"
  holds "nor does it accept ${case%:*}" refuses_reload "(${case#*:})"
done
deliver_to /media/shelf
systemctl restart holdfast
holds "after a restart the record reaches a real directory" eventually files 221
eventually says "backlog empty"
systemctl stop holdfast
sed -i '/^site/a state_dir = "/var/tmp/state"' /etc/holdfast/holdfast.toml
quietly systemctl start holdfast
holds "a spool in /var/tmp is refused" eventually errors "appliance.state_dir: /var/tmp/state is in /var/tmp"
sed -i 's/^site/sight/' /etc/holdfast/holdfast.toml
quietly systemctl start holdfast
holds "a mistake in the configuration is an error in the journal, with line and key" eventually errors 'configuration what="/etc/holdfast/holdfast.toml:2: appliance.sight'
holds "and no reason to try again" test "$(service ActiveState) $(service NRestarts)" = "failed 0"

# An MQTT listener and a drop directory, as in docs/reference/sources/. The camera is a user that the sandbox does not
# map.
as_camera() { setpriv --reuid 4242 --regid nogroup --clear-groups "$@"; }
drop_photo() { as_camera sh -c 'cd /srv/drop && mkdir north && echo photo >north/a.tmp && mv north/a.tmp north/a.jpg'; }
send_reading() { echo 21.5 | holdfast send sensors.pump.7 --source devices; }
arrived() { grep -rqxF --exclude='.*' "$1" "$2"; }
install -d -o 4242 /srv/drop
install -d -o holdfast -g holdfast /srv/photos
cat >/etc/holdfast/holdfast.toml <<'TOML'
[appliance]
site = "truck-07"
[spool]
credential = "spool.key"
[[source]]
name = "devices"
type = "mqtt"
listen = "127.0.0.1:1883"
[[source]]
name = "camera"
type = "directory"
directory = "/srv/drop"
include = ["*.jpg"]
ready = "renamed"
[[target]]
name = "shelf"
type = "file"
directory = "/srv/photos"
layout = "path"
TOML
holds "setfacl opens a drop directory to the service" setfacl -R -m u:holdfast:rwX -m d:u:holdfast:rwX /srv/drop
holds "check accepts it and an MQTT listener" holdfast check
holds "the service starts with both" systemctl start holdfast
holds "the listener acknowledges a message" eventually send_reading
holds "which reaches the target" eventually arrived 21.5 /srv/photos
holds "a camera drops a file" drop_photo
holds "which reaches the target under its name" eventually arrived photo /srv/photos/truck-07/north/a.jpg
holds "and is deleted, with its claim" eventually fails arrived photo /srv/drop
# shellcheck source=tests/packaging/instruments_story.sh
. /root/instruments_story.sh
# shellcheck source=tests/packaging/watching_story.sh
. /root/watching_story.sh
holds "nothing stays queued" eventually says "backlog empty"
systemctl stop holdfast
holds "so far the first-boot unit was skipped" test "$(systemctl show --value -p ConditionResult holdfast-first-boot)" = no

# This machine becomes an image, by the commands of docs/guides/fleet/cloning.md, and then a device and its own hub.
block() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/p" /root/cloning.md | sed -n "/^\`\`\`/!p"; }
# shellcheck disable=SC2317  # called by the page's commands
sudo() { "$@"; }
quietly holdfast keygen --pair /etc/holdfast/office.key
chgrp holdfast /etc/holdfast/office.key && chmod 0640 /etc/holdfast/office.key
cat >/etc/holdfast/holdfast.toml <<TOML
[appliance]
$(block toml)
[spool]
credential = "spool.key"
[[source]]
name = "devices"
type = "http"
[[target]]
name = "office"
type = "gateway"
url = "nats://127.0.0.1:4222"
gateway_key = "office.key.pub"
key_file = "device.key"
TOML
cp /etc/holdfast/spool.key /root/old.key
follow_page() { (eval "$(block sh | sed -n "/$1/p" | sed 's/$/ || exit 1/')") </dev/null; }
holds "the page's commands prepare an image" follow_page '^sudo'
holds "without a key or a spool" test ! -e /etc/holdfast/spool.key -a ! -e /var/lib/holdfast/spool
holds "its first start succeeds" systemctl start holdfast
site=$(cat /etc/holdfast/site)
holds "with a site of its own" grep -qxE 'truck-[0-9a-f]{16}' /etc/holdfast/site
holds "and a key of its own" test "$(cat /etc/holdfast/spool.key)" != "$(cat /root/old.key)"
logged_line() { journalctl -t holdfast-first-boot -o cat | grep -qxFf /etc/holdfast/device.key.enrol; }
holds "the journal has its line for the gateway" eventually logged_line

mkdir /root/lines && cp /etc/holdfast/device.key.enrol "/root/lines/$site.enrol" && cd /root/lines || echo "FAIL: no line"
install -d -o holdfast -g holdfast /media/hub
cat >/etc/holdfast/gateway.toml <<'TOML'
[gateway]
url = "nats://127.0.0.1:4222"
key_files = ["office.key"]
devices = "devices"
[[target]]
name = "hub"
type = "file"
directory = "/media/hub"
TOML
holds "the page's command enrols it" follow_page '^cat'
holds "the gateway starts" systemctl start holdfast-gateway
holds "behind a filter of system calls" grep -q '^Seccomp:.2' "/proc/$(systemctl show --value -p MainPID holdfast-gateway)/status"
quietly holdfast target hold office
seq 400 | quietly holdfast send telemetry.a --lines
# The first bundles are small, and the device syncs too. Without batches, each record would cost one.
holds "400 records through the gateway cost at most 200 syncs" syncs_in_batches office 400 /media/hub 200
deliver_to /var/tmp /etc/holdfast/gateway.toml
holds "the gateway does not accept its private /var/tmp" fails quietly systemctl reload holdfast-gateway
gateway_logs() { journalctl -u holdfast-gateway -o cat | grep -qF "$1"; }
holds "and the journal says why" eventually gateway_logs "(PrivateTmp)"
deliver_to /media/hub /etc/holdfast/gateway.toml
holds "with a real directory it reloads" systemctl reload holdfast-gateway
holds "status reaches the gateway" quietly holdfast status --config /etc/holdfast/gateway.toml
systemctl stop holdfast-gateway

mount /dev/vdc /mnt && quietly holdfast carry prepare /mnt && umount /mnt
seq 5 | quietly holdfast send telemetry.b --lines
udevadm trigger --action=add /dev/vdc
carried() { journalctl -t holdfast-carry -o cat | grep -qF "Loaded 5 records"; }
unmounted() { ! grep -q '^/dev/vdc ' /proc/mounts; }
holds "a stick that is plugged in is loaded" eventually carried
holds "and unmounted" eventually unmounted
mount /dev/vdc /mnt
quietly holdfast carry unload /mnt
holds "its records arrive at the hub" files 405 /media/hub
# shellcheck source=tests/packaging/install_story.sh
. /root/install_story.sh
echo "ok: the end, after $SECONDS s"
systemctl poweroff --force
