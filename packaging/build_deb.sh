#!/usr/bin/env bash
# Builds the Debian package of this tree and prints its path.
#
#     packaging/build_deb.sh [--no-install] [--arch ARCH]
#
# ARCH is amd64, arm64 or armhf; the default is this machine's. A cross build unpacks the libraries of ARCH into the
# download cache. --no-install leaves system packages alone. HOLDFAST_CMAKE_ARGS holds further arguments for CMake,
# separated by spaces. Equal trees, built in the same place with the same compiler, give equal bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh
. packaging/release_build.sh

build_release pack-deb "$@"
# So that holdfast_*.deb names one file.
rm -f "$build"/package/holdfast_*.deb
packaging/pack_deb.sh "$build" "$build/package"
