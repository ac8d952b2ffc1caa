#!/usr/bin/env bash
# Runs the benchmark `breadth` with a program that is already built. --help lists the options.
set -euo pipefail
here=$(dirname "$0")
PYTHONPATH="$here/../../field:$here/../../soak:$here/../../readings" exec python3 -B "$here/breadth.py" "$@"
