"""Tries many mutants with one build: one_build.py MUTANTS.json, in a copy of the package.

The file is the list of cargo-mutants. A function gets a changed copy of its body for each of its mutants, which runs
if the variable MUTANT has that mutant's number. This relies on the layout of rustfmt.
"""

import json
import os
import re
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

RANDOM_TESTS = ["core_random::", "_properties::"]

SWITCH = """
fn is_mutant(number: usize) -> bool {
    static AWAKE: std::sync::OnceLock<Option<usize>> = std::sync::OnceLock::new();
    *AWAKE.get_or_init(|| std::env::var("MUTANT").ok()?.parse().ok()) == Some(number)
}
"""


def changed_body(lines, mutant):
    """Returns the index of the first line of the function's body, and that body with the mutant's change."""
    function, start, end = mutant["function"]["span"], mutant["span"]["start"], mutant["span"]["end"]
    first = function["start"]["line"]
    while not re.fullmatch(r"[^/]*\{\n", lines[first - 1]):
        first += 1

    before = "".join(lines[first : start["line"] - 1]) + lines[start["line"] - 1][: start["column"] - 1]
    after = lines[end["line"] - 1][end["column"] - 1 :] + "".join(lines[end["line"] : function["end"]["line"] - 1])
    return first, before + mutant["replacement"] + after


def write_sources(sources, mutants):
    """Writes the files with their mutants, and returns the mutant of each added line."""
    copies = defaultdict(list)
    for number, mutant in mutants.items():
        first, body = changed_body(sources[mutant["file"]], mutant)
        copy = f"if crate::is_mutant({number}) {{ return {{\n{body}}}; }}\n"
        copies[mutant["file"], first] += [(number, line) for line in copy.splitlines(keepends=True)]

    owners = {}
    for file, lines in sources.items():
        written = []
        for index, line in enumerate(lines):
            for number, added in copies[file, index]:
                written.append(added)
                owners[file, len(written)] = number
            written.append(line)
        Path(file).write_text("".join(written))
    return owners


def build(mutants):
    """Builds the test program, and returns its path. Removes the mutants that do not compile."""
    sources = {one["file"]: Path(one["file"]).read_text().splitlines(keepends=True) for one in mutants.values()}
    with open("src/lib.rs", "a") as library:
        library.write(SWITCH)

    while True:
        owners = write_sources(sources, mutants)
        command = ["cargo", "test", "--quiet", "--lib", "--no-run", "--message-format=json"]
        cargo = subprocess.run(command, capture_output=True, text=True, check=False)
        messages = [json.loads(line) for line in cargo.stdout.splitlines()]
        if cargo.returncode == 0:
            return next(message["executable"] for message in messages if message.get("executable"))

        errors = [one["message"] for one in messages if one.get("message", {}).get("level") == "error"]
        spans = [span for error in errors for part in [error, *error["children"]] for span in part["spans"]]
        broken = {owners.get((span["file_name"], span["line_start"])) for span in spans} - {None}
        if not broken:
            sys.exit("".join(error["rendered"] for error in errors) + cargo.stderr)
        for number in broken:
            print("does not compile:", mutants.pop(number)["name"], flush=True)


def first_failure(program, mutant, seconds, *filters):
    """Runs the tests until one fails, and returns its name, or None."""
    command = ["timeout", str(seconds), program, "--include-ignored", *filters]
    environment = {**os.environ, "MUTANT": str(mutant)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as run:
        for line in run.stdout:
            if line.endswith("... FAILED\n"):
                run.terminate()
                return line.split()[1]
    return "a crash or a hang" if run.returncode else None


def unit_tests(mutant):
    """Returns the filter for the unit tests around a mutant, such as `ledger::node::home::` or `paxos::`."""
    return "::".join(Path(mutant["file"]).parent.parts[1:4]) + "::"


def main():
    mutants = dict(enumerate(one for one in json.loads(Path(sys.argv[1]).read_text()) if one["function"]))
    program = build(mutants)

    began = time.monotonic()
    if failure := first_failure(program, None, 3600, *set(map(unit_tests, mutants.values())), *RANDOM_TESTS):
        sys.exit(f"mutants: the tests fail without a mutant: {failure}")
    seconds = round(20 + 5 * (time.monotonic() - began))

    caught = 0
    for number, mutant in mutants.items():
        failure = first_failure(program, number, seconds, unit_tests(mutant))
        failure = failure or first_failure(program, number, seconds, *RANDOM_TESTS)
        print(f"caught: {mutant['name']}: {failure}" if failure else f"SURVIVED: {mutant['name']}", flush=True)
        caught += failure is not None

    print(f"mutants: {caught} of {len(mutants)} caught")
    sys.exit(caught < len(mutants))


if __name__ == "__main__":
    main()
