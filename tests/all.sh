#!/usr/bin/env bash
# Passes all tests on a fresh Debian machine with Rust. Installs what they need where it is missing, and says so.
#
# `cargo test --features demo` is the quick run. This script adds the slow tests, and those that need other programs.
# The long campaigns are in tests/campaigns.sh.
#
#   tests/all.sh                   every suite
#   tests/all.sh SUITE [FILTER]    builds and runs one: lib (the unit tests), or a folder of tests, such as nodes
#   tests/all.sh --group NAME      one of the groups in tests/scripts/suites.sh
#
# One suite is built without optimisation unless it needs speed. OPTIMISED=1 or OPTIMISED=0 overrides that.
# SIM_SEEDS, CORE_SEEDS, CALM_SEEDS, REDB_CUTS, REDIS_DAMAGES, REDIS_CUTS, NEMESIS_SECONDS: sizes. MODEL_SIZE=large and
# PROPTEST_CASES: more states, more cases. PROPTEST_RNG_SEED: other cases. NO_SKIPS=1: a test that cannot run here fails.
# SIM_FIRST_SEED: other seeds for the simulation. SIM_DIVISOR: fewer of its default seeds.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v cargo > /dev/null || { echo "tests: Rust is missing. Install it from https://rustup.rs and run this again." >&2; exit 2; }
tests/scripts/need cc gcc

# Most tests wait, for disks and processes: twice as many at once as there are processors end sooner.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))}
# The same cases each time: a rare one fails for whoever looks for it, and not for a change that has nothing to do with it.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
# These suites start no other program.
case ${1:-} in
    lib | core_random | simulation | proofs) exec tests/scripts/suite.sh "$@" ;;
esac

source tests/scripts/tools.sh

if [ "${1:-}" = --group ]; then
    exec tests/scripts/suites.sh "${@:2}"
elif [ $# -gt 0 ]; then
    exec tests/scripts/suite.sh "$@"
fi
tests/scripts/suites.sh nodes waiting computing
source tests/scripts/build-settings.sh
cargo test "${packages[@]}" --quiet --lib --example actor_test
cargo test "${packages[@]}" --quiet --doc
echo "tests: all passed, $SECONDS s"
