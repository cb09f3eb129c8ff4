#!/usr/bin/env bash
# The long tests. Each installs the programs that it needs, where they are missing.
#
#   tests/campaigns.sh [simulation] [planted] [page] [clients] [orders] [languages] [kubernetes] [package]     all eight without a name
#   tests/campaigns.sh examples     the credits service and the gift cards in examples/, over two simulated years
#   tests/campaigns.sh install      the wheel and the npm package with the binary, installed without Rust
#   tests/campaigns.sh released     a chain of shops with a box of the last release, built from the history; needs root
#   tests/campaigns.sh second-year  twenty seeded years of a retail chain's operator, with the manual's commands; needs root
#   tests/campaigns.sh upgrades     upgrades from the releases in RELEASES, or else from two of them
#   tests/campaigns.sh tables       random spreadsheets, also read by 0.8.0 and 0.9.0, which it builds from the history
#   tests/campaigns.sh training     a short deploy/train with the program of the tests
#   tests/campaigns.sh trained      the suite nodes with the program of deploy/build
#
# SIM_SEEDS, PLANTED_SEEDS, ASLEEP_SEEDS, SECOND_YEAR_SEEDS, ORDERS, CASES: sizes. SIM_FIRST_SEED, ORDERS_SEED: other seeds.
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/scripts/build-settings.sh

[ $# -gt 0 ] || set -- simulation planted page clients orders languages kubernetes package
for part; do
    began=$SECONDS
    case $part in
        simulation) SIM_SEEDS=${SIM_SEEDS:-250} SIM_KEEP_GOING=${SIM_KEEP_GOING:-1} tests/all.sh simulation --nocapture ;;
        planted) tests/campaigns/planted/run ;;
        page)
            command -v chromium > /dev/null || tests/scripts/need chromium-headless-shell chromium-headless-shell fonts-liberation
            PATH=$PATH:/usr/sbin tests/scripts/need nginx nginx
            tests/scripts/need npm npm
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/page/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        clients)
            tests/scripts/need npm npm
            tests/scripts/need git git
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/clients/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        orders)
            tests/scripts/need npm npm
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/orders/run "${CARGO_TARGET_DIR:-target}/debug/paxbank" --seed "${ORDERS_SEED:-1}" ${ORDERS:+--orders "$ORDERS"}
            ;;
        examples)
            tests/scripts/need curl curl
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/examples/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        languages)
            tests/scripts/need npm npm
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            tests/scripts/need promtool prometheus
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/languages/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        kubernetes)
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            tests/scripts/need kubectl kubernetes-client
            tests/scripts/need prometheus prometheus
            tests/scripts/need ip iproute2
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/kubernetes/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        released)
            release=$(tests/scripts/released-program)
            PAXBANK_RELEASED=$release tests/all.sh nodes nat::remote
            ;;
        second-year) SECOND_YEAR_SEEDS=${SECOND_YEAR_SEEDS:-20} tests/all.sh nodes nat::second_year ;;
        upgrades)
            tests/scripts/need python3 python3
            tests/scripts/need redis-server redis-server
            cargo test "${packages[@]}" --test nodes --no-run
            read -ra versions <<< "${RELEASES:-}"
            tests/campaigns/upgrades/run "${CARGO_TARGET_DIR:-target}/debug/paxbank" "${versions[@]}"
            release=$(tests/scripts/released-program)
            python3 -B tests/campaigns/orders/upgrade.py "${CARGO_TARGET_DIR:-target}/debug/paxbank" "$release"
            ;;
        tables)
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/tables/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        package)
            tests/scripts/need lintian lintian
            tests/scripts/need mmdebstrap mmdebstrap
            tests/scripts/need systemd-nspawn systemd-container
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/package/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        install)
            tests/scripts/need npm npm
            tests/scripts/need python3 python3
            python3 -c 'import ensurepip' 2> /dev/null || tests/scripts/need ensurepip python3-venv
            cargo test "${packages[@]}" --test nodes --no-run
            tests/campaigns/install/run "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            ;;
        training)
            cargo test "${packages[@]}" --test nodes --no-run
            CARDS=10 deploy/train "${CARGO_TARGET_DIR:-target}/debug/paxbank" "${CARGO_TARGET_DIR:-target}/tmp"
            ;;
        trained)
            tests/scripts/need jq jq
            program=$(deploy/build)
            suite=$(cargo test "${packages[@]}" --test nodes --no-run --message-format=json-render-diagnostics |
                jq -r 'select(.profile.test? and .executable).executable')
            # The next run of cargo puts its own program back.
            cp --remove-destination "$program" "${CARGO_TARGET_DIR:-target}/debug/paxbank"
            (
                source tests/scripts/tools.sh
                RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))} "$suite"
            )
            ;;
        *) echo "campaigns: there is no part $part; see the head of $0" >&2 && exit 2 ;;
    esac
    echo "campaigns: $part passed, $((SECONDS - began)) s"
done
