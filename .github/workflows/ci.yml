# Runs .ci/run on Debian 12 for each push and pull request, with a job for each of its parts.
name: CI

on: [push, pull_request]

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [readme, sim, static, sanitized, system, compat, released, recovery]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:12
      # Tests create namespaces, mount file systems and boot systemd.  --init reaps their orphans.
      options: --privileged --init
    steps:
      # Without git, the checkout would be an archive.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Tests build earlier releases from the history.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/lockd-checks
          key: ${{ matrix.part }}-${{ github.sha }}
          restore-keys: ${{ matrix.part }}-
      - run: bash .ci/run ${{ matrix.part }}
        env:
          CCACHE_MAXSIZE: 500M
