# Runs `.ci/run` for each change. Runs `slow`, `nightly` and `advisories` each night, and on request.
name: ci
on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        suite: >-
          ${{ fromJSON((github.event_name == 'pull_request' || github.event_name == 'push') && '[""]' ||
          '["slow", "nightly tests", "nightly mutants", "nightly sweeps", "nightly searches", "nightly findings", "nightly release", "advisories"]') }}
    timeout-minutes: ${{ startsWith(matrix.suite, 'nightly') && 360 || matrix.suite == 'slow' && 300 || 75 }}
    container:
      # The fixture `programs` expects the anomalies of the versions in Debian 12.
      image: rust:1.100-bookworm
      # For network namespaces and loop devices.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
      # The workspace belongs to another user than the one in the container.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Ubuntu 24.04 restricts user namespaces, which the tests without root need. A privileged container can allow them.
      - run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          [ ! -e "$setting" ] || echo 0 >"$setting"
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.suite }}
          cache-on-failure: true
      # `.ci/install` gets nextest and the linters from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
      # The tests of images mount folders into containers, so the engine must run in here.
      - run: |
          apt-get update && apt-get install -y --no-install-recommends docker.io
          dockerd --data-root "$RUNNER_TEMP/docker" --host unix:///run/inner.sock >dockerd.log 2>&1 &
          echo DOCKER_HOST=unix:///run/inner.sock >>"$GITHUB_ENV"
      - run: bash .ci/run ${{ matrix.suite }}
      # The cache would keep the folders of these tools without their files.
      - if: always()
        run: rm -rf target/tools
