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
    steps:
      - uses: actions/checkout@v5
        with:
          # The number of commits selects the long suites, and the Helm upgrade test starts from an older commit.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      # Some tests need root to set up their networks.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run --all
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: test-results
          path: |
            target/nextest/*/junit.xml
            target/cluster
