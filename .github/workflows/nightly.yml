# The suites that take too long for .ci/run, or whose result can change without a commit.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  suite:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target:
          # The oldest supported Envoy.
          - test-all ENVOY_VERSION=1.40.0
          - test-advisories
          - test-clients
          - test-complexity
          - test-conformance
          - test-gateway-api
          - test-kubernetes
          - test-load
          - test-openapi EXAMPLES=50
          - test-security
          - test-soak MINUTES=60
          - test-status
          - test-telemetry
          - test-upgrade
          - chaos MINUTES=30
          - chaos-mutants
          - chaos-overlap MINUTES=60
          - chaos-system MINUTES=5
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests start from an older commit.
          fetch-depth: 0
      # For h2spec and the conformance suite of Gateway API.
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: ./.github/actions/setup
      - run: sudo .ci/install iproute2 iptables libfaketime nftables nginx
      - run: .ci/dependencies restore
      # Some tests need root to set up their networks.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" CARGO_INCREMENTAL=0 make ${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        if: ${{ failure() && matrix.target == 'test-kubernetes' || !cancelled() && matrix.target == 'test-gateway-api' }}
        with:
          name: ${{ matrix.target }}
          path: target/cluster
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() && (startsWith(matrix.target, 'test-soak') || startsWith(matrix.target, 'chaos-')) }}
        with:
          name: ${{ matrix.target }}
          path: |
            target/chaos
            target/soak
          if-no-files-found: ignore
