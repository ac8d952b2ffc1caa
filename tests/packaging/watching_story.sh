# shellcheck shell=bash
# Features that the unit's sandbox could break: `tail`, notifications, iconv's converters, and the watch for files that
# are still open. Sourced by boot_story.sh while the service delivers to /srv/photos.
notified() { grep -qF "$1" /root/notices; }
tail_shows() { echo 3.5 | quietly holdfast send wells.north --source devices && grep -q 'wells\.north.*3\.5' /root/tailed; }

cat >/root/take_notice <<'SH'
#!/bin/sh
printf 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'
exec cat >>/root/notices
SH
chmod +x /root/take_notice
socat TCP-LISTEN:8090,bind=127.0.0.1,reuseaddr,fork EXEC:/root/take_notice &
receiver=$!
install -d -o 4242 /srv/logger
setfacl -m u:holdfast:rwX -m d:u:holdfast:rwX /srv/logger
cat >>/etc/holdfast/holdfast.toml <<'TOML'
[[source]]
name = "logger"
type = "directory"
directory = "/srv/logger"
quiet = "1s"
split = "lines"
encoding = "windows-1250"
[[expect]]
subjects = ["wells.*"]
every = "2s"
[notify]
url = "http://127.0.0.1:8090/pumps"
after = "1s"
TOML
holds "the service starts with an encoding, a watched subject and notifications" systemctl restart holdfast

holdfast tail 'wells.>' >/root/tailed 2>&1 &
reader=$!
holds "tail shows a message" eventually tail_shows
kill "$reader"
holds "a notification names the sensor that has stopped" eventually notified wells.north

printf 'D\xec\xe8\xedn\n' >/srv/logger/first.txt
holds "a line in Windows-1250 is converted" eventually arrived Děčín /srv/photos
exec 5>/srv/logger/open.txt
printf 'level 12' >&5
echo later >/srv/logger/later.txt
holds "a closed file passes an open one" eventually arrived later /srv/photos
holds "which stays" test -e /srv/logger/open.txt
printf '34\n' >&5
exec 5>&-
holds "and arrives whole after it is closed" eventually arrived 'level 1234' /srv/photos
holds "and never in part" fails arrived 'level 12' /srv/photos
kill "$receiver"
