# shellcheck shell=bash
# shellcheck disable=SC2016  # NMEA sentences begin with a dollar
# The serial unit, as in docs/guides/instruments.md. Sourced by boot_story.sh while the service
# delivers to /srv/photos.
last_block() { tac /root/instruments.md | sed -n "1,/^\`\`\`$1\$/p" | tac | sed -n '2,/^```$/p' | sed '$d'; }
serial_said() { [ "$(journalctl -t holdfast-serial -o cat | grep -cF "$1")" -ge "${2:-1}" ]; }
copies() { [ "$(grep -rlF --exclude='.*' "$1" /srv/photos | wc -l)" -eq "$2" ]; }
# The instrument is within a line when the port is opened. After a silence, its first line would count as whole.
talks_until_opened() {
  [ ! -c /run/instrument ] || printf TORN >/run/instrument
  [ -e /run/port-opened ]
}
plug_in() {
  local talker status=0
  rm -f /run/port-opened
  POLL_SECONDS=0.1 eventually talks_until_opened &
  talker=$!
  socat pty,link=/dev/ttyUSB0,rawer,group=dialout,mode=660 pty,link=/run/instrument,rawer &
  adapter=$!
  eventually serial_said "reading /dev/ttyUSB0" "$1" && eventually test -e /run/instrument || status=1
  touch /run/port-opened
  wait "$talker" || status=1
  return "$status"
}

last_block ini >/etc/holdfast/serial-ttyUSB0.conf
echo 'OPTIONS="--source devices"' >>/etc/holdfast/serial-ttyUSB0.conf
holds "the serial unit starts without its adapter" systemctl start holdfast-serial@ttyUSB0
holds "and waits for it" eventually serial_said "waiting for the port"
reader=$(systemctl show --value -p MainPID holdfast-serial@ttyUSB0)
holds "it reads an adapter that is plugged in" plug_in 1
printf 'TORN\r\n$WIND,1\r\n' >/run/instrument
holds "a line arrives" eventually arrived '$WIND,1' /srv/photos
systemctl stop holdfast
printf '$WIND,2\r\n$WIND,3\r\n$WIND,TORN' >/run/instrument
eventually serial_said "lines wait in memory"
systemctl start holdfast
holds "so do those that came while the service was stopped" eventually copies '$WIND' 3
kill "$adapter" && wait "$adapter"
holds "the unit notices an unplugged adapter" eventually serial_said "was disconnected"
holds "and its return" plug_in 2
printf 'TORN\r\n$WIND,4\r\n' >/run/instrument
holds "the next line arrives" eventually arrived '$WIND,4' /srv/photos
holds "each line once" copies '$WIND' 4
holds "and no torn one" copies TORN 0
holds "all from one process" test "$(systemctl show --value -p MainPID holdfast-serial@ttyUSB0)" = "$reader"
systemctl stop holdfast-serial@ttyUSB0
kill "$adapter"
