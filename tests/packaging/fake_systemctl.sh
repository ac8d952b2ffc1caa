#!/usr/bin/env bash
# Stands in for systemctl in private_machine.sh. It runs a packaged unit's command as its user, with its directories and
# its credential, and without the home and temporary directories.
#     systemctl enable --now UNIT | systemctl stop UNIT | systemctl start ONESHOT_UNIT
# A timer is enabled, but never fires.
set -euo pipefail
# shellcheck source=tests/support/eventually.sh
. /run/test/eventually.sh
name=${*: -1}
unit=${name%.service}
log=/run/test/$unit.log
pid_file=/run/test/$unit.pid

setting() { sed -n "s/^$1=//p" "/run/test/$unit.service"; }
has_ended() { ! grep -qs '^State:.[^Z]' "/proc/$(cat "$pid_file")/status"; }
is_ready() { grep -q ' ready site=\|gateway starting' "$log"; }
is_ready_or_has_ended() { is_ready || has_ended; }
# run_commands SETTING: as root, until one fails.
run_commands() {
  { setting Environment | sed 's/^/export /' && setting "$1" | sed 's,^/usr/bin/holdfast,holdfast,; s/\$\$/$/g'; } |
    (cd / && sh -e) >>"/run/test/$(setting SyslogIdentifier).log" 2>&1
}

case "$*" in
  "stop $name")
    kill "$(cat "$pid_file")"
    eventually has_ended
    exit ;;
  "start $name")
    [ "$(setting Type)" = oneshot ]
    result=success
    run_commands ExecStart || result=exit-code
    SERVICE_RESULT=$result run_commands ExecStopPost
    [ $result = success ]
    exit ;;
  "enable --now "*.timer) exec /usr/bin/systemctl --root=/ enable "$name" ;;
  "enable --now $name") ;;
  *) exit 1 ;;
esac

user=$(setting User)
# systemd would also repair the owner of an existing state directory, and so hide a wrong one.
state=/var/lib/$(setting StateDirectory)
[ -d "$state" ] || install -d -o "$user" -g "$user" -m "$(setting StateDirectoryMode)" "$state"
install -d -o "$user" -g "$user" -m "$(setting RuntimeDirectoryMode)" "/run/$(setting RuntimeDirectory)"
credential=$(setting LoadCredential)
if [ -n "$credential" ]; then
  export CREDENTIALS_DIRECTORY=/run/credentials/$unit.service
  file=${credential#*:}
  if [ ! -e "$file" ]; then
    file=/run/test/$unit.fallback
    setting SetCredential | sed -n "s/^${credential%%:*}://p" | grep . >"$file"
  fi
  install -D -o "$user" -m 400 "$file" "$CREDENTIALS_DIRECTORY/${credential%%:*}"
fi
read -ra command <<<"$(setting ExecStart)"
cd /
: >"$log"
# shellcheck disable=SC2016  # for the inner shell
unshare --mount sh -ec 'for place in /home /root /tmp /var/tmp; do mount -t tmpfs none $place; done; exec "$@"' sh \
  setpriv --reuid "$user" --regid "$user" --init-groups holdfast "${command[@]:1}" </dev/null >>"$log" 2>&1 &
echo $! >"$pid_file"
eventually is_ready_or_has_ended
is_ready
