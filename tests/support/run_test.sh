#!/usr/bin/env bash
# Runs a test program, then prints the processor time that it and its children used, for tests/summary.py.
# Where that is allowed, the program gets its own network namespace, so that it shares no port with another.
TIMEFORMAT='CPU time = %1U + %1S'
if unshare --net ip link set lo up 2>/dev/null; then
  # shellcheck disable=SC2016  # the inner shell expands it
  set -- unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
fi
time "$@"
