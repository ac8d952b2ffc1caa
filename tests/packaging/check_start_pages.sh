#!/usr/bin/env bash
# Runs the console blocks of docs/start in reading order, and compares each command's output with the page.
# check_first_projects.sh runs the page that needs servers.
#     check_start_pages.sh PROGRAM        77 = skipped
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
unset -f holdfast  # $! must be the program, and not a subshell

transcript=$(blocks_of_kind console "$sources"/docs/start/{first-message,install,nothing-arrives}.md)
[ "$(blocks_of_kind console "$sources"/docs/start/*.md | wc -l)" -eq "$(wc -l <<<"$transcript")" ] ||
  fail "docs/start has a console block that this test does not run"

machine reader
also_varies='s/[0-9-]{10} [0-9:]{8}Z/TIME/g'
follow_console "$transcript"
systemctl stop holdfast
