#!/usr/bin/env bash
# Devices that are copied from one prepared image share nothing, and all their records reach the hub.
# Runs the commands of docs/guides/fleet/cloning.md; boot_story.sh runs them under systemd.
#     check_image.sh PROGRAM
set -euo pipefail
# shellcheck source=tests/packaging/scenario.sh
. "$(dirname "$0")/scenario.sh"
# shellcheck source=tests/packaging/code_blocks.sh
. "$sources/tests/packaging/code_blocks.sh"

block() { blocks_of_kind "$1" "$sources/docs/guides/fleet/cloning.md"; }
sudo() { [ "$1" = systemctl ] || "$@"; }
on() { HOLDFAST_CONFIG=$1/holdfast.toml "${@:2}"; }
first_boot() { on "$1" holdfast image first-boot --user "$(id -un)"; }
snapshot() { find "$1" -type f -not -path '*/state/*' -exec sha256sum {} + | sort; }

mkdir image hub hub/out stick
holdfast keygen --pair hub/office.key >/dev/null 2>&1
cp hub/office.key.pub image
printf '%s\n' '[gateway]' 'key_files = ["office.key"]' 'devices = "devices"' \
  '[[target]]' 'name = "out"' 'type = "file"' 'directory = "out"' >hub/gateway.toml
device_config 'site = "image"' $'type = "gateway"\ngateway_key = "office.key.pub"\nkey_file = "device.key"' >image/holdfast.toml
holdfast keygen image/spool.key >/dev/null 2>&1
holdfast keygen --pair image/device.key >/dev/null 2>&1

echo "A system that was in use is prepared only when it is stopped and its spool is empty"
start "$program" run -c image/holdfast.toml
echo 1 | on image holdfast send telemetry.a
expect 2 "would have the same site" on image holdfast image prepare
sed -i "s/^site = .*/$(block toml)/" image/holdfast.toml
expect 75 "the service is running" on image holdfast image prepare
stop
touch image/state/notes image/state/source-devices+loss.state
before=$(snapshot image)
expect 2 "image prepare" on image holdfast run
expect 2 "may contain another device's keys" first_boot image
expect 1 "1 queued, 0 quarantined" on image holdfast image prepare
mv image/spool.key spool.key
expect 1 "cannot check that the spool is empty" on image holdfast image prepare
mv spool.key image/spool.key
[ "$(snapshot image)" = "$before" ] || fail "a refusal changed files"
echo image >image/site
expect 0 "1 record" on image holdfast spool discard all --reason test
expect 2 "the prefix must be" on image holdfast image prepare --prefix 'a b'
expect 2 "subject 2" on image holdfast image prepare --subjects 'a,b c'
expect 0 "would remove $scratch/image/spool.key" on image holdfast image prepare --dry-run
expect 0 "would remove $scratch/image/state/source-devices+loss.state" on image holdfast image prepare --dry-run
[[ -e image/spool.key && -e image/state/spool ]] || fail "a dry run removed files"
on image eval "$(block sh | grep '^sudo')" </dev/null
left=$(cd image && find . -type f | LC_ALL=C sort | xargs)
[ "$left" = "./holdfast.toml ./image ./office.key.pub ./state/notes" ] || fail "the image holds: $left"

echo "Two copies use the same ids for different readings"
holdfast carry prepare stick
for truck in one two; do
  cp -a image "$truck"
  first_boot "$truck" >"hub/$truck.enrol"
  cmp "hub/$truck.enrol" "$truck/device.key.enrol"
  grep -qxE 'holdfast-public-1:[0-9a-f]{64} truck-[0-9a-f]{16} telemetry\.> alarm\.\*' "hub/$truck.enrol"
  expect 0 valid on "$truck" holdfast check
  start "$program" run -c "$truck/holdfast.toml"
  seq -f "$truck %g" 20 | on "$truck" holdfast send telemetry.a --lines --id reading
  expect 0 "Loaded 20 records" on "$truck" holdfast carry load stick
  stop
done
for file in site spool.key device.key; do
  if cmp -s "one/$file" "two/$file"; then fail "both copies have the same $file"; fi
done
(cd hub && HOLDFAST_CONFIG=gateway.toml eval "$(block sh | grep '^cat')")
holdfast carry unload stick -c hub/gateway.toml
[ "$(count_files hub/out)" -eq 40 ] || fail "$(count_files hub/out) of 40 records arrived"

echo "Later boots change nothing, and replace no lost file"
before=$(snapshot one)
expect 0 "$(cat hub/one.enrol)" first_boot one
[ "$(snapshot one)" = "$before" ] || fail "a second boot changed files"
mv one/state disk
expect 0 "$(cat hub/one.enrol)" first_boot one
expect 75 "this is not the first start" on one holdfast run
mv disk one/state
rm one/spool.key
expect 0 "$(cat hub/one.enrol)" first_boot one
[ ! -e one/spool.key ] || fail "a new key was made for an existing spool"
sed '/^key_file = "spool.key"/s/key_file/credential/' one/holdfast.toml >one/sealed.toml
touch one/spool.key.cred
expect 0 "$(cat hub/one.enrol)" holdfast image first-boot --user "$(id -un)" -c one/sealed.toml
expect 2 "an image must not contain" holdfast image prepare -c one/sealed.toml
rm one/site
expect 1 "because a spool exists" first_boot one
[ ! -e one/site ] || fail "a new site was made for an existing spool"

echo "A link to another partition is followed, and a site_file is validated"
cp -a image three
mkdir data
ln -s ../data/device.key three/device.key
first_boot three >/dev/null
[[ -L three/device.key && -s data/device.key ]] || fail "the link was not followed"
echo 'a b' >three/site
expect 2 "appliance.site_file" on three holdfast check
sed -i '/^site_file/a site = "x"' three/holdfast.toml
expect 2 "conflicts with site_file" on three holdfast check

echo "After a refill and a rename, only the operator's files are left"
mkdir -p used/out
device_config 'site_file = "site"' $'type = "file"\ndirectory = "out"' |
  sed '/^\[spool\]/a keep_delivered = "1d"' >used/holdfast.toml
echo original >used/site
holdfast keygen used/spool.key >/dev/null 2>&1
start "$program" run -c used/holdfast.toml
echo 1 | on used holdfast send telemetry.a
on used holdfast sync
on used holdfast refill start --target out --since 1h --allow-repeats
on used holdfast sync
stop
sed -i 's/^name = "out"/name = "archive"/' used/holdfast.toml
touch used/state/{notes,notes.state,uplink-removed.state,clock.state.new}
[[ -e used/state/refills.state && -e used/state/sent-out.state ]] || fail "the state is: $(ls used/state)"
touch used/holdfast.toml.has-state used/state/in-use
on used holdfast image prepare --yes
[ ! -e used/holdfast.toml.has-state ] || fail "the image has the marker"
left=$(cd used/state && find . -mindepth 1 | LC_ALL=C sort | xargs)
[ "$left" = "./notes ./notes.state" ] || fail "the state directory holds: $left"
