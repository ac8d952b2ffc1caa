#!/usr/bin/env bash
# Installs the missing packages, builds holdfast into build/try, runs `holdfast demo`, and prints the quick start.
#
#     packaging/try.sh [--no-install] [ARGUMENT OF THE DEMO]...
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/packages.sh

if [ "${1:-}" = --no-install ]; then
  shift
else
  require_recent_release
  install_packages build test-build demo
fi
# Debian keeps nats-server in /usr/sbin, where not everybody looks.
export PATH="$PATH:/usr/sbin"

say "building build/try/holdfast (a few minutes the first time)"
# This is the build that tests/run.sh continues. build_deb.sh builds the fully optimized program.
tests=OFF
if pkg-config --exists gtest && command -v patch >/dev/null; then tests=ON; fi
cmake --preset dev -DHOLDFAST_TESTS=$tests >/dev/null
cmake --build build/dev -j "$(build_jobs)" --target holdfast
install -D build/dev/holdfast build/try/holdfast

say "build/try/holdfast demo $*"
build/try/holdfast demo "$@"

cat <<END

To send a message of your own, start this build:

    export PATH=$(printf %q "$PWD/build/try"):"\$PATH"
    holdfast init box --to ./out
    holdfast run -c box/holdfast.toml

In a second terminal, in the same directory, watch for messages:

    holdfast tail -c box &

Then send one, and read its file:

    curl -d 21.5 http://127.0.0.1:8080/pump/7
    cat out/pump/7/*

For a real device, build the optimized package with packaging/build_deb.sh.
END
