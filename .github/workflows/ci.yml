# What a developer runs, on a clean machine: linters, the amd64 image, one wheel and the tests. As root, so that the tests with
# network namespaces, sandboxes and containers run too.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      tests:
        description: The value all runs every area, and not only those that changed
        type: string
        required: true

permissions: {}

concurrency:
  group: ci-${{ github.ref }}-${{ inputs.tests }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: lint, test, image (amd64)
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # with every area, and an image that is built from nothing
    permissions:
      contents: read # to check out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      # actionlint is a program that pip fetches while it installs: in no developer's environment, but here.
      - name: Lint the workflows
        run: |
          python -m venv "$RUNNER_TEMP/actionlint"
          "$RUNNER_TEMP/actionlint/bin/pip" install --quiet --require-hashes --requirement .github/requirements/actionlint.txt
          "$RUNNER_TEMP/actionlint/bin/actionlint"
      - name: Lint, build the image within its budget, test
        run: sudo env "PATH=$PATH" "HOME=$HOME" "LD_LIBRARY_PATH=${LD_LIBRARY_PATH:-}" CI=true bash .ci/run "$TESTS"
        env:
          TESTS: ${{ inputs.tests }}
