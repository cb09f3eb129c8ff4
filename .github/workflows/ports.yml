name: Ports

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ports-${{ github.ref }}
  cancel-in-progress: true

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  test:
    name: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      # Set `has-passed` after a system's first run without a failure. From then on, a failure blocks a merge.
      matrix:
        include:
          - runner: macos-15
            has-passed: false
          - runner: windows-2025
            has-passed: false
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - id: test
        run: cargo test --locked --features demo --no-fail-fast
        timeout-minutes: 70
        continue-on-error: ${{ !matrix.has-passed }}
      - id: demo
        run: cargo run --locked --features demo -- demo -c 'partition C; transfer card:ann@A C 5 --till C; heal; settle; verify'
        timeout-minutes: 10
        continue-on-error: ${{ !matrix.has-passed }}
      - if: steps.test.outcome != 'success' || steps.demo.outcome != 'success'
        run: echo "::warning::The tests or the demo failed on $RUNNER_OS. This does not block a merge yet."
