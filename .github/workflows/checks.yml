name: checks
on:
  push:
    branches: ["**"]
  pull_request:
  # Advisories appear without a change of ours.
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
  linux:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run lints tests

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
