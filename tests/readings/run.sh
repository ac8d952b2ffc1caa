#!/usr/bin/env bash
# Runs the readings test. --help lists the options.
set -euo pipefail
here=$(dirname "$0")
PYTHONPATH="$here/../field:$here/../soak" exec python3 -B "$here/readings.py" "$@"
