# Every night: all tests, and each proof on a machine of its own. The proofs compose and helm are missing, because they
# need folders of other people's files (CONTRIBUTING.md).
name: nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions: {}

concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: false

jobs:
  tests:
    name: all tests
    permissions:
      contents: read # to check out
    uses: ./.github/workflows/ci.yml
    with:
      tests: all

  locks:
    name: the images' sources are as new as Debian's
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read # to check out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Compare the locks with Debian
        run: python3 image/compare_locks.py trixie image/*.lock

  proof:
    name: proof ${{ matrix.proof }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read # to check out
    strategy:
      fail-fast: false
      matrix:
        proof:
          [ports, restore, clouds, kubectl, openapi, install, release, network, journeys, recovery, low-data, programs,
           life, month, page, packages, python, updates, cluster-update, boot, today, storm, storm-coordinators, explore, fuzz]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - name: Install what the proofs need
        run: sudo bash .ci/tools qemu-system-x86:qemu-system-x86_64 qemu-user-static:qemu-arm-static
      - name: Run it
        run: sudo env "PATH=$PATH" "HOME=$HOME" "LD_LIBRARY_PATH=${LD_LIBRARY_PATH:-}" make proof "ONLY=$PROOF"
        env:
          PROOF: ${{ matrix.proof }}
