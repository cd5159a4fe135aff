# Untried: this workflow passes actionlint, but it has never run on GitHub.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  debian:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        release: ["12", "13"]
    container:
      image: debian:${{ matrix.release }}
      options: --privileged --init # the tests create namespaces and mount file systems
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests read released commits
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchains
      - run: make test test-extra
        env:
          FENCELOCK_REQUIRE_HISTORY: "1"

  # `docker compose up --wait` on the official base image, a lock, and a reload.
  compose:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker compose up --wait
      - run: docker compose exec -T fencelock fencelock run first --timeout 60s -- fencelock describe first
      - run: sudo scripts/try-reload docker "$(docker compose images --quiet)"

  # The servers run only on Linux.
  macos-library:
    runs-on: macos-26
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: brew install meson ninja pkgconf libuv libnghttp2 openssl@3 hiredis protobuf-c cmocka
      - run: tests/platforms/library-tests build/library-tests

  # The first commands of README.md, as a user with sudo. Meson downloads libraft.
  ubuntu:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container:
      image: ubuntu:24.04
      options: --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make sudo
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: chown -R ubuntu . && echo 'ubuntu ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ubuntu
      - name: Take a lock from `make run`
        run: |
          runuser -u ubuntu -- make run &
          until build/bin/fencelock status >/dev/null 2>&1; do kill -0 $!; sleep 1; done
          build/bin/fencelock run first --timeout 60s -- printenv FENCELOCK_TOKEN
          kill $!

  windows-packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: ./.github/actions/toolchains
      - run: make dist PLATFORMS=windows-x86_64
      - uses: actions/upload-artifact@v7
        with:
          name: windows
          path: build/dist
          if-no-files-found: error

  # No node runs on Windows, so each package only loads the library and reports a closed port.
  windows:
    needs: windows-packages
    runs-on: windows-2025
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
        working-directory: tests/windows
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: windows
          path: tests/windows/dist
      - uses: ./.github/actions/toolchains
      - name: Python
        run: |
          uv run --no-project --no-index --find-links dist --with fencelock python app.py load
      - name: Node.js
        run: |
          echo '{}' >package.json
          npm install ./dist/fencelock-[0-9]*.tgz
          node app.js load
      - name: Java
        run: java --enable-native-access=ALL-UNNAMED -cp dist/fencelock-[0-9]*[0-9].jar App.java load
      - name: Go
        working-directory: clients/go
        run: go test ./internal/clock
