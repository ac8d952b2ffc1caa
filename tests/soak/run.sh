#!/usr/bin/env bash
# Runs the soak test, which takes two hours. --help lists the options.
set -euo pipefail
export PATH="$PATH:/usr/sbin" # Debian installs nats-server and mosquitto there
exec python3 -B "$(dirname "$0")/soak.py" "$@"
