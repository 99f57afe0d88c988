name: set up the toolchain
description: Installs the Python and the Rust that the checks are written for, and micromamba

runs:
  using: composite
  steps:
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11"
    # Runners have the newest Rust, and each new lint of its clippy would fail the build.
    - name: Install Rust
      shell: bash
      run: rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt && rustup default 1.100.1
    # It fetches Helm, Caddy and other Pythons for the tests.
    - name: Install micromamba
      shell: bash
      run: |
        "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
        sudo install "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin
