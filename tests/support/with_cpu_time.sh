#!/usr/bin/env bash
# Runs a test program, then prints the processor time that it and its children used. tests/run.sh reads that line.
TIMEFORMAT='CPU time = %1U + %1S'
time "$@"
