#!/usr/bin/env bash
# `holdfast install` keeps records, keys and edits, and changes nothing when it refuses.
#     check_install.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/private_machine.sh
. "$(dirname "$0")/private_machine.sh"

snapshot() {
  find /etc/holdfast /var/lib /srv /home -printf '%p %u:%g %m\n' -type f -exec cksum {} + | sort
}
# refused CODE TEXT TRIAL [VARIABLE=VALUE]
refused() {
  local before
  before=$(snapshot)
  expect "$1" "$2" sudo "${@:4}" holdfast install "$3"
  diff <(echo "$before") <(snapshot) || fail "a refused installation changed something"
}
has_access() { [ "$(stat -c '%U:%G %a' "$1")" = "$2" ] || fail "$1 is not $2: $(ls -ld "$1")"; }
link_counts() { (cd "$1" && find . -type f -printf '%p %n\n' | sort); }
delivered() { [ "$(find /srv/holdfast/out -type f -not -name '.*' -exec awk 1 {} + | sort -n)" = "$1" ]; }

echo "A trial with pending records"
machine device
holdfast init box --to ./out --listen 0.0.0.0:8080 --notify http://127.0.0.1:9/pumps >/dev/null
echo '# my remark' >>box/holdfast.toml
chmod 555 out
start_trial run -c box/holdfast.toml
seq 200 | holdfast send pump.7 --lines -c box/holdfast.toml >/dev/null
expect 75 "still running" sudo holdfast install box
stop_trial
expect 2 "use sudo" holdfast install box
refused 2 "has no holdfast.toml" out

echo "Another key is not replaced"
sudo holdfast keygen /etc/holdfast/spool.key >/dev/null 2>&1
refused 1 "/etc/holdfast/spool.key already exists" box
mv /etc/holdfast/spool.key /etc/holdfast/spool.key.cred
refused 1 "spool.key.cred already exists" box
mv box/spool.key right.key
install -o nobody -m 600 /etc/holdfast/spool.key.cred box/spool.key
rm /etc/holdfast/spool.key.cred
refused 2 "box/state/spool" box
mv right.key box/spool.key

echo "A configuration that the service could not use changes nothing"
cp box/holdfast.toml good.toml
# edited SED_SCRIPT
edited() { sed "$1" good.toml >box/holdfast.toml; }
edited 's/^layout/layuot/'
refused 2 "target.layuot" box
# shellcheck disable=SC2016  # holdfast expands the variables
edited 's/^keep_case.*/window = "${WINDOW}"/'
refused 2 "could not use this configuration" box WINDOW=64
# shellcheck disable=SC2016
edited 's,^token_file.*,token_file = "${PLACE}/devices.token",'
refused 2 "source.token_file: cannot be rewritten" box "PLACE=$PWD/box"
install -m 600 box/devices.token /etc/private.token
edited 's,^token_file.*,token_file = "/etc/private.token",'
refused 2 "the user holdfast cannot read /etc/private.token" box
install -d -o holdfast /var/lib/other
edited 's,^directory.*,directory = "/var/lib/other",'
refused 2 ReadWritePaths box
mkdir /srv/taken && touch /srv/taken/file
edited 's,^directory.*,directory = "/srv/taken",'
refused 2 "the user holdfast cannot" box
mkdir /srv/unmounted && install -d -o nobody /srv/theirs
for directory in /srv/unmounted /srv/unmounted/out /srv/theirs /srv/holdfast; do
  edited "s,^directory.*,directory = '$directory',"
  refused 2 "mount that disk first; then run \`install -d -o holdfast -g holdfast $directory\`" box
done
edited "\$a [[source]]\\nname = 'drop'\\ntype = 'directory'\\ndirectory = '../drop'"
refused 2 "the service cannot see" box
edited ''
ln -s elsewhere box/state/link
refused 1 "symbolic link" box
rm box/state/link

echo "An interrupted installation leaves neither side able to run, and is finished by the same command"
echo '# my attempt' >>/etc/holdfast/holdfast.toml
echo 'an earlier one' >/etc/holdfast/holdfast.toml.old
mount --bind /etc/holdfast/holdfast.toml /etc/holdfast/holdfast.toml  # a mount point cannot be renamed
expect 1 "unfinished" sudo holdfast install box
expect 2 "holdfast.toml" holdfast run -c box/holdfast.toml
expect 2 "appliance.site" sudo holdfast check
umount /etc/holdfast/holdfast.toml

echo "It is not finished over a spool that is in use, or that the service has created meanwhile"
expect 75 "the service is running" flock /var/lib/holdfast/spool/LOCK holdfast install box
mv /var/lib/holdfast/spool /var/lib/copied-spool
install -d -o holdfast /var/lib/holdfast/spool && touch /var/lib/holdfast/spool/LOCK
refused 1 "has a spool already" box
rm -r /var/lib/holdfast/spool
mv /var/lib/copied-spool /var/lib/holdfast/spool
cp -a box trial-before
expect 0 "now writes to /srv/holdfast/out" sudo holdfast install box --no-start

echo "Files, owners and records have arrived"
grep -q 'my remark' /etc/holdfast/holdfast.toml || fail "the trial's edit is lost"
grep -q 'my attempt' /etc/holdfast/holdfast.toml.old.2 || fail "the edited configuration is lost"
grep -q 'an earlier one' /etc/holdfast/holdfast.toml.old || fail "an earlier backup is lost"
cmp trial-before/spool.key /etc/holdfast/spool.key
has_access /etc/holdfast/spool.key 'root:holdfast 600'
has_access /etc/holdfast/devices.token 'root:holdfast 640'
has_access /etc/holdfast/notify.url 'root:holdfast 640'
has_access /var/lib/holdfast 'holdfast:holdfast 700'
[ -z "$(find /var/lib/holdfast -not -user holdfast)$(find /etc/holdfast /var/lib -name '.installing*')" ] ||
  fail "a file is left over or has the wrong owner"
[[ ! -e box/spool.key && -z $(ls -A box/state) && -s box/devices.token ]] || fail "the trial has: $(find box)"
diff -r trial-before/state/spool /var/lib/holdfast/spool
diff <(link_counts trial-before/state/spool) <(link_counts /var/lib/holdfast/spool)
systemctl enable --now holdfast || fail "the service did not start"
eventually delivered "$(seq 200)" || fail "the pending records were not delivered: $(sudo holdfast status)"
expect 0 Reloaded sudo holdfast add --heartbeat http://127.0.0.1:8080/ping
has_access /etc/holdfast/heartbeat.url 'root:holdfast 640'
expect 0 "" sudo holdfast audit
systemctl stop holdfast

echo "A data disk that has failed to mount is no first start, unless the owner says so"
# loses_state UNIT CONFIG: until the caller unmounts the empty directory.
loses_state() {
  mount --bind "$(mktemp -d /srv/empty.XXXXXX)" "/var/lib/$1"
  chown holdfast: "/var/lib/$1"
  ! systemctl enable --now "$1" || fail "$1 started without its state"
  expect 75 "create the empty file /var/lib/$1/in-use" sudo holdfast "${@:2}"
  [ -z "$(ls -A "/var/lib/$1")" ] || fail "the refusal left: $(ls -A "/var/lib/$1")"
}
loses_state holdfast run
expect 75 "mount its disk" sudo holdfast sync
touch /var/lib/holdfast/in-use
systemctl enable --now holdfast || fail "the service did not begin anew"
systemctl stop holdfast
umount /var/lib/holdfast
mount -t tmpfs -o "uid=$(id -u holdfast),mode=700" none /var/lib/holdfast
sed -i '/^\[spool\]/a allow_unsafe_fs = true' /etc/holdfast/holdfast.toml
systemctl enable --now holdfast || fail "the service did not start on tmpfs"
systemctl stop holdfast
umount /var/lib/holdfast

echo "The service is not replaced"
refused 1 "installed already" box
holdfast init second --to ./out2 >/dev/null
refused 1 "spool.key already exists" second
mv /etc/holdfast/spool.key /etc/holdfast/kept.key
refused 1 "has a spool already" second

echo "Only the trial's own directories are handed over, with a note"
machine server
install -d -o nobody /srv/trial /srv/trial/out
install -d -m 777 /srv/shared
holdfast init /srv/trial --to /srv/trial/out >/dev/null
printf '%s\n' '[[target]]' 'name = "shared"' 'type = "file"' 'directory = "/srv/shared"' >>/srv/trial/holdfast.toml
expect 0 "Gave the directory /srv/trial/out to the user holdfast." sudo holdfast install /srv/trial --no-start
has_access /srv/trial/out 'holdfast:root 755'
has_access /srv/shared 'root:root 777'

echo "The trial keeps its key and spool if the service's copy would not outlast a reboot"
machine volatile
holdfast init box --to ./out >/dev/null
start_trial run -c box
stop_trial
mount -t tmpfs none /var/lib
expect 0 "the state stays" sudo holdfast install box --no-start
[[ -e box/spool.key && -e box/state/spool/LOCK ]] || fail "the trial has only: $(find box)"

echo "A gateway keeps its key, its devices and its tokens"
machine hub
holdfast gateway init hub --to ./out --listen 127.0.0.1:8443 >/dev/null
holdfast init box --to http://127.0.0.1:8443 --gateway-key hub/gateway.key.pub --site truck >/dev/null
holdfast gateway add box/device.key.pub truck '>' -c hub/gateway.toml >/dev/null
holdfast gateway token create trucks -c hub/gateway.toml >box/enrolment.token 2>/dev/null
start_trial gateway -c hub/gateway.toml
gateway_answers() { holdfast status -c hub/gateway.toml >/dev/null || [ $? -ne 75 ]; }
eventually gateway_answers || fail "the gateway does not answer"
expect 75 "still running" sudo holdfast install hub
stop_trial
echo '# mine' >/etc/holdfast/gateway.toml
refused 1 "gateway.toml already exists" hub
rm /etc/holdfast/gateway.toml
expect 0 "holdfast-gateway is running" sudo holdfast install hub
expect 0 "trucks" sudo holdfast gateway token list
has_access /etc/holdfast/gateway.key 'root:holdfast 640'
expect 0 "holdfast is running" sudo holdfast install box/holdfast.toml
cmp box/enrolment.token /etc/holdfast/enrolment.token
cmp box/device.key.pub /etc/holdfast/device.key.pub
curl -fsS -d 7 http://127.0.0.1:8080/pump/7 >/dev/null
eventually delivered 7 || fail "the record did not pass through the gateway: $(sudo holdfast status)"
[ ! -e /etc/holdfast/gateway-spool.key ] || fail "a stateless gateway must start without a spool key"
[[ ! -e hub/gateway.key && ! -e box/device.key ]] || fail "a trial still has its private key"
systemctl stop holdfast
systemctl stop holdfast-gateway
loses_state holdfast-gateway gateway
umount /var/lib/holdfast-gateway

echo "A gateway's spool and its key are installed beside a device's"
machine depot
expect 0 "the hub has the only copy" holdfast gateway init hub --spool --to ./out --listen 127.0.0.1:8443
holdfast init box --to http://127.0.0.1:8443 --gateway-key hub/gateway.key.pub --site truck >/dev/null
holdfast gateway add box/device.key.pub truck '>' -c hub/gateway.toml >/dev/null
cp box/spool.key device-spool.key
expect 0 "holdfast is running" sudo holdfast install box
chmod 555 out
start_trial gateway -c hub/gateway.toml
seq 20 | sudo holdfast send pump.7 --lines -c /etc/holdfast/holdfast.toml >/dev/null
expect 0 "" sudo holdfast sync -c /etc/holdfast/holdfast.toml
stop_trial
systemctl stop holdfast
expect 75 "still running" flock hub/state/custody/spool/LOCK holdfast install hub
mv hub/gateway-spool.key right.key
holdfast keygen hub/gateway-spool.key >/dev/null 2>&1
refused 2 "hub/state/custody/spool" hub
cp -p right.key hub/gateway-spool.key
mkdir -p /var/lib/holdfast-gateway/custody/spool
refused 1 "has a spool already" hub
rm -r /var/lib/holdfast-gateway
report=$(sudo holdfast install hub) || fail "the hub was not installed"
[[ $report == *"with all pending records"* ]] || fail "the report omits the records: $report"
notes=$(findmnt -rno FSTYPE,OPTIONS -T /var/lib | tail -n 1 | grep -v lazytime | grep -c '^ext4 ' || true)
expect_now "$notes" grep -c '^Note: .* lazytime' <<<"$report"
cmp right.key /etc/holdfast/gateway-spool.key
cmp device-spool.key /etc/holdfast/spool.key
has_access /etc/holdfast/gateway-spool.key 'root:holdfast 600'
systemctl enable --now holdfast
curl -fsS -d 21 http://127.0.0.1:8080/pump/7 >/dev/null
eventually delivered "$(seq 21)" || fail "records are missing: $(sudo holdfast status -c /etc/holdfast/gateway.toml)"

echo "Root unloads its own stick into the stopped gateway's spool, as the service's user"
systemctl stop holdfast-gateway
curl -fsS -d 22 http://127.0.0.1:8080/pump/7 >/dev/null
install -d -m 700 /srv/stick
expect 0 "" sudo holdfast carry prepare /srv/stick
expect 0 "" sudo holdfast carry load /srv/stick -c /etc/holdfast/holdfast.toml
expect 0 "No record waits" sudo holdfast carry unload /srv/stick
delivered "$(seq 22)" || fail "the stick's record was not delivered"
[ -z "$(find /var/lib/holdfast-gateway /srv/holdfast/out -not -user holdfast)" ] || fail "a file has the wrong owner"
systemctl stop holdfast
loses_state holdfast-gateway gateway
expect 75 "mount its disk" sudo holdfast carry unload /srv/stick
umount /var/lib/holdfast-gateway

echo "A gateway with a spool can be created in place"
machine office
expect 0 "" sudo holdfast gateway init /etc/holdfast --spool --to /srv/holdfast/out --listen 127.0.0.1:8443
has_access /etc/holdfast/gateway-spool.key 'root:root 600'
systemctl enable --now holdfast-gateway || fail "the gateway did not start"
expect 0 "" sudo holdfast audit -c /etc/holdfast/gateway.toml

echo "Commands use the gateway's configuration until a device is set up on its host"
expect 0 "using /etc/holdfast/gateway.toml" sudo holdfast audit
expect 2 "this command needs a device's" sudo holdfast send pump.7
sed -i 's/^site = ""/site = "office"/' /etc/holdfast/holdfast.toml
expect 2 "holdfast.toml:1: target: is missing" sudo holdfast check
rm /etc/holdfast/holdfast.toml
expect 0 "gateway.toml: valid" sudo holdfast check
