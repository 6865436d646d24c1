name: release
on:
  push:
    tags: ["*"]
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: 1.100.1
  RUSTUP_AUTO_INSTALL: 1

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        kind: [x86_64, aarch64, armv7, x86_64-musl, aarch64-musl, armv7-musl, armv6-musl, windows]
    runs-on: ubuntu-24.04
    # The script needs root on Debian, and tries each package in namespaces.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/package ${{ matrix.kind }}
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.kind }}
          path: target/packages/rc*
          if-no-files-found: error

  macos:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v5
      - run: .ci/macos
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.system }}
          path: target/packages/rc*
          if-no-files-found: error

  publish:
    needs: [package, macos]
    # One failed package does not hold back the others.
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          path: target/packages
          merge-multiple: true
      - run: .ci/publish
        env:
          GH_TOKEN: ${{ github.token }}
