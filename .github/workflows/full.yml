name: Full

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1
  SHELLCHECK_VERSION: 0.9.0

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.plan.outputs.parts }}
      first-seed: ${{ steps.plan.outputs.first-seed }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Each day has 1,000 seeds of its own, which is more than any campaign runs.
      - id: plan
        shell: bash
        run: |
          parts=$(.ci/full --list | jq --raw-input --null-input --compact-output '[inputs]')
          day=$(($(date +%s) / 86400))
          printf '%s\n' "parts=$parts" "first-seed=$((day * 1000))" | tee -a "$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.plan.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      # .ci/on-runner does not pass the environment on.
      - run: .ci/on-runner env "SIM_FIRST_SEED=$FIRST_SEED" "ORDERS_SEED=$FIRST_SEED" .ci/full "$PART"
        env:
          PART: ${{ matrix.part }}
          FIRST_SEED: ${{ needs.plan.outputs.first-seed }}
