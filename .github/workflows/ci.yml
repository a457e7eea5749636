# Runs `make test` and `make test-interop`, in two jobs. No hosted runner has run this workflow yet; the tests check it with actionlint.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix: {job: [short, long]}
    container:
      image: rust:1.100-bookworm
      # The tests create network namespaces and loop devices.
      options: --privileged --init
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: {node-version: 26}
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - run: git config --global safe.directory "$PWD" && rustup component add clippy rustfmt
      - run: .ci/run ${{ matrix.job }}
