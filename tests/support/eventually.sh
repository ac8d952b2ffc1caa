# shellcheck shell=bash
# eventually COMMAND...: until it succeeds; false when it has not for two minutes, which is long also where a processor is emulated.
# POLL_SECONDS sets the pause between two attempts. Sourced.
eventually() {
  local deadline=$((SECONDS + 120))
  until "$@"; do
    if [ "$SECONDS" -ge "$deadline" ]; then return 1; fi
    sleep "${POLL_SECONDS:-0.5}"
  done 2>/dev/null
}
