# Six wheels, each built and used in the oldest C library it promises, and the source distribution. They are what a
# release publishes. `cross` builds the same six as a developer does, without emulation, and uses them under qemu.
# The three for macOS and Windows are made of one of the six, and each is installed and used on its system.
name: wheels

on:
  push:
    branches: [main]
    paths: [native/**, wheels/**, swarmlet/system/**, Cargo.*, pyproject.toml, .github/workflows/wheels.yml, .github/requirements/cibuildwheel.txt]
  pull_request:
    paths: [native/**, wheels/**, swarmlet/system/**, Cargo.*, pyproject.toml, .github/workflows/wheels.yml, .github/requirements/cibuildwheel.txt]
  workflow_call:
    inputs:
      downloads:
        description: The URL of the release's files, for swarmlet/published.py
        type: string
        required: true
      repository:
        description: The repository of the agent's image, for swarmlet/published.py
        type: string
        required: true

permissions: {}

concurrency:
  group: wheels-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  wheel:
    name: ${{ matrix.only }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read # to check out
    strategy:
      fail-fast: false
      matrix:
        include:
          - { only: cp311-manylinux_x86_64, runner: ubuntu-24.04 }
          - { only: cp311-musllinux_x86_64, runner: ubuntu-24.04 }
          - { only: cp311-manylinux_aarch64, runner: ubuntu-24.04-arm }
          - { only: cp311-musllinux_aarch64, runner: ubuntu-24.04-arm }
          # Emulated, on the machines where that costs least.
          - { only: cp311-manylinux_armv7l, runner: ubuntu-24.04-arm, qemu: arm }
          - { only: cp311-musllinux_armv7l, runner: ubuntu-24.04-arm, qemu: arm }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.13"
      - name: Register an emulator
        if: matrix.qemu
        uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
        with:
          image: docker.io/tonistiigi/binfmt:qemu-v10.2.3@sha256:400a4873b838d1b89194d982c45e5fb3cda4593fbfd7e08a02e76b03b21166f0
          platforms: ${{ matrix.qemu }}
          cache-image: false
      - name: Mark the build as published, if this is a release
        run: python3 scripts/release/stamp.py "$DOWNLOADS" "$REPOSITORY"
        env:
          DOWNLOADS: ${{ inputs.downloads }}
          REPOSITORY: ${{ inputs.repository }}
      - name: Install cibuildwheel
        run: python -m pip install --quiet --require-hashes --requirement .github/requirements/cibuildwheel.txt
      - name: Build and use the wheel
        run: cibuildwheel --only "$ONLY" --output-dir out
        env:
          ONLY: ${{ matrix.only }}
      - name: Verify the wheel
        run: |
          python -m pip install --quiet --require-hashes --requirement .github/requirements/verify.txt
          python wheels/verify.py out/*.whl
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: wheel-${{ matrix.only }}
          path: out/*.whl
          if-no-files-found: error
          retention-days: 7

  client:
    name: wheels for macOS and Windows
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read # to check out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: wheel-cp311-manylinux_x86_64
          path: linux
      - name: Make them
        run: python3 wheels/client.py linux/*.whl --into out
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: wheel-client
          path: out/*.whl
          if-no-files-found: error
          retention-days: 7

  client-use:
    name: ${{ matrix.platform }} on ${{ matrix.runner }}
    needs: client
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    permissions:
      contents: read # to check out
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: macosx_11_0_universal2, runner: macos-15, python: "3.11" }
          - { platform: macosx_11_0_universal2, runner: macos-15-intel, python: "3.13" }
          - { platform: win_amd64, runner: windows-2025, python: "3.11" }
          - { platform: win_arm64, runner: windows-11-arm, python: "3.13" }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          sparse-checkout: wheels
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: ${{ matrix.python }}
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: wheel-client
          path: out
      - name: Install the wheel and use it
        shell: bash
        run: |
          wheel=$(echo out/swarmlet-*-"$PLATFORM".whl)
          python -m pip install --quiet --only-binary :all: "$wheel"
          stratoswarm --version
          python -P wheels/client_use.py
          python -m pip install --quiet --only-binary :all: "${wheel}[client]"
          python -P wheels/client_use.py
        env:
          PLATFORM: ${{ matrix.platform }}

  sdist:
    name: source distribution
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read # to check out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.13"
      - name: Mark the build as published, if this is a release
        run: python3 scripts/release/stamp.py "$DOWNLOADS" "$REPOSITORY"
        env:
          DOWNLOADS: ${{ inputs.downloads }}
          REPOSITORY: ${{ inputs.repository }}
      - name: Build it
        run: |
          python -m pip install --quiet maturin==1.16.0 ziglang==0.15.2
          wheels/build.sh sdist
      - name: Install from it
        run: |
          python -m venv "$RUNNER_TEMP/fresh"
          "$RUNNER_TEMP/fresh/bin/pip" install --quiet wheels/swarmlet-*.tar.gz
          "$RUNNER_TEMP/fresh/bin/swarmlet" --version
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: sdist
          path: wheels/swarmlet-*.tar.gz
          if-no-files-found: error
          retention-days: 7

  cross:
    name: make wheels
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # to check out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.13"
      - name: Install an emulator
        run: sudo apt-get update -qq && sudo apt-get install -yqq --no-install-recommends qemu-user-static
      - name: Build all six, verify them and use them under qemu
        run: make wheels
