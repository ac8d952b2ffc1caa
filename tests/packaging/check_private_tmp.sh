#!/usr/bin/env bash
# Nothing is stored in a directory that is mounted as systemd's PrivateTmp= mounts it, and `check` warns beforehand.
# boot_story.sh does the same under systemd itself.
#     check_private_tmp.sh PROGRAM        77 = skipped
set -euo pipefail
# shellcheck source=tests/packaging/scenario.sh
. "$(dirname "$0")/scenario.sh"

private=systemd-private-0f-holdfast.service-aB/tmp
mkdir -p tmp/out "$private/out"
ln -s tmp link
holdfast keygen spool.key >/dev/null 2>&1
device_config 'site = "truck"' $'type = "file"\ndirectory = "link/out"' >holdfast.toml
export HOLDFAST_CONFIG=$scratch/holdfast.toml

echo "check warns only of a configuration for the unit"
if holdfast check 2>&1 | grep 'packaged unit'; then fail "a user's own configuration draws the warning"; fi
sed 's/^key_file.*/credential = "spool.key"/' holdfast.toml >unit.toml
expect 0 "appliance.state_dir: $scratch/state is in /var/tmp, which the packaged unit empties" holdfast check unit.toml
for directory in /tmp /var/tmp/a/b /dev/shm /run/holdfast/out /proc/self/root/tmp/a; do
  sed -i "s,^directory.*,directory = '$directory'," unit.toml
  expect 0 "target.directory: $directory is in" holdfast check unit.toml
done

sandbox=(unshare --mount --map-root-user sh -c "mount --bind $private tmp && exec \"\$@\"" sh "$program")
"${sandbox[@]}" --version >/dev/null 2>&1 || { echo "SKIP: private_tmp: mounting is not permitted"; exit 77; }
says() { [[ "$(holdfast status 2>&1)" == *"$1"* ]]; }
delivered() { [ "$(count_files tmp/out)" -ge 1 ]; }

echo "In the sandbox, a record stays in the spool; outside, the same configuration delivers it"
expect 2 "target.directory: $scratch/link/out is in $scratch/tmp, which systemd empties" "${sandbox[@]}" check
for format in json ndjson; do
  sed -i -e '/^format/d' -e "\$a format = '$format'" holdfast.toml
  start "${sandbox[@]}" run
  echo "$format" | holdfast send pump.7
  eventually says directory_transient || fail "status does not name the cause: $(holdfast status)"
  stop
  [ "$(count_files "$private")" -eq 0 ] || fail "a record was written to the private directory"
  start "$program" run
  eventually delivered || fail "the record was not delivered after the restart"
  stop
  find tmp/out -type f -delete
done

echo "The service does not start with its spool there"
sed -i 's,^state_dir.*,state_dir = "link/state",' holdfast.toml
expect 2 "appliance.state_dir: $scratch/link/state is in $scratch/tmp" "${sandbox[@]}" run
[ ! -e "$private/state" ] || fail "a spool was created in the private directory"
