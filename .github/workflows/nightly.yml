# Untried: this workflow passes actionlint, but it has never run on GitHub.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The simulators and the fuzzers, each with new seeds for an hour.
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [soak, fuzz]
    container:
      image: debian:13
      options: --privileged --init # `make soak` creates namespaces
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }} SECONDS=3600
      - name: Keep the seeds and inputs that repeat a failure
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: |
            build/soak.tsv
            tests/fuzz/found
