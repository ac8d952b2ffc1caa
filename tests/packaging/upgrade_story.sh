#!/bin/bash
# Upgrades a running device and gateway with dpkg, on the machine that check_boot.sh has booted. Prints "ok: ..." or
# "FAIL: ..." for each thing that must hold, and turns the machine off.
#
# Real: systemd, dpkg, the new package, and the old releases' maintainer scripts, conffile and units.
# Not real: the old program. The old packages contain the current one (see released_package.sh), so a configuration
# that only the new program refuses is imitated by editing the file while the service runs. needrestart is not
# installed; the story calls its hook.
export PATH=/usr/sbin:/usr/bin
# shellcheck source=tests/support/eventually.sh
. /root/eventually.sh

config=/etc/holdfast/holdfast.toml
gateway_config=/etc/holdfast/gateway.toml
checked_restart=/usr/libexec/holdfast/checked-restart
output=/root/output
sent=0

holds() {
  if "${@:2}"; then echo "ok: $1"; else echo "FAIL: $1" && cat $output && journalctl --no-pager -n 20; fi
}
recorded() { "$@" </dev/null >$output 2>&1; }
fails() { ! recorded "$@"; }
said() { grep -qF -- "$1" $output; }
logged() { journalctl -t holdfast -p err -o cat | grep -qF -- "$1"; }
# Without input or a default answer, a question is an error. The libraries are not in dpkg's database here.
install_package() {
  recorded dpkg --force-depends --refuse-confold,confnew,confdef --install "/root/$1.deb" &&
    [ "$(dpkg-query -W -f '${Status}' holdfast)" = "install ok installed" ]
}
pid_of() { systemctl show --value -p MainPID "$1"; }
runs_installed_program() { systemctl is-active --quiet "$1" && [ "/proc/$(pid_of "$1")/exe" -ef /usr/bin/holdfast ]; }
# kept UNIT PID
kept() { [ "$(pid_of "$1")" = "$2" ] && systemctl is-active --quiet "$1" && ! runs_installed_program "$1"; }
# refused UNIT PID REASON: runs the check of an upgrade by itself, which is quicker than dpkg.
refused() { fails $checked_restart "$1" && said "$3" && kept "$1" "$2"; }
# The first upgrade adds an empty marker for each service that has run.
sums() { find /etc/holdfast -type f ! \( -name '*.toml.has-state' -empty \) -exec sha256sum {} + | sort; }
remember_files() { sums >/root/sums; }
files_are_unchanged() { sums | cmp -s - /root/sums; }
send() { sent=$((sent + 1)) && echo "reading $sent" | holdfast send pump.7 --id "$sent" >$output 2>&1; }
arrived() { grep -rqxF --exclude='.*' "reading $sent" /srv/hub; }
delivers() { eventually send && eventually arrived; }
nothing_is_left() {
  [ -z "$(systemctl list-units --all --no-legend 'holdfast*check*')$(find /run -name 'holdfast*check*')" ]
}

# configure_device TARGET_KEY...
configure_device() {
  printf '%s\n' '[appliance]' 'site = "truck-07"' '[spool]' 'credential = "spool.key"' \
    '[[source]]' 'name = "devices"' 'type = "http"' '[[target]]' 'name = "hub"' "$@" >$config
}

upgrade_from_first_release() {
  holds "release 0.1.1 installs" install_package 0.1.1
  install -d -o holdfast -g holdfast /srv/hub
  recorded holdfast keygen /etc/holdfast/spool.key
  configure_device 'type = "file"' 'directory = "/srv/hub"' 'format = "raw"'
  holds "its unit starts" systemctl enable --quiet --now holdfast
  recorded holdfast target hold hub
  holds "a record is queued" eventually send
  remember_files
  holds "the upgrade from 0.1.1 asks nothing about the edited file" install_package new
  holds "and changes no file in /etc/holdfast" files_are_unchanged
  holds "but marks the device as having a state" test -e $config.has-state
  holds "the device runs the new program" runs_installed_program holdfast
  holds "and is still enabled" systemctl is-enabled --quiet holdfast
  holds "the gateway was not started" fails systemctl is-active holdfast-gateway
  recorded holdfast target resume hub
  holds "the queued record arrives" eventually arrived
  recorded dpkg --purge holdfast
}

start_device_and_gateway() {
  recorded holdfast keygen --pair /etc/holdfast/office.key
  recorded holdfast keygen --pair /etc/holdfast/device.key
  chgrp holdfast /etc/holdfast/{office,device}.key && chmod 0640 /etc/holdfast/{office,device}.key
  echo "$(cat /etc/holdfast/device.key.pub) truck-07 >" >/etc/holdfast/devices
  printf '%s\n' '[gateway]' 'url = "nats://127.0.0.1:4222"' 'key_files = ["office.key"]' 'devices = "devices"' \
    '[[target]]' 'name = "hub"' 'type = "file"' 'directory = "/srv/hub"' 'format = "raw"' >$gateway_config
  configure_device 'type = "gateway"' 'url = "nats://127.0.0.1:4222"' 'gateway_key = "office.key.pub"' \
    'key_file = "device.key"'
  systemctl start nats-server holdfast-gateway holdfast
}

upgrade_from_second_release_with_invalid_files() {
  holds "release 0.2.0 installs" install_package 0.2.0
  holds "its units start" start_device_and_gateway
  holds "a record passes through both" delivers
  device=$(pid_of holdfast) gateway=$(pid_of holdfast-gateway)
  sed -i 's/^site/sight/' $config
  sed -i 's/^devices/devises/' $gateway_config
  remember_files
  holds "the upgrade from 0.2.0 completes with two invalid files" install_package new
  holds "it says that the device was not restarted" said "holdfast.service was NOT restarted"
  holds "and why" said "$config:2: appliance.sight"
  holds "it says that the gateway was not restarted" said "holdfast-gateway.service was NOT restarted"
  holds "and why" said gateway.devises
  holds "the journal has the same as an error" eventually logged "$config:2: appliance.sight"
  holds "no file in /etc/holdfast has changed" files_are_unchanged
  holds "the device's old process is running" kept holdfast "$device"
  holds "the gateway's old process is running" kept holdfast-gateway "$gateway"
  holds "needrestart's hook keeps the process too" fails /etc/needrestart/restart.d/holdfast.service
  holds "and says so" said "holdfast.service was NOT restarted"
  sed -i 's/^sight/site/' $config
  sed -i 's/^devises/devices/' $gateway_config
  holds "the old processes still deliver" delivers
  holds "the control socket has survived the checks" recorded holdfast audit
}

# In each case the file is valid, but the service could not work with it.
check_sees_what_the_service_sees() {
  mv /etc/holdfast/spool.key /root/spool.key
  holds "a missing credential keeps the device" refused holdfast "$device" "is missing or not a key"
  recorded holdfast keygen /etc/holdfast/spool.key
  holds "so does the key of another spool" refused holdfast "$device" spool.credential
  mv /root/spool.key /etc/holdfast/spool.key
  chmod 0600 $config
  holds "so does a file that only root can read" refused holdfast "$device" "Permission denied"
  chmod 0644 $config
  sed -i 's,/srv/hub,/var/tmp,' $gateway_config
  holds "a target in the private /var/tmp keeps the gateway" refused holdfast-gateway "$gateway" "(PrivateTmp)"
  sed -i 's,/var/tmp,/srv/hub,' $gateway_config
  chmod 0600 /etc/holdfast/office.key
  holds "so does a key that only root can read" refused holdfast-gateway "$gateway" gateway.key_files
  chmod 0640 /etc/holdfast/office.key
}

drop_ins_are_followed() {
  local drop_in=/etc/systemd/system/holdfast.service.d/override.conf
  mkdir -p "${drop_in%/*}"
  printf '%s\n' '[Service]' 'ExecStart=' 'ExecStart=/usr/bin/touch /srv/hub/.started' >$drop_in
  holds "another command in ExecStart keeps the device" refused holdfast "$device" "is not holdfast itself"
  holds "and is not run" test ! -e /srv/hub/.started
  holds "the advised command restarts the corrected gateway" recorded $checked_restart holdfast-gateway.service
  holds "with the new program" runs_installed_program holdfast-gateway
  holds "and without a spool key" test ! -e /etc/holdfast/gateway-spool.key

  # This file is valid only with the unit's environment, and the default file is not valid at all.
  # shellcheck disable=SC2016  # holdfast expands the variable
  sed 's/^type = "gateway"/&\nwindow = "${WINDOW}"/' $config >/etc/holdfast/other.toml
  cp $config /root/sender.toml
  export HOLDFAST_CONFIG=/root/sender.toml
  echo invalid >$config
  printf '%s\n' '[Service]' 'Environment=WINDOW=64' 'ExecStart=' \
    'ExecStart=/usr/bin/holdfast run --config /etc/holdfast/other.toml' >$drop_in
  remember_files
  holds "an upgrade with a drop-in asks nothing" install_package new
  holds "and changes nothing in /etc/holdfast" files_are_unchanged
  holds "the device runs the new program" runs_installed_program holdfast
  holds "so does the gateway" runs_installed_program holdfast-gateway
  holds "a record passes through both" delivers
  holds "the checks leave no unit or file behind" nothing_is_left
}

mkdir -p /etc/needrestart/restart.d
upgrade_from_first_release
upgrade_from_second_release_with_invalid_files
check_sees_what_the_service_sees
drop_ins_are_followed
echo "ok: the end, after $SECONDS s"
systemctl poweroff --force
