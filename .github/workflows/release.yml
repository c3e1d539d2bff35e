# Builds and tests the artifacts when a tag such as v0.1.0 is pushed, and attaches them to a draft release.
# contributing/releasing.md has the steps before and after.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, artifacts: binary image crates, steps: dist artifacts crates }
          - { runner: ubuntu-24.04-arm, artifacts: binary image, steps: dist artifacts }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - name: Compare the tag with the version
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      # `.ci/install` gets nextest from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
      - run: docker pull debian:trixie-slim
      - run: sudo env "PATH=$PATH" "HOME=$HOME" "ARTIFACTS=${{ matrix.artifacts }}" bash .ci/run ${{ matrix.steps }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/artifacts/rashomon*
          if-no-files-found: error
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          path: artifacts
          merge-multiple: true
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          (cd artifacts && sha256sum rashomon* >SHA256SUMS)
          awk '/^## / { section++; next } section == 1' CHANGELOG.md >notes.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md artifacts/*
