# Builds, tests, signs and notarizes the release of a tag, and saves it as a draft. CONTRIBUTING.md lists the settings that it needs.
# No hosted runner has run this workflow yet; the tests check it with actionlint.
name: Release
on:
  push:
    tags: ["v*"]
permissions: {}
jobs:
  # Dependencies run code while they are built, so this job has no secret and cannot write.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions:
      contents: read
    container:
      image: rust:1.100-bookworm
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
      - name: Check that the tag names this version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: git config --global safe.directory "$PWD" && GOBIN=/usr/local/bin go install helm.sh/helm/v4/cmd/helm@v4.2.1
      - run: make setup dist long NAME=dist
        env: {QUORATE_NO_SKIP: "1"}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: {name: dist, path: target/dist, compression-level: 0}

  # This job runs the program that was built, so it has neither the signing key nor write access.
  notarize:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      # To log in to the ledger.
      id-token: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: dist, path: target/dist}
      - name: Log in to the ledger
        env:
          ENDPOINTS: ${{ vars.QUORATE_ENDPOINTS }}
          CACERT: ${{ vars.QUORATE_CACERT }}
          POLICY: ${{ vars.QUORATE_POLICY }}
        run: |
          pipx install target/dist/quorate_cli-*_x86_64.whl
          cd "$RUNNER_TEMP"
          printenv CACERT >authority.crt
          printenv POLICY >_system.policy
          quorate context add release --endpoints "$ENDPOINTS" --cacert authority.crt --policy _system.policy
          quorate login
      - run: make dist-notarize
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: {name: receipts, path: target/dist/*.tlog-proof}

  publish:
    needs: notarize
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: receipts, path: target/dist}
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: dist, path: target/dist}
      - name: Sign the checksums
        env:
          KEY: ${{ secrets.RELEASE_SSH_KEY }}
        run: |
          printenv KEY | install -m 0600 /dev/stdin "$RUNNER_TEMP/key"
          make dist-sign SIGNING_KEY="$RUNNER_TEMP/key"
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
