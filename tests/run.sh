#!/usr/bin/env bash
# Installs missing packages on Debian 12 or 13, builds holdfast, and runs the tests and the linters.
#
#     tests/run.sh [--no-install] [--quick | --only PATTERN | --failed | --extended | --full | --preset NAME...]
#
# The default is the short tier: the quick tests and linters, the demo, the example deployments, a crash test of the
# spool and a fixture of each release. --quick runs the same tests, and no linter.
# --only builds and runs the tests of any tier whose names match the regular expression. It compiles each uncommitted
# source alone, so that the next edit builds in seconds. `durable-path` and `scheduler` stand for their whole sweeps.
# --failed repeats the tests that failed in each preset's last run.
# --extended runs the second tier: the slow tests, large servers, the Debian package and clang-tidy, with a fixed sample
# of the crash sweeps, the simulators' seeds and the repetitions for each server. CI runs the default and --extended.
# --full runs both, and all that they only sample. It adds the mutants, clang-tidy's path analysis and virtual machines
# (a boot under systemd, ten power cuts), and repeats the unit and crash tests with sanitizers.
# --preset runs all tests under that CMake preset instead, and can be repeated.
# The exit status is 0 if everything passed. Skipped tests are counted by reason.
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
    --quick | --only | --failed | --extended | --full)
      [ "$mode" = default ] || die "--$mode and $1 cannot be combined"
      mode=${1#--}
      if [ "$mode" = only ]; then
        [ $# -ge 2 ] || die "--only needs a pattern of test names, such as spool_ledger"
        case "$2" in
          durable-path) pattern='^(crypto|spool)_.*_test|_crash_test|^appliance_(custody|follow_.*)_test|^clock_sim' ;;
          scheduler) pattern='^(delivery|clock)_sim|^forwarder_(forwarder|paced_delivery|scheduler)_test' ;;
          *) pattern=$2 ;;
        esac
        shift
      fi ;;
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
# On Debian 13, /tmp is in memory, where `holdfast init` refuses a spool.
[ "$(stat -f -c %T "${TMPDIR:-/tmp}")" != tmpfs ] || export TMPDIR=/var/tmp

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

# compiled_alone PRESET: the value of HOLDFAST_COMPILE_ALONE in its build directory.
compiled_alone() {
  sed -n 's/^HOLDFAST_COMPILE_ALONE:[A-Z]*=//p' "build/$1/CMakeCache.txt" 2>/dev/null || true
}

# Also those of earlier runs, because a source that returned to its unit would recompile that unit.
edited_sources() {
  {
    compiled_alone dev | tr ';' '\n'
    git diff --name-only --relative HEAD -- '*.cc' 2>/dev/null || true
    git ls-files --others --exclude-standard -- '*.cc' 2>/dev/null || true
  } | sed '/^$/d' | sort -u | paste -sd ';'
}

# configure PRESET [SOURCES_TO_COMPILE_ALONE]
configure() {
  cmake --preset "$1" -DHOLDFAST_COMPILE_ALONE="${2:-}" >/dev/null
}

# build PRESET TARGET...
build() {
  [ $# -eq 1 ] || cmake --build "build/$1" -j "$(build_jobs)" --target "${@:2}"
}

configure_and_build() {
  configure "$1" && build "$@"
}

# build_preset PRESET TARGET...
build_preset() {
  local status=0
  phase "$1: building" configure_and_build "$@" || status=$?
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
  return "$status"
}

presets_with_failures() {
  find build -maxdepth 2 -name failed.txt -size +0 | cut -d/ -f2
}

# test_matching PRESET PATTERN SOURCES_TO_COMPILE_ALONE: builds only what these tests need.
test_matching() {
  local preset=$1 tiers=build/$1/tiers.txt names targets
  # Configuring takes seconds, so Ninja decides where it can.
  if [ -e "$tiers" ] && [ "$(compiled_alone "$preset")" = "$3" ]; then
    build "$preset" build.ninja >/dev/null || configure "$preset" "$3" || return
  else
    configure "$preset" "$3" || return
  fi
  names=$(ctest --test-dir "build/$preset" --show-only --tests-regex "$2" | sed -n 's/^ *Test *#[0-9]*: //p')
  [ -n "$names" ] || die "no test matches '$2'; $tiers lists their names"
  mapfile -t targets < <(awk 'NR == FNR { wanted[$1]; next } $1 in wanted { for (i = 3; i <= NF; i++) print $i }' \
    - "$tiers" <<<"$names" | sort -u)
  phase "$preset: building" build "$preset" "${targets[@]}" && test_preset "$preset" --tests-regex "$2"
}

# repeat_failed PRESET
repeat_failed() {
  test_matching "$1" "^($(paste -sd '|' "build/$1/failed.txt"))\$" "$(compiled_alone "$1")"
}

# lint OPTION...
lint() {
  tests/lint/run.py "$@" "$(cache_dir)/lint" >build/lint.log 2>&1
}

# test_and_lint TARGETS LINTERS CTEST_ARGUMENTS...: in turn, because timed tests need an idle processor. Beside a linter
# of any priority, holdfast's threads wait for a scheduler tick after each sync.
test_and_lint() {
  local targets options=(--linters "$2") status=0
  read -ra targets <<<"$1"
  shift 2
  [ "$mode" != full ] || options+=(--analyzer)
  build_preset dev "${targets[@]}" || return
  test_preset dev "$@" || status=$?
  phase "linting" lint "${options[@]}" || status=$?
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
    test_and_lint default_tests quick --label-regex '^default$' || status=$? ;;
  quick)
    start_installing test
    { build_preset dev default_tests && test_preset dev --label-regex '^default$'; } || status=$? ;;
  only)
    [ "$install" = no ] || install_packages build test
    test_matching dev "$pattern" "$(edited_sources)" || status=$? ;;
  failed)
    [ -n "$(presets_with_failures)" ] || { say "no failed test is on record"; exit 0; }
    for preset in $(presets_with_failures); do repeat_failed "$preset" || status=$?; done ;;
  extended)
    start_installing test test-extended clang-tidy deb
    test_and_lint all clang-tidy --label-regex '^extended$' || status=$? ;;
  full)
    start_installing test test-extended lint clang-tidy deb powercut
    test_and_lint 'all full_tests' all || status=$?
    phase "power cuts" \
      env HOLDFAST_MAY_SKIP=yes tests/powercut/run.sh --no-install --build build/dev --cuts 10 || cuts=$?
    { build_preset asan-ubsan room_tests &&
      test_preset asan-ubsan --label-exclude '^(integration|identity|field|readings|house|packaging|mutants)$'; } || status=$? ;;
  presets)
    start_installing test test-extended deb powercut
    for preset in "${presets[@]}"; do
      { build_preset "$preset" all full_tests && test_preset "$preset"; } || status=$?
    done ;;
esac
echo
say "time by phase (work in the background counts in the phase in which it ends):"
printf '%s\n' "${phases[@]}"
for preset in "${ran[@]}"; do tests/summary.py "build/$preset" || status=$?; done
cat build/lint.log
[ "$cuts" -eq 0 ] || { status=$cuts; say "failed: the power cuts (above)"; }
[ -z "$(presets_with_failures)" ] || say "to repeat the failed tests, run tests/run.sh --failed"
say "finished in $SECONDS s ($(cpu_seconds) CPU s) with exit status $status"
exit "$status"
