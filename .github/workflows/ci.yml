name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix: { part: [gate, integration] }
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs Debian packages as root. The tests kill processes, which an init must reap.
    container:
      image: node:20.20.2-bookworm
      options: --init
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        # The compatibility tests run earlier commits.
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.part }}
