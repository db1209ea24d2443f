name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      # Fixed, so that a new clippy cannot fail an unchanged tree.
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v7
        with:
          go-version-file: tests/choria/go.mod
          cache: false
      # A runner promises only 14 GB, and .ci/run has needed 15. These kits take more than 10.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet && df -h .
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # As root, because it installs packages, and a test starts its own sshd.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
