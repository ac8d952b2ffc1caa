# shellcheck shell=bash
# What the scripts share that run the program in a scratch directory. Sourced, with the program's path in $1.
sources=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
# shellcheck source=tests/support/eventually.sh
. "$sources/tests/support/eventually.sh"
# shellcheck source=tests/packaging/expect.sh
. "$sources/tests/packaging/expect.sh"
program=$(realpath "$1")
scratch=$(mktemp -d /var/tmp/holdfast-packaging.XXXXXX)
service=
trap '[ -z "$service" ] || kill -KILL "$service"; rm -rf "$scratch"' EXIT
cd "$scratch" || exit 1
export no_proxy='*'

holdfast() { "$program" "$@"; }
fail() { echo "FAIL: $*"; exit 1; }

# start COMMAND...: a command that becomes `holdfast run`, until it is ready.
start() {
  : >"$scratch/log"
  "$@" >>"$scratch/log" 2>&1 &
  service=$!
  eventually ready_or_gone
  grep -q ' ready site=' "$scratch/log" || fail "the service did not start: $(cat "$scratch/log")"
}
ready_or_gone() { grep -q ' ready site=' "$scratch/log" || ! kill -0 "$service"; }
stop() { kill "$service" && wait "$service" && service=; }

count_files() { find "$1" -type f -not -name '.*' | wc -l; }

# device_config SITE_LINE TARGET_LINES: a configuration whose paths are relative to its directory.
device_config() {
  local port
  port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  printf '%s\n' '[appliance]' "$1" 'state_dir = "state"' '[control]' 'socket = "control.sock"' \
    '[spool]' 'key_file = "spool.key"' 'journal_bytes = "4MiB"' 'min_free_bytes = "1MiB"' 'allow_unsafe_fs = true' \
    '[[source]]' 'name = "devices"' 'type = "http"' "listen = \"127.0.0.1:$port\"" '[[target]]' 'name = "out"' "$2"
}
