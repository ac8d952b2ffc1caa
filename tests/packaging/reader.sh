# shellcheck shell=bash
# Follows a page of the manual on a private machine, as its reader would. Sourced, with the program's path in $1.
# A test calls read_page first and all_blocks_were_used last, so that a new block fails it.
# shellcheck source=tests/packaging/private_machine.sh
. "$(dirname "${BASH_SOURCE[0]}")/private_machine.sh"
# shellcheck source=tests/packaging/code_blocks.sh
. "$sources/tests/packaging/code_blocks.sh"

# read_page PATH...: joins a page and those that continue it. Must precede `machine`, which may cover the sources.
read_page() {
  (cd "$sources" && cat "$@") >/run/test/page.md
  code_lines /run/test/page.md >/run/test/page.code
  : >/run/test/page.used
}

# block SECTION [NUMBER]: the text of a block below that heading, by default of the first.
block() {
  printf '%s\t%s\n' "$1" "${2:-1}" >>/run/test/page.used
  awk -F '\t' -v section="$1" -v number="${2:-1}" '$2 == section && $3 == number' /run/test/page.code | cut -f 4- |
    grep '' || fail "the page has no block ${2:-1} below '$1'" >&2
}

all_blocks_were_used() {
  diff <(cut -f 2,3 /run/test/page.code | sort -u) <(sort -u /run/test/page.used) ||
    fail "the page (<) and this test (>) differ: use each block of the page, and only text that it has"
}

# commands SECTION [NUMBER]: a block's commands, one on each line. A backslash or an open ' continues a line.
commands() {
  block "$@" | awk -v quote="'" '
    { command = command $0 }
    sub(/\\$/, "", command) || gsub(quote, quote, command) % 2 { next }
    { print command; command = "" }
    END { if (command != "") print command }'
}

# quoted TEXT: prints the text, which the page must have in backticks, or all_blocks_were_used fails.
quoted() {
  [[ $(tr -s ' \n' ' ' </run/test/page.md) == *"\`$1\`"* ]] || echo "$1" >>/run/test/page.used
  echo "$1"
}

# follow COMMANDS: runs them in this shell, and leaves their output in $output. One that stays in the foreground
# becomes the trial, as if in a second terminal.
follow() {
  local line printed
  [ -n "$1" ] || fail "there is no command to run"
  output=
  while read -r line; do
    echo "\$ $line"
    if [[ $line == 'holdfast run '* || $line == 'holdfast gateway -'* ]]; then
      eval "start_trial ${line#holdfast }"
      continue
    fi
    eval "$line" >/run/test/command.log 2>&1 </dev/null || fail "$line: exit status $?"
    printed=$(</run/test/command.log)
    [[ $printed != *ERROR:* ]] || fail "$line"  # psql exits with 0
    output+=$printed$'\n'
  done <<<"$1"
}

# Ids, durations and line breaks differ between runs. A test can add a sed script in $also_varies.
normalised() {
  tr -s ' \n' ' ' | sed -E -e 's/[0-9a-f]{16,}/ID/g; s/[0-9]+ s\b/N s/g; s/^ | $//g' -e "${also_varies:-}"
}

# prints COMMAND OUTPUT: "..." in OUTPUT matches any text.
prints() {
  local code=0
  eval "$1" >/run/test/command.log 2>&1 </dev/null || code=$?
  [[ $code -eq 0 || ($code -eq 1 && $1 == *'holdfast status'*) ]] || return 1
  shows /run/test/command.log "$2"
}

# shows FILE OUTPUT: likewise for the text of a file.
shows() {
  local pattern
  pattern=$(normalised <<<"$2" | sed -E 's/[][\\*?()]/\\&/g; s/ ?\.\.\. ?/*/g')
  # shellcheck disable=SC2053  # a pattern is intended
  [[ $(normalised <"$1") == $pattern ]]
}

# type_command COMMAND OUTPUT: waits where a reader would. Only commands that change nothing are repeated.
type_command() {
  echo "\$ $1"
  case $1 in
    'holdfast tail '*' &') eval "$1" >>/run/test/tail.log 2>&1 </dev/null && eventually shows /run/test/tail.log "$2" ;;
    'curl -s -o /dev/null '*)  # the output is that of `tail`
      : >/run/test/tail.log && prints "$1" '' && eventually shows /run/test/tail.log "$2" ;;
    *' &') prints "$@" && [[ $1 =~ 2\>([^ ]+) ]] && eventually grep -q ' ready site=' "${BASH_REMATCH[1]}" ;;
    'kill '*) eval "$1" && { wait $! || [[ $1 == 'kill -9 '* ]]; } ;;
    'grep '* | *'holdfast status'* | *'holdfast spool list'* | *"-c 'SELECT "*) eventually prints "$@" ;;
    *) prints "$@" ;;
  esac
}

# follow_console TEXT: runs each line that begins with "$ ", and compares its output with the lines below it.
follow_console() {
  local line typed='' expected=''
  [[ $1 == '$ '* ]] || fail "a console block must begin with a command: $1"
  while IFS= read -r line; do
    if [[ $line != '$ '* ]]; then
      expected+=$line$'\n'
      continue
    fi
    [ -z "$typed" ] || type_command "$typed" "$expected" || fail "$typed should succeed and print:"$'\n'"$expected"
    typed=${line:2}
    expected=
  done <<<"$1"$'\n$ '
}
