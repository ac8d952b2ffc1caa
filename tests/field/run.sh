#!/usr/bin/env bash
# Runs the field test. --help lists the options.
set -euo pipefail
here=$(dirname "$0")
PYTHONPATH="$here/../soak" exec python3 -B "$here/field.py" "$@"
