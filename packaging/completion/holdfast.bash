# shellcheck shell=bash
# The program prints its own completion, so the two always match.
eval "$(holdfast completion bash)"
