#!/usr/bin/env bash
# Runs the cases of readings with equal times. --help lists the options.
set -euo pipefail
here=$(dirname "$0")
PYTHONPATH="$here/../field:$here/../soak" exec python3 -B "$here/equal_times.py" "$@"
