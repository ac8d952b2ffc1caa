#!/usr/bin/env bash
# seed.sh [SEED]: test_seed() of seed.h for scripts. Prints SEED, else $HOLDFAST_SEED, else a random seed, and reports
# it on standard error.
set -eu
seed=${1:-${HOLDFAST_SEED:-$((RANDOM * 32768 + RANDOM))}}
if ! [[ $seed =~ ^[0-9]{1,10}$ ]] || ((10#$seed > 4294967295)); then
  echo "the seed is \"$seed\"; set --seed or HOLDFAST_SEED to a number from 0 to 4294967295" >&2
  exit 2
fi
echo "HOLDFAST_SEED=$seed" >&2
echo "$seed"
