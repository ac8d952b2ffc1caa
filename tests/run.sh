#!/usr/bin/env bash
# Installs missing packages on Debian 12 or 13, builds holdfast, and runs the tests and the linters.
#
#     tests/run.sh [--no-install] [--extended | --full | --preset NAME...]
#
# --extended runs only what the default leaves out for speed: clang-tidy, and the tests labelled `repeat` (mutants,
# unpacked spools, ODBC drivers, the Debian package). CI runs the default and then --extended.
# --full runs both, adds virtual machines (a boot under systemd, ten power cuts), and repeats the unit and crash tests
# with sanitizers. --preset runs all tests under that CMake preset instead, and can be repeated.
# The exit status is 0 if everything passed. Skipped tests are counted and listed with their reasons.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh

install=yes
mode=default
cuts=0
presets=()
while [ $# -gt 0 ]; do
  case "$1" in
    --no-install) install=no ;;
    --extended | --full)
      [ "$mode" = default ] || die "--extended and --full cannot be combined"
      mode=${1#--} ;;
    --preset)
      [ $# -ge 2 ] || die "--preset needs a name (see CMakePresets.json)"
      presets+=("$2")
      shift ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) die "unknown argument '$1'; see tests/run.sh --help" ;;
  esac
  shift
done

if [ ${#presets[@]} -gt 0 ]; then
  [ "$mode" = default ] || die "--$mode and --preset cannot be combined"
  mode=presets
fi
# Debian keeps nats-server in /usr/sbin, where not everybody looks.
export PATH="$PATH:/usr/sbin"
# Otherwise ccache runs the preprocessor a second time for each file that it does not have.
export CCACHE_DEPEND=1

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
  say "slowest tests in $1, by elapsed time and by processor time:"
  local times
  times=$(awk '/ Testing: / { name = $3; cpu = 0 } /^CPU time = / { cpu = $4 + $6 }
    /^Test time = / { printf "%6d s %6d CPU s  %s\n", $4, cpu, name }' "build/$1/Testing/Temporary/LastTest.log")
  sort -rn <<<"$times" | sed -n 1,10p
  echo
  sort -rn -k3 <<<"$times" | sed -n 1,10p
}

# Of this script's finished children.
cpu_seconds() {
  awk -v tick="$(getconf CLK_TCK)" '{ print int(($16 + $17) / tick) }' "/proc/$$/stat"
}

# phase NAME COMMAND...: runs the command, and notes its time for the summary.
phase() {
  local name=$1 began=$SECONDS cpu_before status=0
  cpu_before=$(cpu_seconds)
  shift
  say "$name"
  "$@" || status=$?
  phases+=("$(printf '%6d s %6d CPU s  %s' $((SECONDS - began)) $(($(cpu_seconds) - cpu_before)) "$name")")
  return "$status"
}

# start_installing PURPOSE...: installs what compiling needs, and then the rest while the compiler runs.
start_installing() {
  [ "$install" = yes ] || return 0
  phase "installing the compiler and the libraries" install_packages build test-build || exit
  local missing
  missing=$(missing_packages "$@" | xargs)
  [ -n "$missing" ] || return 0
  say "installing during the build, with the output in build/install.log: $missing"
  install_packages "$@" >build/install.log 2>&1 &
  installer=$!
}

finish_installing() {
  [ -n "$installer" ] || return 0
  wait "$installer" || { cat build/install.log; die "the packages for the tests could not be installed"; }
  installer=
}

# build PRESET TARGET
build() {
  cmake --preset "$1" >/dev/null && cmake --build "build/$1" -j "$(build_jobs)" --target "$2"
}

# build_preset PRESET TARGET
build_preset() {
  local status=0
  phase "$1: building" build "$@" || status=$?
  finish_installing
  return "$status"
}

# test_preset PRESET CTEST_ARGUMENTS...
test_preset() {
  local preset=$1 status=0
  shift
  ran+=("$preset")
  rm -f "build/$preset/Testing/Temporary/LastTestsFailed.log"
  # Most of them wait for servers and clocks, not for the processor. Two more places are for the crash tests.
  phase "$preset: testing" \
    ctest --test-dir "build/$preset" --output-on-failure --no-tests=error -j "$((3 * $(nproc) + 2))" "$@" || status=$?
  report_slowest "$preset"
  report_skips "$preset"
  return "$status"
}

# test_and_lint TARGET LINTERS CTEST_ARGUMENTS...: the linters use the processor time that the tests leave.
test_and_lint() {
  local target=$1 which=$2 linters status=0
  shift 2
  build_preset dev "$target" || return
  nice -n 19 tests/lint/run.py --linters "$which" "$(cache_dir)/lint" >build/lint.log 2>&1 &
  linters=$!
  test_preset dev "$@" || status=$?
  phase "waiting for the linters" wait "$linters" || status=$?
  return "$status"
}

status=0
installer=
ran=()
phases=()
mkdir -p build
: >build/lint.log
case "$mode" in
  default)
    start_installing test lint
    test_and_lint default_tests quick --label-exclude '^(vm|repeat)$' || status=$? ;;
  extended)
    start_installing test clang-tidy deb
    test_and_lint all clang-tidy --label-regex '^repeat$' || status=$? ;;
  full)
    start_installing test lint clang-tidy deb powercut
    test_and_lint all all || status=$?
    phase "power cuts" \
      env HOLDFAST_MAY_SKIP=yes tests/powercut/run.sh --no-install --build build/dev --cuts 10 || cuts=$?
    { build_preset asan-ubsan room_tests &&
      test_preset asan-ubsan --label-exclude '^(integration|identity|house|packaging|mutants)$'; } || status=$? ;;
  presets)
    start_installing test deb powercut
    for preset in "${presets[@]}"; do { build_preset "$preset" all && test_preset "$preset"; } || status=$?; done ;;
esac
cat build/lint.log
[ "$cuts" -eq 0 ] || { status=$cuts; say "failed: the power cuts (above)"; }
for preset in "${ran[@]}"; do report_failures "$preset"; done
say "time by phase (work in the background counts in the phase in which it ends):"
printf '%s\n' "${phases[@]}"
say "finished in $SECONDS s with exit status $status"
exit "$status"
