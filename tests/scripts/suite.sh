#!/usr/bin/env bash
# tests/scripts/suite.sh SUITE [FILTER]: builds one test program, and runs its tests whose names contain FILTER.
# tests/all.sh calls it, after it has installed what the tests need.
set -euo pipefail
cd "$(dirname "$0")/../.."
suite=$1
shift

if [ "$suite" = lib ]; then
    targets=(--lib)
elif [ "$suite" = proofs ]; then
    targets=(--test model --test properties)
elif [ -e "tests/$suite/main.rs" ]; then
    targets=(--test "$suite")
else
    suites=$(find tests -mindepth 2 -maxdepth 2 -name main.rs | cut -d/ -f2 | sort | xargs)
    echo "tests: there is no suite $suite; there are lib proofs $suites" >&2
    exit 2
fi

# These suites compute for longer than an optimised build takes. The others mostly wait, so a short build matters more.
case $suite in
    core_random | hostile | nemesis | simulation | stores) OPTIMISED=${OPTIMISED:-1} ;;
    proofs) OPTIMISED=1 ;;
esac

if [ "${OPTIMISED:-0}" = 1 ]; then
    source tests/scripts/build-settings.sh
    exec cargo test "${packages[@]}" "${targets[@]}" -- --include-ignored "$@"
fi
exec cargo test --locked --features demo "${targets[@]}" -- --include-ignored "$@"
