# All checks are in .ci/run so that they can run anywhere. This workflow sets up the runner, and gives each stale suite another one.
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
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests start from an older commit.
          fetch-depth: 0
      # For h2spec and the conformance suite of Gateway API.
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: ./.github/actions/setup
      # Some tests need root to set up their networks.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: test-results
          path: |
            target/nextest/*/junit.xml
            target/cluster
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: suites=$(.ci/suites list stale) && echo "suites=$suites" >> "$GITHUB_OUTPUT"
  suite:
    name: ${{ matrix.suite }}
    needs: list
    if: needs.list.outputs.suites != '[]'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests start from an older commit.
          fetch-depth: 0
      # For h2spec and the conformance suite of Gateway API.
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: ./.github/actions/setup
      # Some tests need root to set up their networks.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/suites run ${{ matrix.suite }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: ${{ matrix.suite }}
          path: |
            target/chaos
            target/cluster
            target/soak
          if-no-files-found: ignore
