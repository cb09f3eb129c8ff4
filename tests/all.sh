#!/usr/bin/env bash
# Passes all tests on a fresh Debian machine with Rust. Installs what they need where it is missing, and says so.
#
# Plain `cargo test` is the quick run. This script optimises, and adds the slow tests and those that need other programs.
# The long campaigns are in tests/campaigns.sh.
#
#   tests/all.sh                   every suite
#   tests/all.sh SUITE [FILTER]    builds and runs one: lib (the unit tests), or a folder of tests, such as nodes
#
# SIM_SEEDS, CORE_SEEDS, CALM_SEEDS, REDB_CUTS, REDIS_DAMAGES, REDIS_CUTS, NEMESIS_SECONDS: sizes. MODEL_SIZE=large and
# PROPTEST_CASES: more states, more cases. PROPTEST_RNG_SEED: other cases. NO_SKIPS=1: a test that cannot run here fails.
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

tests/scripts/need patch patch
# For a node that is out of files.
tests/scripts/need prlimit util-linux
# Debian starts a service on port 6379 along with it. No test uses that one: each starts a server of its own, elsewhere.
tests/scripts/need redis-server redis-server
# For the tests of replicas.
NEWER_REDIS=$(tests/scripts/newer-redis) && export NEWER_REDIS
# Makes the certificates of the tests of TLS.
tests/scripts/need openssl openssl
# Asks over HTTP, as programs in other languages do.
tests/scripts/need curl curl
# Reads JSON in commands of the manual, and cargo's list of test programs.
tests/scripts/need jq jq
# Compares the manual with the help and the OpenAPI document, and runs the recipe of a till.
tests/scripts/need python3 python3
source tests/scripts/python-libraries.sh
# For the recipes of the feed. Debian keeps initdb out of PATH, and starts a service on port 5432, which no test uses.
compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || tests/scripts/need initdb postgresql
tests/scripts/need kcat kcat
# Check the journals that `paxbank journal` writes.
tests/scripts/need hledger hledger
tests/scripts/need ssh-keygen openssh-client
tests/scripts/need bean-check beancount
# Beancount 2 includes bean-query. Distributions with Beancount 3 have a separate package for it.
if ! command -v bean-query > /dev/null; then
    package=$(apt-cache search --names-only 'beanquery$' 2> /dev/null | sort | sed -n '1s/ .*//p') || true
    tests/scripts/need bean-query "${package:-beancount}"
fi
# Sets the clocks of nodes wrong.
tests/scripts/need faketime faketime
# For networks that lose packets, and shops behind routers. Only root can make these, so others skip the tests.
if [ "$(id -u)" -eq 0 ]; then
    tests/scripts/need ip iproute2
    tests/scripts/need nft nftables
    tests/scripts/need iptables iptables
fi

if [ $# -gt 0 ]; then
    exec tests/scripts/suite.sh "$@"
fi
tests/scripts/suites.sh
echo "tests: all passed, $SECONDS s"
