#!/usr/bin/env bash
# Builds an archive that runs on any Linux, and a container image, into build/portable. Prints their paths.
#
#     packaging/build_portable.sh [--no-install] [--arch ARCH]
#
# ARCH is amd64, arm64 or armhf; the default is this machine's. A cross build unpacks the libraries of ARCH into the
# download cache. --no-install leaves system packages alone. HOLDFAST_CMAKE_ARGS holds further arguments for CMake,
# separated by spaces. docs/guides/portable.md describes the results.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh
. packaging/release_build.sh

build_release pack-portable "$@"
packaging/pack_portable.sh "$build" build/portable
