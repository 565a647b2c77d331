name: change

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: change-${{ github.head_ref || github.sha }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: logs
          path: |
            out/*.log
            out/junit
            out/times
            router/web/artifacts
