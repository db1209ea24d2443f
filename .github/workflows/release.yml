# Publishes the commit of a tag. `make test-publish` tests the scripts.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    strategy:
      matrix:
        architecture: [amd64, arm64]
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      DEB_MAINTAINER: ${{ vars.DEB_MAINTAINER }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: deploy/release/settings >>"$GITHUB_ENV"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: sudo .ci/debian-packages rpmbuild
      - if: matrix.architecture == 'arm64'
        run: sudo .ci/arm64-tools --install
      - run: make release ARCH=${{ matrix.architecture }} RELEASE_FOLDER=target/dist
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: target/dist
          if-no-files-found: error

  # A job of its own, so that no build script of a dependency runs with the right to write.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: target
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: deploy/release/settings >>"$GITHUB_ENV"
      - run: sudo .ci/debian-packages skopeo
      - run: tools=$(.ci/deploy-tools) && echo "HELM=$tools/bin/helm" >>"$GITHUB_ENV"
      - run: deploy/release/gather target/amd64 target/arm64 target/dist
      - run: deploy/release/publish target/dist
        env:
          GH_TOKEN: ${{ github.token }}
