# shellcheck shell=bash
# Assertions. Sourced by a script that defines `fail`.

# expect CODE TEXT COMMAND...: the command exits with CODE and prints TEXT.
expect() {
  local code=0 output
  output=$("${@:3}" 2>&1 </dev/null) || code=$?
  [[ $code -eq $1 && $output == *"$2"* ]] || fail "${*:3}: expected $1 and '$2', got $code and: $output"
}

# gives TEXT COMMAND...: true if the command prints exactly TEXT.
gives() { [ "$("${@:2}")" = "$1" ]; }
# expect_now TEXT COMMAND...
expect_now() { gives "$@" || fail "${*:2}: expected"$'\n'"$1"$'\n'"but got"$'\n'"$("${@:2}" 2>&1)"; }
# expect_soon TEXT COMMAND...: repeats the command, which must change nothing.
expect_soon() { eventually gives "$@" || expect_now "$@"; }
