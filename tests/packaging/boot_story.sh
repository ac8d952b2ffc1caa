#!/bin/bash
# What an operator does after the installation, as docs/install.md has it, on a machine of its own that check_boot.sh has booted.
# Prints "ok: ..." or "FAIL: ..." for each thing that must hold, and turns the machine off.
export PATH=/usr/sbin:/usr/bin
# shellcheck source=tests/support/eventually.sh
. /root/eventually.sh

holds() {
  local what=$1
  shift
  if "$@"; then echo "ok: $what"; else echo "FAIL: $what"; fi
}
service() { systemctl show --value -p "$1" holdfast; }
says() { holdfast status 2>&1 | tr -s ' \n' ' ' | grep -qF "$1"; }
errors() { journalctl -u holdfast -o cat -p err | grep -qF "$1"; }
# In the language of NATS, for want of its tools here.
publish() { printf 'PUB %s %d\r\n%s\r\n' "$1" "${#2}" "$2" >&3; }
restarts() { [ "$(service NRestarts)" -eq "$1" ]; }
as() { quietly setpriv --reuid "$1" --regid nogroup --init-groups holdfast "${@:2}"; }
fails() { if "$@"; then return 1; fi; }
files() { [ "$(find /media/shelf -type f | wc -l)" -eq "$1" ]; }
live() { (exec 4<>/dev/tcp/127.0.0.1/8480 && printf 'GET /live HTTP/1.0\r\nHost: 127.0.0.1:8480\r\n\r\n' >&4 && grep -q '^HTTP/1.. 200' <&4); }
quietly() { "$@" >/dev/null 2>&1; }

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
holds "and found" eventually says "flowing"
for number in {1..20}; do publish telemetry.a "$number"; done
holds "what is published lies on the medium" eventually files 20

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
holds "the service starts with the new one" systemctl start holdfast
systemctl stop holdfast
sed -i 's/^site/sight/' /etc/holdfast/holdfast.toml
quietly systemctl start holdfast
holds "a mistake in the configuration is an error in the journal, with line and key" eventually errors 'configuration what="/etc/holdfast/holdfast.toml:2: appliance.sight'
holds "and no reason to try again" test "$(service ActiveState) $(service NRestarts)" = "failed 0"
echo "ok: the end"
systemctl poweroff --force
