#!/usr/bin/env bash
# Builds the Debian package of this tree and prints its path.
#
#     packaging/build_deb.sh [--no-install] [--arch ARCH]
#
# ARCH is arm64, armhf or this machine's architecture, which is the default. A cross build unpacks the libraries of ARCH
# into the download cache. --no-install leaves system packages alone. HOLDFAST_CMAKE_ARGS holds further arguments for
# CMake, separated by spaces. Equal trees, built in the same place with the same compiler, give equal bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh
. packaging/sysroot.sh

command -v dpkg >/dev/null || die "cannot build a Debian package without dpkg; see docs/building.md for other distributions"
native=$(dpkg --print-architecture)
arch=$native
install=yes
while [ $# -gt 0 ]; do
  case "$1" in
    --no-install) install=no ;;
    --arch=*) arch=${1#*=} ;;
    --arch)
      [ $# -ge 2 ] || die "--arch needs a value: arm64 or armhf"
      arch=$2
      shift ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) die "unknown argument '$1'; see packaging/build_deb.sh --help" ;;
  esac
  shift
done
# The names that `uname -m` prints.
case "$arch" in
  aarch64) arch=arm64 ;;
  armv7 | armv7l) arch=armhf ;;
  x86_64) arch=amd64 ;;
esac

read -ra options <<<"${HOLDFAST_CMAKE_ARGS:-}"
if [ "$arch" = "$native" ]; then
  build=build/deb
  [ "$install" = no ] || install_packages build deb >&2
else
  build=build/deb-$arch
  triplet=$(cross_triplet "$arch") || die "cannot build for '$arch': --arch takes arm64, armhf or this machine's $native"
  [ "$install" = no ] || install_packages "cross-$arch" deb >&2
  command -v "$triplet-g++" >/dev/null ||
    die "cannot build for $arch: $triplet-g++ is missing. Install g++-$triplet, or omit --no-install."
  prepare_sysroot "$arch" >&2
  options+=("-DCMAKE_TOOLCHAIN_FILE=$PWD/cmake/debian_cross.cmake" "-DCMAKE_SYSROOT=$(sysroot_directory "$arch")"
    "-DHOLDFAST_ARCH=$arch" "-DHOLDFAST_TRIPLET=$triplet")
fi
if command -v ccache >/dev/null; then export CMAKE_CXX_COMPILER_LAUNCHER=ccache; fi

cmake --preset release -B "$build" -DHOLDFAST_TESTS=OFF --no-warn-unused-cli "${options[@]}" >/dev/null
cmake --build "$build" -j "$(build_jobs)" >&2
packaging/pack_deb.sh "$build" "$build/package"
