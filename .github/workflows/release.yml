# Untried: this workflow passes actionlint, but it has never run on GitHub.
# It publishes a tag, and runs no tests: see "A release" in docs/internals/extending.md.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Compare the tag with the version
        run: |
          grep -qxF "    version: '${GITHUB_REF_NAME#v}'," meson.build ||
            { echo "the tag $GITHUB_REF_NAME is not the version in meson.build"; exit 1; }
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: ./.github/actions/toolchains
      - run: make dist
      # `make dist` only warns if a library lacks its security fixes.
      - run: scripts/release-check versions changelog sources
      - name: Collect the files
        run: |
          mkdir assets
          find build/dist -maxdepth 1 -type f ! -name SHA256SUMS -exec cp -t assets {} +
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: assets
          if-no-files-found: error

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      matrix:
        release: ["12", "13"]
    container: debian:${{ matrix.release }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchains
      - run: make packages
      - run: make packages ARCH=arm64
      - name: Collect the files
        run: |
          mkdir assets
          cp build/packages/*.deb build/packages/arm64/*_arm64.deb assets
      # The package for npm has the same file name as the chart.
      - name: Collect the chart
        if: matrix.release == '13'
        run: |
          version=${GITHUB_REF_NAME#v}
          cp "build/packages/kubernetes/fencelock-$version.tgz" "assets/fencelock-chart-$version.tgz"
      - uses: actions/upload-artifact@v7
        with:
          name: debian-${{ matrix.release }}
          path: assets
          if-no-files-found: error

  publish:
    needs: [dist, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: assets
          merge-multiple: true
      # GitHub would replace the ~ in a Debian package's name, and the checksums would not find it.
      - name: Write the checksums
        working-directory: assets
        run: |
          for file in *~*; do mv "$file" "${file//\~/.}"; done
          sha256sum -- * >../SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          changes=$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Fencelock ${GITHUB_REF_NAME#v}" \
            --notes "Read [the changes]($changes) before you upgrade." assets/* SHA256SUMS
