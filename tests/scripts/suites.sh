#!/usr/bin/env bash
# tests/scripts/suites.sh GROUP...: builds these groups of suites with optimisation, and runs the groups side by side.
# Prints the duration of each suite, the output of those that failed, the slowest tests and the skipped ones.
#
#   nodes         the longest suite, which waits for real processes
#   waiting       the other suites that use real time
#   computing     the suites that only compute
#
# NODES_PROGRAM names the built suite nodes, which then starts without waiting for the lock of another build.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

source tests/scripts/build-settings.sh

# build NICENESS TARGETS...: builds test programs, and lists the name, the package and the path of each.
build() {
    nice -n "$1" cargo test "${packages[@]}" --quiet "${@:2}" --no-run --message-format=json-render-diagnostics |
        jq -r 'select(.profile.test? and .executable) | [.target.name, (.manifest_path | rtrimstr("/Cargo.toml")), .executable] | @tsv' |
        sort
}

# report NAME COMMAND...: runs a suite, and prints one line about it.
report() {
    local name=$1 result=passed TIMEFORMAT='%0R %0U %0S' wall user system
    shift
    { time "$@" > "$work/$name.log" 2>&1 < /dev/null; } 2> "$work/$name.time" ||
        { result=FAILED && echo "$name" >> "$work/failed"; }

    read -r wall user system < "$work/$name.time"
    printf 'tests: %-22s %s  %4d s, %4d s of processor time  %s\n' "$name" "$result" "$wall" $((user + system)) \
        "$(awk '/^test result/ { n += $4 } END { print n + 0, "tests" }' "$work/$name.log")"
}

# run NICENESS: runs the programs on stdin, one after the other. The standard harness only times tests with an unstable option.
run() {
    while IFS=$'\t' read -r name package program; do
        report "$name" env -C "$package" EXAMPLES_ARE_BUILT=1 RUSTC_BOOTSTRAP=1 \
            nice -n "$1" "$program" --include-ignored -Zunstable-options --report-time
    done
}

# The suites that only compute get the processor time that is left. There they can stand still for seconds, which no test
# with a real timeout survives, so a new suite counts as waiting.
computing='^(core_random|model|properties|simulation)\s'
run_group() {
    case $1 in
        nodes)
            if [ -n "${NODES_PROGRAM:-}" ]; then
                printf 'nodes\t%s\t%s\n' "$PWD" "$NODES_PROGRAM" | run 0
            else
                build 0 --test nodes | run 0
            fi
            ;;
        waiting)
            nice cargo build "${packages[@]}" --quiet --profile test --example three_nodes &&
                build 10 --test '*' | grep -vE "^nodes\s|$computing" | run 0
            ;;
        computing) build 10 --test '*' | grep -E "$computing" | run 19 ;;
        *) echo "tests: there is no group $1; see the head of $0" >&2 && false ;;
    esac
}

for group; do
    { run_group "$group" || echo "$group" >> "$work/unbuilt"; } &
done
wait
[ ! -e "$work/unbuilt" ] || { echo "tests: FAILED to build: $(xargs < "$work/unbuilt")" >&2 && exit 1; }

echo "tests: the slowest:"
(cd "$work" && grep -HE '^test .* <[0-9.]+s>$' -- *.log) |
    sed -E 's/^(.*)\.log:test (.*) \.\.\. .* <([0-9]+)[.0-9]*s>$/\3 s  \1: \2/' | sort -rn | sed -n '1,10s/^/  /p'
# tests/common/skip.rs prints these lines. The harness counts such a test as passed.
(cd "$work" && grep -HoE 'SKIPPED .*' -- *.log || true) | sed -E 's/^(.*)\.log:SKIPPED/tests: SKIPPED in \1:/' | sort -u
[ -e "$work/failed" ] || exit 0
while read -r name; do
    printf '\ntests: the output of %s:\n' "$name"
    grep -vE '\.\.\. ok( <.*>)?$' "$work/$name.log"
done < "$work/failed"
echo "tests: FAILED: $(xargs < "$work/failed")" >&2
exit 1
