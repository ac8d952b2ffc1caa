#!/usr/bin/env bash
# Installs missing packages on Debian 12 or 13, builds holdfast, and runs the tests and the linters.
#
#     tests/run.sh [--no-install] [--full | --preset NAME...]
#
# --full adds the runs in virtual machines (a boot under systemd, ten power cuts) and repeats the unit and crash tests
# with sanitizers. --preset runs all tests under that CMake preset instead, and can be repeated.
# The exit status is 0 if everything passed. Skipped tests are counted and listed with their reasons.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh

install=yes
full=no
cuts=0
presets=()
while [ $# -gt 0 ]; do
  case "$1" in
    --no-install) install=no ;;
    --full) full=yes ;;
    --preset)
      [ $# -ge 2 ] || die "--preset needs a name (see CMakePresets.json)"
      presets+=("$2")
      shift ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) die "unknown argument '$1'; see tests/run.sh --help" ;;
  esac
  shift
done

[ "$full" = no ] || [ ${#presets[@]} -eq 0 ] || die "--full and --preset cannot be combined"
[ "$install" = no ] || install_packages build test lint powercut deb
# Debian keeps nats-server in /usr/sbin, where not everybody looks.
export PATH="$PATH:/usr/sbin"

# Every test that was skipped, with its reason, from ctest's log of one preset. Without a reason are those that come after
# a mutant was found.
report_skips() {
  awk '
    / Skipped$/ || /: Skipped$/ { reading = 1; reason = ""; next }
    /^\[=+\]/ { reading = 0 }  # of a program that a test ran
    reading && /^\[  SKIPPED \] / && reason == "" { reading = 0; next }
    reading && /^\[  SKIPPED \] / { skipped[++count] = $4 ": " reason; reading = 0; next }
    reading && NF { reason = reason (reason == "" ? "" : " ") $0 }
    /^SKIP: / { skipped[++count] = substr($0, 7) }
    END {
      for (i = 1; i <= count; i++) print "  skipped " skipped[i]
      print "holdfast: skipped in " preset ": " count + 0
    }' preset="$1" "build/$1/Testing/Temporary/LastTest.log"
}

# What failed under one preset, once more at the end, where it is found: each test with the last lines that it printed.
report_failures() {
  local temporary=build/$1/Testing/Temporary
  [ -s "$temporary/LastTestsFailed.log" ] || return 0
  say "failed in $1:"
  awk -F: 'NR == FNR { failed[$2] = 1; next }
    / Testing: / { name = $0; sub(/.* Testing: /, "", name); reading = name in failed; count = 0; next }
    reading && /^Test time = / {
      print "  " name
      for (i = count > 40 ? count - 39 : 1; i <= count; i++) print "    " line[i]
      reading = 0
    }
    reading { line[++count] = $0 }' "$temporary/LastTestsFailed.log" "$temporary/LastTest.log"
}

report_slowest() {
  say "slowest tests in $1:"
  awk '/ Testing: / { name = $3 } /^Test time = / { printf "%6d s  %s\n", $4, name }' \
    "build/$1/Testing/Temporary/LastTest.log" | sort -rn | sed -n 1,10p
}

# run_preset NAME TARGET CTEST_ARGUMENTS...
run_preset() {
  local preset=$1 target=$2 began=$SECONDS
  shift 2
  ran+=("$preset")
  rm -f "build/$preset/Testing/Temporary/LastTestsFailed.log"
  say "$preset: building"
  # What does not build is not tested: without "set -e", which does not reach into a function of a list.
  cmake --preset "$preset" >/dev/null || return
  cmake --build "build/$preset" -j "$(build_jobs)" --target "$target" || return
  say "$preset: testing, after $((SECONDS - began)) s of building"
  # Most of them wait for servers and clocks, not for the processor.
  local status=0
  ctest --test-dir "build/$preset" --output-on-failure --no-tests=error -j "$((3 * $(nproc)))" "$@" || status=$?
  report_slowest "$preset"
  report_skips "$preset"
  say "$preset: $((SECONDS - began)) s"
  return "$status"
}

status=0
ran=()
if [ ${#presets[@]} -gt 0 ]; then
  for preset in "${presets[@]}"; do run_preset "$preset" all || status=$?; done
else
  # The linters use the processor time that the tests leave while they wait.
  mkdir -p build
  nice -n 19 tests/lint/run.py "$(cache_dir)/lint" >build/lint.log 2>&1 &
  linters=$!
  selection=(--label-exclude '^vm$')
  [ "$full" = no ] || selection=()
  run_preset dev all "${selection[@]}" || status=$?
  say "waiting for the linters"
  wait "$linters" || status=$?
  if [ "$full" = yes ]; then
    HOLDFAST_MAY_SKIP=yes tests/powercut/run.sh --no-install --build build/dev --cuts 10 || cuts=$?
    run_preset asan-ubsan room_tests --label-exclude '^(integration|identity|house|packaging|mutants)$' || status=$?
  fi
  cat build/lint.log
fi
[ "$cuts" -eq 0 ] || { status=$cuts; say "failed: the power cuts (above)"; }
for preset in "${ran[@]}"; do report_failures "$preset"; done
say "finished in $SECONDS s with exit status $status"
exit "$status"
