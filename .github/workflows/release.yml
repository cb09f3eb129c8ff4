name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    # A binary can need a glibc as new as that of its build machine, and Debian 12 is the oldest supported system.
    container: rust:1.100.1-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/release build "$GITHUB_REF_NAME" release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: release

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - run: .ci/release publish "$GITHUB_REF_NAME" release
        env:
          GH_TOKEN: ${{ github.token }}
