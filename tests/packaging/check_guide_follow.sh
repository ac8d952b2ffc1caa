#!/usr/bin/env bash
# Follows docs/guides/follow.md with a file that its reader may only read.
#     check_guide_follow.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
require jq
read_page docs/guides/follow.md
section='Following growing files'
file=/srv/gauge/level.csv

# rows LEVEL...: the JSON of the rows with these levels.
rows() { for level; do printf '{"Time":"2026-03-01T12:0%s:00Z","Level":%s.5}\n' "$level" "$level"; done; }
delivered() { find out -type f -not -name '.*' -exec awk 1 {} + | sort; }
archived() {
  jq -r '(.headers | from_entries) as $headers | "\($headers["Holdfast-Path"]):\($headers["Holdfast-Line"])"' \
    /srv/archive/*.ndjson
}
archived_rows() { jq -r '.payload | @base64d' /srv/archive/*.ndjson; }

echo "The commands"
machine gauge
mkdir /srv/gauge
printf '%s\n' Time,Level 2026-03-01T12:01:00Z,1.5 >$file
follow "$(commands "$section" 1)"
[[ $output == *"$(rows 1)"* ]] || fail "the preview lacks the row: $output"
start_trial run -c box
printf '%s\n%s' 2026-03-01T12:02:00Z,2.5 2026-03-01T12:03:00Z,3 >>$file
expect_soon "$(rows 1 2)" delivered
stop_trial
echo .5 >>$file
follow "$(quoted 'holdfast sync') -c box"
expect_now "$(rows 1 2 3)" delivered

echo "The source in the service's configuration"
install -d -o holdfast -g holdfast /srv/archive
sed -i 's/^site = ""/site = "mill"/' /etc/holdfast/holdfast.toml
{
  block "$section" 2
  printf '%s\n' '[[target]]' 'name = "archive"' 'type = "file"' 'directory = "/srv/archive"' 'format = "ndjson"'
} >>/etc/holdfast/holdfast.toml
printf '%s\n' Time,Level 2026-03-01T12:09:00Z,9.5 >/srv/gauge/not-included.txt
sudo holdfast keygen /etc/holdfast/spool.key >/dev/null 2>&1
systemctl enable --now holdfast || fail "the service did not start"
echo 2026-03-01T12:04:00Z,4.5 >>$file
expect 0 "" sudo holdfast sync
expect_now "$(rows 1 2 3 4)" archived_rows
expect_now "$(printf '/level.csv:%s\n' 2 3 4 5)" archived
expect_now 5 grep -c '' $file
all_blocks_were_used
