#!/usr/bin/env bash
# Packs what a build directory holds: packaging/pack_deb.sh BUILD_DIR OUT_DIR. Prints the path of the package.
set -euo pipefail
build=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")/.."
. packaging/packages.sh
. packaging/release_build.sh

# The package depends on this release's libraries, so its version and its file name include the release.
version=$(build_setting "$build" CMAKE_PROJECT_VERSION)+$(release_suffix)
arch=$(build_setting "$build" HOLDFAST_ARCH)
SOURCE_DATE_EPOCH=$(release_time)
export SOURCE_DATE_EPOCH
umask 022
log=$(cpack --config "$build/CPackConfig.cmake" -G DEB -B "$out" -D "CPACK_DEBIAN_PACKAGE_VERSION=$version" 2>&1) ||
  { echo "$log" >&2; exit 1; }
rm -rf "$out/_CPack_Packages"
ls "$out/holdfast_${version}_${arch:-$(dpkg --print-architecture)}.deb"
