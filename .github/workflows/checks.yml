name: checks
on:
  push:
    branches: ["**"]
  pull_request:
  workflow_dispatch:
  # Advisories and new packages appear without a change of ours.
  schedule:
    - cron: "17 5 * * 1"
permissions:
  contents: read
concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true
env:
  RUSTUP_TOOLCHAIN: 1.100.1
  RUSTUP_AUTO_INSTALL: 1
  CARGO_INCREMENTAL: 0

jobs:
  # The jobs of `.ci/run`; weekly and on request, those of `.ci/run all`.
  ci:
    strategy:
      fail-fast: false
      matrix:
        job: >-
          ${{ fromJSON(contains(fromJSON('["push", "pull_request"]'), github.event_name)
            && '["lints", "tests", "root"]'
            || '["containers", "cookbook", "integrations", "lints", "release", "root", "simulator", "slow", "systems", "tests", "timed"]') }}
    runs-on: ubuntu-24.04
    # The tests need root on Debian, and make namespaces.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The job `release` builds the last release.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      # The checkout belongs to the runner's user.
      - run: git config --global --add safe.directory '*'
      - run: .ci/run ${{ matrix.job }}

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
      - run: micromamba create -qy --no-rc -p "$RUNNER_TEMP/deny" -c conda-forge cargo-deny=0.19
      - run: '"$RUNNER_TEMP/deny/bin/cargo-deny" --locked check advisories'

  smoke:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v5
      - run: .ci/smoke
        shell: bash
