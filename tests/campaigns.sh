#!/usr/bin/env bash
# The long tests. Run tests/all.sh first, which installs most of what they need.
#
#   tests/campaigns.sh [simulation] [planted] [page]     all three without a name; SIM_SEEDS, PLANTED_SEEDS, ASLEEP_SEEDS: sizes
set -euo pipefail
cd "$(dirname "$0")/.."
# The settings, packages and features of tests/all.sh, so that its build is used.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-0}
cargo_test=(cargo test --locked -p paxos-banking -p paxos-banking-proofs --features paxos-banking/http)

[ $# -gt 0 ] || set -- simulation planted page
for part; do
    began=$SECONDS
    case $part in
        simulation) SIM_SEEDS=${SIM_SEEDS:-250} "${cargo_test[@]}" --test simulation ;;
        planted) tests/planted/run ;;
        page)
            tests/need chromium chromium
            tests/need npm npm
            "${cargo_test[@]}" --test nodes --no-run
            tests/page/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        *) echo "campaigns: there is no part $part; there are simulation, planted and page" >&2 && exit 2 ;;
    esac
    echo "campaigns: $part passed, $((SECONDS - began)) s"
done
