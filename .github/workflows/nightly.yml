# The suites are in .ci/lib/suites.py so that they can run anywhere. This workflow only gives each one a runner.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: suites=$(.ci/suites list nightly) && echo "suites=$suites" >> "$GITHUB_OUTPUT"
  suite:
    name: ${{ matrix.suite }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 180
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
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/suites run --full ${{ matrix.suite }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: ${{ matrix.suite }}
          path: |
            target/chaos
            target/cluster
            target/soak
          if-no-files-found: ignore
