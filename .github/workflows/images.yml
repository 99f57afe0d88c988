# The images, one job a platform, each held to its budget and started before anything is pushed. A release calls this to
# publish: pushed by digest, then one list of manifests for all platforms, with SBOM, provenance and a keyless signature.
name: images

on:
  push:
    branches: [main]
    paths: [Dockerfile.multiarch, docker-bake.hcl, image/**, native/**, swarmlet/**, Cargo.*, .github/**]
  pull_request:
    paths: [Dockerfile.multiarch, docker-bake.hcl, image/**, native/**, swarmlet/**, Cargo.*, .github/**]
  workflow_call:
    inputs:
      publish:
        description: The version under which the images are pushed
        type: string
        required: true
      release-key:
        description: The public key that signed the programs of this run, whose updates the images take
        type: string
        required: true
      downloads:
        description: The URL of the release's files, for swarmlet/published.py
        type: string
        required: true
      repository:
        description: The repository of the agent's image, for swarmlet/published.py
        type: string
        required: true
    secrets:
      DOCKERHUB_TOKEN:
        description: An access token of the account stratoswarm on Docker Hub; without it the images are on ghcr.io alone
        required: false

permissions: {}

concurrency:
  group: images-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  build:
    name: ${{ matrix.target }} ${{ matrix.platform }}
    if: ${{ !inputs.publish }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # to check out
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: agent, platform: linux/amd64 }
          - { target: agent, platform: linux/arm64 }
          - { target: agent, platform: linux/arm/v7 }
          - { target: coordinator, platform: linux/amd64 }
          - { target: coordinator, platform: linux/arm64 }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/build-image
        with:
          target: ${{ matrix.target }}
          platform: ${{ matrix.platform }}

  # The same in a release, with the right to push. What arrived in the registry is measured again before it gets a tag.
  push:
    name: push ${{ matrix.target }} ${{ matrix.platform }}
    if: inputs.publish
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # to check out
      packages: write # to push
    env: # for both builds below, so that the second one takes the layers of the first
      VERSION: ${{ inputs.publish }}
      RELEASE_KEY: ${{ inputs.release-key }}
    strategy:
      matrix:
        include:
          - { target: agent, platform: linux/amd64, image: swarmlet, short: amd64 }
          - { target: agent, platform: linux/arm64, image: swarmlet, short: arm64 }
          - { target: agent, platform: linux/arm/v7, image: swarmlet, short: armv7 }
          - { target: coordinator, platform: linux/amd64, image: coordinator, short: amd64 }
          - { target: coordinator, platform: linux/arm64, image: coordinator, short: arm64 }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Mark the build as published, if this is a release
        run: python3 scripts/release/stamp.py "$DOWNLOADS" "$REPOSITORY"
        env:
          DOWNLOADS: ${{ inputs.downloads }}
          REPOSITORY: ${{ inputs.repository }}
      - name: Take the agents that a coordinator hands out
        uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: programs
          path: dist/programs
      - uses: ./.github/actions/build-image
        with:
          target: ${{ matrix.target }}
          platform: ${{ matrix.platform }}
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push by digest
        run: |
          docker buildx bake --file docker-bake.hcl "$TARGET" --metadata-file pushed.json \
            --set "*.platform=$PLATFORM" --set "*.tags=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/$IMAGE" \
            --set '*.output=type=image,push=true,push-by-digest=true,name-canonical=true' \
            --provenance mode=max --sbom true --set '*.args.BUILDKIT_SBOM_SCAN_CONTEXT=true'
          jq --exit-status --raw-output '.[env.TARGET]["containerimage.digest"]' pushed.json >digest
        env:
          TARGET: ${{ matrix.target }}
          PLATFORM: ${{ matrix.platform }}
          IMAGE: ${{ matrix.image }}
          REVISION: ${{ github.sha }}
      - name: Hold what was pushed to its budget, and start it
        run: |
          pushed=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/$IMAGE@$(cat digest)
          docker pull --quiet --platform "$PLATFORM" "$pushed"
          docker save --output pushed.tar "$pushed"
          python3 image/gate.py --platform "$TARGET $PLATFORM" --budget "$TARGET" pushed.tar
          docker run --rm --platform "$PLATFORM" "$pushed" --version
        env:
          TARGET: ${{ matrix.target }}
          PLATFORM: ${{ matrix.platform }}
          IMAGE: ${{ matrix.image }}
      - name: Keep the digest
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: digest-${{ matrix.target }}-${{ matrix.short }}
          path: digest
          if-no-files-found: error
          retention-days: 7

  publish:
    name: publish ${{ matrix.image }}
    if: inputs.publish
    needs: push
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      packages: write # to push the list of manifests, attestations and signatures
      id-token: write # who signs: this workflow
      attestations: write # to record the provenance
    strategy:
      matrix:
        include:
          - { target: agent, image: swarmlet }
          - { target: coordinator, image: coordinator }
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: digest-${{ matrix.target }}-*
          path: digests
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
        with:
          cache-binary: false
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Make one image of all platforms
        id: merge
        run: |
          name=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/$IMAGE
          mapfile -t digests < <(cat digests/*/digest)
          # What is only tried out (1.0.0rc1) is not what a pull without a version gets.
          tags=(--tag "$name:$VERSION")
          if [[ $VERSION =~ ^[0-9.]+$ ]]; then tags+=(--tag "$name:latest"); fi
          docker buildx imagetools create "${tags[@]}" "${digests[@]/#/$name@}"
          digest=$(docker buildx imagetools inspect "$name:$VERSION" --format '{{json .Manifest.Digest}}' | tr -d '"')
          printf 'name=%s\ndigest=%s\n' "$name" "$digest" >>"$GITHUB_OUTPUT"
        env:
          IMAGE: ${{ matrix.image }}
          VERSION: ${{ inputs.publish }}
      - name: Attest where it comes from
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.merge.outputs.name }}
          subject-digest: ${{ steps.merge.outputs.digest }}
          push-to-registry: true
      - name: Sign, and verify as a user would
        run: |
          cosign sign --yes --recursive "$NAME@$DIGEST"
          cosign verify --certificate-oidc-issuer https://token.actions.githubusercontent.com \
            --certificate-identity-regexp "^https://github.com/$GITHUB_REPOSITORY/" "$NAME@$DIGEST" >/dev/null
        env:
          NAME: ${{ steps.merge.outputs.name }}
          DIGEST: ${{ steps.merge.outputs.digest }}
      # The name that the join commands of such a release print. The list of manifests is copied as it is, so the digest stays.
      - name: Push it to Docker Hub too
        run: |
          name=docker.io/stratoswarm/$IMAGE
          if [ -z "$DOCKERHUB_TOKEN" ]; then
            echo "::warning::$name was not pushed: the secret DOCKERHUB_TOKEN is not set (CONTRIBUTING.md); $NAME has it"
            exit 0
          fi
          docker login --username stratoswarm --password-stdin <<<"$DOCKERHUB_TOKEN"
          tags=(--tag "$name:$VERSION")
          if [[ $VERSION =~ ^[0-9.]+$ ]]; then tags+=(--tag "$name:latest"); fi
          docker buildx imagetools create "${tags[@]}" "$NAME@$DIGEST"
          cosign sign --yes --recursive "$name@$DIGEST"
        env:
          DOCKERHUB_TOKEN: ${{ secrets.DOCKERHUB_TOKEN }}
          IMAGE: ${{ matrix.image }}
          VERSION: ${{ inputs.publish }}
          NAME: ${{ steps.merge.outputs.name }}
          DIGEST: ${{ steps.merge.outputs.digest }}
