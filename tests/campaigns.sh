#!/usr/bin/env bash
# The long tests: the simulation's campaigns, the planted bugs, and the page in a browser. Run tests/all.sh first, which
# installs most of what they need.
#
#   tests/campaigns.sh      SIM_SEEDS, PLANTED_SEEDS, ASLEEP_SEEDS: sizes; PLANTED=0 and PAGE=0 leave these parts out
set -euo pipefail
cd "$(dirname "$0")/.."

echo "campaigns: the simulation"
# With the settings, packages and features of tests/all.sh, so that its build is used.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-0}
SIM_SEEDS=${SIM_SEEDS:-250} cargo test --locked -p paxos-banking -p paxos-banking-proofs --features paxos-banking/http --test simulation
if [ "${PLANTED:-1}" != 0 ]; then
    echo "campaigns: does the simulation notice? Planting known bugs in a copy of the tree"
    tests/planted/run
fi
if [ "${PAGE:-1}" != 0 ]; then
    echo "campaigns: the page in a browser"
    tests/need chromium chromium
    tests/need npm npm
    tests/page/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
fi
echo "campaigns: all passed, $SECONDS s"
