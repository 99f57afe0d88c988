name: build an image
description: Builds one target of Dockerfile.multiarch for one platform, holds it to its budget and starts it

inputs:
  target:
    description: agent or coordinator
    required: true
  platform:
    description: linux/amd64, linux/arm64 or linux/arm/v7
    required: true

runs:
  using: composite
  steps:
    # Only to start the image that was built; building emulates nothing.
    - name: Register an emulator
      if: inputs.platform != 'linux/amd64'
      shell: bash
      run: sudo apt-get update -qq && sudo apt-get install -yqq --no-install-recommends qemu-user-static
    - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
      with:
        cache-binary: false
    - name: Build
      shell: bash
      run: |
        docker buildx bake --file docker-bake.hcl "$TARGET" --provenance false --load \
          --set "*.platform=$PLATFORM" --set '*.tags=localhost/swarmlet-built'
      env:
        TARGET: ${{ inputs.target }}
        PLATFORM: ${{ inputs.platform }}
        REVISION: ${{ github.sha }}
    - name: Hold it to its budget
      shell: bash
      run: |
        docker save --output "$RUNNER_TEMP/image.tar" localhost/swarmlet-built
        python3 image/gate.py --platform "$TARGET $PLATFORM" --budget "$TARGET" "$RUNNER_TEMP/image.tar"
      env:
        TARGET: ${{ inputs.target }}
        PLATFORM: ${{ inputs.platform }}
    - name: Start it
      shell: bash
      run: docker run --rm --platform "$PLATFORM" localhost/swarmlet-built --version
      env:
        PLATFORM: ${{ inputs.platform }}
