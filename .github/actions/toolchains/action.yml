name: toolchains
description: Installs the versions that scripts/toolchains requires, which Debian lacks.

runs:
  using: composite
  steps:
    # The builds of actions/setup-python need Ubuntu's C library, which is newer than Debian 12's.
    - uses: astral-sh/setup-uv@v7
      with:
        python-version: "3.15"
    - run: uv python install --default && uv python dir --bin >>"$GITHUB_PATH"
      shell: bash
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: "3.10.3"
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
