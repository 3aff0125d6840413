name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  # An advisory can appear without a change of ours.
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  MICROMAMBA: 2.9.0-0
  PYTHON: 3.15.1

jobs:
  gate:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests unpack Debian's packages, and create network and mount namespaces.
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5.0.0
        with:
          node-version: 26.15.1
      - uses: mamba-org/setup-micromamba@v2.0.5
        with:
          micromamba-version: ${{ env.MICROMAMBA }}
      - run: micromamba create --yes --prefix /opt/python --channel conda-forge "python=$PYTHON"
      - run: echo /opt/python/bin >> "$GITHUB_PATH"
      - run: apt-get update && apt-get install --yes iproute2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5.0.0
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2.0.5
        with:
          micromamba-version: ${{ env.MICROMAMBA }}
      - run: cargo xtask advisories

  archive:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    needs: [gate, advisories]
    strategy:
      fail-fast: false
      matrix:
        include:
          - { processor: x86_64, runner: ubuntu-24.04, package: "" }
          - { processor: aarch64, runner: ubuntu-24.04-arm, package: --archive-only }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5.0.0
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2.0.5
        with:
          micromamba-version: ${{ env.MICROMAMBA }}
      - run: micromamba create --yes --prefix /opt/python --channel conda-forge "python=$PYTHON"
      - run: echo /opt/python/bin >> "$GITHUB_PATH"
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo xtask dist
      - run: target/dist/handout/quorate dev --drill all
      - run: cargo xtask package ${{ matrix.package }}
      - uses: actions/upload-artifact@v4.6.2
        with:
          name: quorate-${{ matrix.processor }}
          path: target/dist/packages/
          if-no-files-found: error
