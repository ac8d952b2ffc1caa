#!/bin/sh
# Restarts a running holdfast service, but only if the installed program accepts its configuration.
#
#     checked-restart holdfast.service | holdfast-gateway.service
#
# Without an argument, the unit is the name under which this was called: needrestart runs it through links.
# Exit status: 0 restarted or not running, 1 not restarted, 2 usage error. Failures also go to the journal.
set -eu
unit=${1:-${0##*/}}
unit=${unit%.service}.service
case "$unit" in
  holdfast.service | holdfast-gateway.service) ;;
  *) echo "usage: checked-restart holdfast.service | holdfast-gateway.service" >&2; exit 2 ;;
esac
[ "$(id -u)" -eq 0 ] || { echo "holdfast: only root can restart $unit; use sudo" >&2; exit 2; }

# The check must see what the next start will see: the user, sandbox, environment and credentials, with all drop-ins.
# So it runs in a copy of the unit's [Service] sections, without the settings that would affect the running service.
print_check_unit() {
  systemctl cat "$unit" | sed -nE '
    /^\s*\[/h
    G
    /\n\s*\[Service\]/!d
    s/^\s*ExecStart\s*=\s*-?(\S*holdfast)(\s+(-c\s*|--config[= ]\s*)\S+)?\s+(run|gateway)\b/ExecStart=\1 check\2/
    P'
  cat <<UNIT

[Service]
Type=oneshot
RemainAfterExit=no
Restart=no
RestartForceExitStatus=
SuccessExitStatus=
WatchdogSec=0
# A check takes seconds. One that hangs must not block the package manager.
TimeoutStartSec=2min
ExecCondition=
ExecStartPre=
ExecStartPost=
ExecStop=
ExecStopPost=
PIDFile=
# The directory holds the running service's control socket.
RuntimeDirectoryPreserve=yes
StandardOutput=file:$findings
StandardError=inherit
[Unit]
Description=holdfast: check the configuration of $unit
FailureAction=none
CollectMode=inactive-or-failed
UNIT
}

# If it fails, the reasons are in $findings.
configuration_is_accepted() {
  # Until a reload, `systemctl cat` omits new drop-ins.
  { systemctl daemon-reload && print_check_unit >"$check_file" && systemctl daemon-reload; } 2>"$findings" || return 1
  # Any other command could start a second service.
  if ! systemctl show --value -p ExecStart "$check_unit" | grep -qE 'argv\[\]=\S*holdfast check '; then
    echo "Cannot derive a check from the unit: it is invalid, or its ExecStart is not holdfast itself." >"$findings"
    return 1
  fi
  systemctl start "$check_unit" 2>/dev/null && return
  [ -s "$findings" ] || echo "The check did not finish; see: journalctl -u $check_unit" >"$findings"
  return 1
}

# An unattended upgrade has no reader, so the journal gets the message too.
fail() {
  printf '%s\n' "$@" >&2
  printf '%s\n' "$@" | systemd-cat -t holdfast -p err || true
  exit 1
}

case "$(systemctl show --value -p ActiveState "$unit")" in
  inactive | failed | deactivating) exit 0 ;;
esac

check_unit=${unit%.service}-check-$$.service
check_file=/run/systemd/system/$check_unit
findings=$(mktemp /run/holdfast-check.XXXXXX)
trap 'rm -f "$check_file" "$findings"' EXIT
trap 'exit 1' HUP INT TERM

configuration_is_accepted ||
  fail "holdfast: $unit was NOT restarted, because the check of its configuration failed:" \
    "$(sed 's/^/  /' "$findings")" \
    "The previous process keeps running, but the service may not start after a reboot or a power cut." \
    "Correct this, then run: /usr/libexec/holdfast/checked-restart $unit"
# deb-systemd-invoke obeys policy-rc.d.
deb-systemd-invoke try-restart "$unit" ||
  fail "holdfast: $unit passed the check, but did not start again; see: journalctl -u $unit"
