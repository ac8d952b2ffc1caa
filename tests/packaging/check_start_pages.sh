#!/usr/bin/env bash
# Runs the console blocks of docs/start in reading order, and compares each command's output with the page.
# check_first_projects.sh runs the page that needs servers.
#     check_start_pages.sh PROGRAM        77 = skipped
set -euo pipefail
# shellcheck source=tests/packaging/private_machine.sh
. "$(dirname "$0")/private_machine.sh"
unset -f holdfast  # $! must be the program, and not a subshell

# shellcheck disable=SC2016  # the backticks are Markdown
blocks() { sed -n '/^```console$/,/^```$/p' "$@"; }
transcript=$(blocks "$sources"/docs/start/{first-message,install,nothing-arrives}.md)
[ "$(blocks "$sources"/docs/start/*.md | wc -l)" -eq "$(wc -l <<<"$transcript")" ] ||
  fail "docs/start has a console block that this test does not run"

# Ids, durations and line breaks differ between runs.
normalised() { tr -s ' \n' ' ' | sed -E 's/[0-9a-f]{16,}/ID/g; s/[0-9]+ s\b/N s/g; s/^ | $//g'; }

# prints COMMAND OUTPUT: "..." in OUTPUT matches any text.
prints() {
  local pattern code=0
  eval "$1" >/run/test/command.log 2>&1 </dev/null || code=$?
  [[ $code -eq 0 || ($code -eq 1 && $1 == *'holdfast status'*) ]] || return 1
  pattern=$(normalised <<<"$2" | sed -E 's/[][\\*?()]/\\&/g; s/ ?\.\.\. ?/*/g')
  # shellcheck disable=SC2053  # a pattern is intended
  [[ $(normalised </run/test/command.log) == $pattern ]]
}

# follow COMMAND OUTPUT: waits where a reader would. Only commands that change nothing are repeated.
follow() {
  echo "\$ $1"
  case $1 in
    *' &') prints "$@" && [[ $1 =~ 2\>([^ ]+) ]] && eventually grep -q ' ready site=' "${BASH_REMATCH[1]}" ;;
    'kill '*) eval "$1" && { wait $! || [[ $1 == 'kill -9 '* ]]; } ;;
    'grep '* | *'holdfast status'*) eventually prints "$@" ;;
    *) prints "$@" ;;
  esac
}

machine reader
typed=
expected=
while IFS= read -r line; do
  if [[ $line != '$ '* && $line != '```'* ]]; then
    expected+=$line$'\n'
    continue
  fi
  [ -z "$typed" ] || follow "$typed" "$expected" || fail "$typed should succeed and print:"$'\n'"$expected"
  typed=
  expected=
  if [[ $line == '$ '* ]]; then typed=${line:2}; fi
done <<<"$transcript"
systemctl stop holdfast
