#!/usr/bin/env bash
# Installs the missing packages, builds holdfast into build/try, and runs `holdfast demo`.
#
#     packaging/try.sh [--no-install] [ARGUMENT OF THE DEMO]...
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh

if [ "${1:-}" = --no-install ]; then shift; else install_packages build demo; fi
# Debian keeps nats-server in /usr/sbin, where not everybody looks.
export PATH="$PATH:/usr/sbin"

say "building into build/try (a few minutes the first time)"
# Lightly optimized and without debug information, to build quickly. build_deb.sh builds the fully optimized program.
cmake --preset release -B build/try -DHOLDFAST_TESTS=OFF -DCMAKE_CXX_FLAGS_RELWITHDEBINFO="-O1 -D_FORTIFY_SOURCE=2" >/dev/null
cmake --build build/try -j "$(build_jobs)" --target holdfast

say "build/try/holdfast demo $*"
exec build/try/holdfast demo "$@"
