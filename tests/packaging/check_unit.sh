#!/usr/bin/env bash
# The unit parses, says what the appliance relies on, and its sandbox is as tight as systemd can measure.
#     check_unit.sh PROGRAM        77 = skipped
set -euo pipefail
program=$1
unit=$(dirname "$0")/../../systemd/holdfast.service

fail() { echo "FAIL: $*"; exit 1; }
skip() { echo "SKIP: unit: $*"; exit 77; }

# What other parts count on, word for word: changing one here means changing the other there.
for line in Type=notify Restart=always RestartPreventExitStatus=2 StartLimitIntervalSec=0 MemorySwapMax=0 LimitCORE=0 \
  StateDirectory=holdfast StateDirectoryMode=0700 RuntimeDirectory=holdfast RuntimeDirectoryMode=0750 TimeoutStopSec=30 \
  User=holdfast Group=holdfast LoadCredential=spool.key:/etc/holdfast/spool.key SetCredential=spool.key:none; do
  grep -qx "$line" "$unit" || fail "holdfast.service lost the line $line"
done
[ "$(sed -n 's/^ExecReload=\(.*\) reload /\1 run /p' "$unit")" = "$(sed -n 's/^ExecStart=//p' "$unit")" ] ||
  fail "ExecReload must use the program and configuration of ExecStart"
grep -q '^WatchdogSec=' "$unit" || fail "holdfast.service has no watchdog"
grep -q '^RestrictAddressFamilies=.*AF_NETLINK' "$unit" || fail "uplinks need AF_NETLINK to list the interfaces"
if grep -q '^ProcSubset=pid' "$unit"; then fail "ProcSubset=pid hides the boot id, which uplinks read"; fi

# A gateway with a spool needs what a device does, under its own names.
spool_settings() {
  grep -E '^((Load|Set)Credential|RequiresMountsFor|TimeoutStartSec|ProcSubset|RestrictAddressFamilies)=' "$1" | sort
}
diff <(spool_settings "$unit" | sed 's/spool\.key/gateway-&/g; s,/var/lib/holdfast,&-gateway,') \
  <(spool_settings "$(dirname "$unit")/holdfast-gateway.service") || fail "the gateway's unit cannot run a spool"

# A target's directory that the sandbox shows as read-only takes nothing, whoever owns it.
writable=$(sed -n 's/^ReadWritePaths=//p' "$unit" | tr ' ' '\n' | sed 's/^-//')
is_writable() {
  local place
  for place in $writable; do if [[ "$1" == "$place"/* ]]; then return 0; fi; done
  return 1
}
while read -r directory; do
  is_writable "$directory" || fail "the example has a target write to $directory, and the sandbox does not let it"
done < <(sed -nE 's/^#*directory = "([^"]*)".*/\1/p' "$(dirname "$0")/../../packaging/reference.toml")

first_boot=$(dirname "$unit")/holdfast-first-boot.service
for line in Wants=holdfast-first-boot.service After=holdfast-first-boot.service; do
  grep -qx "$line" "$unit" || fail "holdfast.service lost the line $line"
done
grep -qx ConditionPathExists=/etc/holdfast/image "$first_boot" || fail "the first boot must run only in a prepared image"

command -v systemd-analyze >/dev/null || skip "systemd-analyze is not installed (package systemd), so the sandbox was not measured"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
for name in holdfast.service holdfast-gateway.service; do
  # Checked with a program that exists and without the manual, which a build does not install.
  sed -e "s,^\(Exec[A-Za-z]*\)=/usr/bin/holdfast,\1=$program," -e '/^Documentation=/d' "$(dirname "$unit")/$name" >"$scratch/$name"
  complaints=$(systemd-analyze verify "$scratch/$name" 2>&1) || fail "systemd-analyze verify: $complaints"
  [ -z "$complaints" ] || fail "systemd-analyze verify: $complaints"

  exposure=$(systemd-analyze security --offline=true "$scratch/$name" | sed -n 's/.*exposure level for [^:]*: \([0-9.]*\).*/\1/p')
  [ -n "$exposure" ] || fail "systemd-analyze security gave no exposure level"
  awk -v exposure="$exposure" 'BEGIN { exit !(exposure <= 2.0) }' || fail "exposure $exposure is above 2.0"
  echo "$name: exposure $exposure (at most 2.0)"
done

sed -e "s,=/usr/bin/holdfast,=$program," -e '/^Documentation=/d' "$first_boot" >"$scratch/holdfast-first-boot.service"
complaints=$(systemd-analyze verify "$scratch/holdfast-first-boot.service" 2>&1) || fail "the first-boot unit: $complaints"
[ -z "$complaints" ] || fail "the first-boot unit: $complaints"

sed '/^Documentation=/d' "$(dirname "$unit")/holdfast-carry@.service" >"$scratch/holdfast-carry@.service"
complaints=$(systemd-analyze verify "$scratch/holdfast-carry@sdb1.service" 2>&1) || fail "the carry unit: $complaints"
[ -z "$complaints" ] || fail "the carry unit: $complaints"
grep -q -- '--options=nosuid,nodev,noexec ' "$scratch/holdfast-carry@.service" || fail "a stick must be mounted nosuid,nodev,noexec"

sed -e "s,=/usr/bin/holdfast,=$program," -e '/^Documentation=/d' "$(dirname "$unit")/holdfast-serial@.service" \
  >"$scratch/holdfast-serial@.service"
complaints=$(systemd-analyze verify "$scratch/holdfast-serial@ttyUSB0.service" 2>&1) || fail "the serial unit: $complaints"
[ -z "$complaints" ] || fail "the serial unit: $complaints"

for name in holdfast-sync.service holdfast-sync.timer; do
  sed -e "s,=/usr/bin/holdfast,=$program," -e '/^Documentation=/d' -e "s,/etc/holdfast/,$scratch/box/," \
    "$(dirname "$unit")/$name" >"$scratch/$name"
  complaints=$(systemd-analyze verify "$scratch/$name" 2>&1) || fail "$name: $complaints"
  [ -z "$complaints" ] || fail "$name: $complaints"
done

# The sync unit's commands, run in their order by a shell.
run_sync_unit() {
  sed -n -e 's/\$\$/$/g' -e 's/^Environment=/export /p' -e 's/^Exec\(Start\|StopPost\)=//p' \
    "$scratch/holdfast-sync.service" | sh -e
}
grep -q '^ExecStopPost=.*/link-down$' "$scratch/holdfast-sync.service" || fail "a failed sync must drop the link too"
"$program" init "$scratch/box" --to "$scratch/out" >/dev/null
[ "$(run_sync_unit)" = "nothing to deliver" ] || fail "the sync unit must work without link-up and link-down"
for hook in link-up link-down; do
  printf '#!/bin/sh\necho %s\n' "$hook" >"$scratch/box/$hook"
  chmod +x "$scratch/box/$hook"
done
[ "$(run_sync_unit | xargs)" = "link-up nothing to deliver link-down" ] || fail "the link must be up during the sync"
