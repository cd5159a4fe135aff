# Untried: this workflow passes actionlint, but it has never run on GitHub.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
    - cron: "47 2 * * 0" # only the job `safety`
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The simulators and the fuzzers, each with new seeds for an hour.
  search:
    if: github.event.schedule != '47 2 * * 0'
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
      - uses: ./.github/actions/toolchains
        if: matrix.target == 'soak'
      - name: Continue with the newest corpus
        if: matrix.target == 'fuzz'
        uses: actions/cache/restore@v5
        with:
          path: build-fuzz/corpus
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: fuzz-corpus-
      - run: make ${{ matrix.target }} SECONDS=3600
        timeout-minutes: 160 # the job's limit would cancel it, and skip the next steps
      - name: Keep the corpus, even after a failure
        if: matrix.target == 'fuzz' && !cancelled()
        uses: actions/cache/save@v5
        with:
          path: build-fuzz/corpus
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Keep the evidence of a failure or a hang
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: |
            build/soak.tsv
            tests/fuzz/found
            build-fuzz/corpus/*.log
            torture-*.history
            /tmp/fl-age-*/journal
            /tmp/fl-*/*/log

  safety:
    if: github.event.schedule != '17 2 * * *'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:13
      options: --privileged --init # the tests create namespaces and mount file systems
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchains
      - run: make test-safety
        timeout-minutes: 160
      - name: Keep the evidence of a failure or a hang
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: safety
          path: |
            build*/test-logs
            torture-*.history
            torture-*.html
            /tmp/fl-age-*/journal
            /tmp/fl-*/*/log
