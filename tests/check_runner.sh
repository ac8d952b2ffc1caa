#!/usr/bin/env bash
# check_runner.sh DIRECTORY_OF_TEST_PROGRAMS: checks that a test program selects the right cases of its group, and
# that summary.py reports a real ctest run correctly.
set -euo pipefail
programs=$1
tests=$(realpath "$(dirname "$0")")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
ulimit -c 0
fail() { echo "FAIL: $*"; exit 1; }
has() { grep -qE -- "$2" "$1" || fail "no '$2' in: $(cat "$1")"; }

# cases PROGRAM [ARGUMENT...]
cases() { "$programs/$1" --gtest_list_tests "${@:2}" | awk '/^[^ ]/ { suite = $1 } /^  / { print suite $1 }' | sort; }

every_case_is_in_one_program() {
  local group program
  for group in $(find "$programs" -maxdepth 1 -name '*_test' -type l -printf '%l\n' | sort -u); do
    find "$programs" -maxdepth 1 -lname "$group" -printf '%f\n' | while read -r program; do cases "$program"; done |
      sort >joined
    [ -s joined ] || fail "$group has no cases"
    cases "$group" | diff - joined || fail "the programs of $group do not add up to it"
  done
}

options_narrow_the_filter() {
  local program=crypto_bytes_test first
  cases $program >all
  first=$(head -n 1 all)
  [ "$(cases $program --only="$first")" = "$first" ] || fail "--only"
  [ "$(cases $program --except="$first")" = "$(tail -n +2 all)" ] || fail "--except"
  [ "$(cases $program --gtest_filter="-$first")" = "$(tail -n +2 all)" ] || fail "a negative filter"
  [ -z "$(cases $program --gtest_filter="$first" --except="$first")" ] || fail "--except with a filter"
  if cases $program --except=Renamed.Case 2>errors; then fail "a pattern without a match is accepted"; fi
  has errors 'Renamed.Case matches nothing'
}

# names_in FILE FIELDS: the distinct cases or values of lines like PREFIX/SUITE.CASE/VALUE.
names_in() { sed 's,\.,/,' "$1" | cut -d/ -f"$2" | sort -u; }

sample_has_each_case_and_each_value() {
  local program=integration_last_state_test fields
  cases $program >all
  cases $program --sample >sample
  [ "$(wc -l <sample)" -lt "$(wc -l <all)" ] || fail "--sample leaves nothing out"
  for fields in 1,2,3 1,2,4; do
    diff <(names_in all $fields) <(names_in sample $fields) || fail "--sample lacks a case or a value"
  done
}

keys_are_tested_in_guarded_memory() {
  local program
  for program in $(realpath -e "$programs"/{crypto_*,integration_*,*_key*}_test | sort -u); do
    if grep -qF __wrap_sodium_malloc "$program"; then fail "$program is linked with plain memory"; fi
  done
}

summary_groups_skips_and_shows_failures() {
  printf '[ RUN      ] A.%s\na.cc:1: Skipped\nneeds root\n[  SKIPPED ] A.%s (0 ms)\n' One One Two Two >good.log
  printf '%s\n' '[ RUN      ] A.Three' '[       OK ] A.Three (0 ms)' '[  SKIPPED ] A.One' 'SKIP: no dpkg' >>good.log
  printf '%s\n' '[ RUN      ] A.Four' 'a.cc:2: Skipped' 'not applicable: no link' '[  SKIPPED ] A.Four (0 ms)' >>good.log
  printf '%s\n' '[ RUN      ] B.One/0' HOLDFAST_SEED=7 'b.cc:9: Failure' '[  FAILED  ] B.One/0, where x (0 ms)' >bad.log
  printf 'add_test(%s)\n' 'good cat good.log' 'bad cat bad.log absent' 'unbuilt ./absent' >CTestTestfile.cmake
  printf '%s\n' {good,bad,unbuilt}' default' {one,two}' extended a b' 'three full' >tiers.txt
  if ctest >/dev/null 2>&1; then fail "ctest passed"; fi
  "$tests/summary.py" "$scratch" >summary
  has summary '^Left out: 2 tests of tests/run.sh --extended, 1 test of tests/run.sh --full$'
  has summary '^ +2  needs root$'
  has summary '^ +1  no dpkg$'
  has summary '^    B.One/0$'
  has summary '^    b.cc:9: Failure$'
  has summary '^    HOLDFAST_SEED=7$'
  has summary ': 2 of 3 tests failed; 1 cases passed, 3 skipped, 1 not applicable$'
  has skipped.txt '^good A.Two: needs root$'
  [ "$(xargs <failed.txt)" = 'bad unbuilt' ] || fail "failed.txt has: $(cat failed.txt)"
}

every_case_is_in_one_program
options_narrow_the_filter
sample_has_each_case_and_each_value
keys_are_tested_in_guarded_memory
summary_groups_skips_and_shows_failures
echo "every case is in one program, and the summary is right"
