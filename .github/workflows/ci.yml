# All checks are in .ci/run so that they can run anywhere. This workflow only sets up the runner.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      # Pinned so that lints from a newer compiler are fixed in a separate change.
      RUSTUP_TOOLCHAIN: "1.95.0"
    steps:
      - uses: actions/checkout@v5
        with:
          # The Helm upgrade test installs the chart from an older commit first.
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version-file: zone/kube/tests/programs/go.mod
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # .ci/run installs lychee and mdBook with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Compiled dependencies saved by .ci/dependencies.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/torii-ci
          key: dependencies-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}
      # Binaries built by zone/kube/tests/programs/build.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/torii-cluster
          key: cluster-${{ hashFiles('zone/kube/tests/programs/**', 'common/store/benches/etcd/go.mod') }}
      # The Kubernetes tests need root to set up cluster networking.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
