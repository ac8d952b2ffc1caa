#!/usr/bin/env bash
# Tests a cross-built package and its portable archives under qemu-user. tests/interop/run.sh builds what this needs, and calls it.
#
#     tests/interop/emulate.sh PACKAGE CROSS_BUILD NATIVE_BUILD
#
# Each step prints its result as GoogleTest does, so that run.sh counts it.
set -euo pipefail
package=$(realpath "$1")
cross=$(realpath "$2")
native=$(realpath "$3")
cd "$(dirname "$0")/../.."
. packaging/packages.sh
. packaging/sysroot.sh
. tests/interop/servers.sh

arch=$(dpkg-deb -f "$package" Architecture)
# The oldest processors that the architectures commonly run on, so that a newer instruction fails here too.
case "$arch" in
  arm64) emulator=(qemu-aarch64 -cpu cortex-a53) ;;
  armhf) emulator=(qemu-arm -cpu cortex-a7) ;;
  *) die "cannot emulate '$arch': the package must be for arm64 or armhf" ;;
esac
emulator+=(-L "$(sysroot_directory "$arch")")

work=$(mktemp -d /var/tmp/holdfast-emulate.XXXXXX)
trap 'rm -rf "$work"' EXIT
dpkg-deb -x "$package" "$work/package"
# A wrapper, because registering the emulator with binfmt_misc would change the machine.
printf '#!/usr/bin/env bash\nexec %s "$@"\n' "$(printf '%q ' "${emulator[@]}" "$work/package/usr/bin/holdfast")" >"$work/holdfast"
chmod +x "$work/holdfast"

status=0
# step NAME COMMAND...
step() {
  local began=$SECONDS result='      OK' code=0
  echo "[ RUN      ] $1"
  "${@:2}" || code=$?
  case "$code" in
    0) ;;
    77) result=' SKIPPED' ;;
    *) result=' FAILED ' status=1 ;;
  esac
  echo "[ $result ] $1 ($(((SECONDS - began) * 1000)) ms)"
}

# drain PROGRAM [FIXTURE]: the default is the released fixture.
drain() {
  env HOLDFAST_BINARY="$1" ${2:+HOLDFAST_FIXTURE="$2"} "$native/tests/integration_format_v1_test" || status=1
}

# An empty root takes a static emulator. Debian 13's qemu-user is one; installing qemu-user-static would register it.
# shellcheck disable=SC2317  # step calls it
check_portable() {
  local directory
  directory=$(unpack_from_debian trixie qemu-user) || return
  tests/packaging/check_portable.sh "$cross" "$directory/usr/bin/${emulator[0]}"
}

step Package.IsComplete tests/packaging/check_deb.sh "$cross"
step Package.DependenciesCanBeInstalled sysroot_apt "$arch" install --simulate "$package"
step Portable.RunsInAnEmptyRoot check_portable
# The random and exhaustive cases beside the vectors would take minutes under emulation.
"${emulator[@]}" "$cross/tests/interop/portability_tests" --gtest_filter='-*Mutated*:*AtAny*:Identity.NoTwo*' || status=1

say "$arch drains the released fixture"
drain "$work/holdfast"

say "$arch drains a spool written on $(dpkg --print-architecture)"
step Spool.IsWrittenNatively tests/fixtures/make_spool.sh "$native/holdfast" "$work/native.tar.xz"
drain "$work/holdfast" "$work/native.tar.xz"

say "$(dpkg --print-architecture) drains a spool written on $arch"
step Spool.IsWrittenUnderEmulation tests/fixtures/make_spool.sh "$work/holdfast" "$work/emulated.tar.xz"
drain "$native/holdfast" "$work/emulated.tar.xz"
exit "$status"
