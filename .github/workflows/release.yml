name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The rolling upgrade builds the last release from its commit.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: make advisories
      - run: make test-release
      # The tarball, the Debian package and SHA256SUMS.
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: rushroom-${{ github.ref_name }}
          path: out/dist
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: logs
          path: |
            out/*.log
            out/junit
            out/times
            router/web/artifacts
