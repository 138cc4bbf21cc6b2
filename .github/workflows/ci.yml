# Everything that a change must pass is in .ci/run, so that it can be run anywhere. This only prepares a machine for it.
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
      # New lints of a newer compiler are a change of their own.
      RUSTUP_TOOLCHAIN: "1.95.0"
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade in a cluster begins with the chart of an older commit.
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version-file: zone/kube/tests/programs/go.mod
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # What .ci/dependencies keeps between runs.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/torii-ci
          key: dependencies-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}
      # What zone/kube/tests/programs/build makes.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/torii-cluster
          key: cluster-${{ hashFiles('zone/kube/tests/programs/**', 'common/store/benches/etcd/go.mod') }}
      # Only root can have the networks of clusters.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
