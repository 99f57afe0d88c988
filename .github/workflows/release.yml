# A tag vX.Y.Z is a release: everything is checked and built from it, then PyPI, the images and a release with the programs.
# Nothing is published before all of it was built. PyPI, ghcr.io and the signature take this workflow's own identity. The secret
# SWARMLET_SIGNING_KEY signs the programs; DOCKERHUB_TOKEN is for Docker Hub, and without it the release says so and goes on.
name: release

on:
  push:
    tags: [v*]

permissions: {}

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

jobs:
  version:
    name: the tag can be released
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read # to check out
    outputs:
      version: ${{ steps.version.outputs.version }}
      downloads: ${{ steps.places.outputs.downloads }}
      repository: ${{ steps.places.outputs.repository }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check that attestations can be made
        env:
          PRIVATE: ${{ github.event.repository.private }}
          ENTERPRISE_CLOUD: ${{ vars.ENTERPRISE_CLOUD }}
        run: |
          if [ "$PRIVATE" = true ] && [ "$ENTERPRISE_CLOUD" != true ]; then
            echo "::error::attestations of a private repository need GitHub Enterprise Cloud: nothing was published." \
              "Make the repository public, or, with that plan, set its variable ENTERPRISE_CLOUD to true"
            exit 1
          fi
      - id: version
        run: |
          version=$(python3 -c 'import tomllib; print(tomllib.load(open("pyproject.toml", "rb"))["project"]["version"])')
          if [ "v$version" != "$GITHUB_REF_NAME" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, pyproject.toml says $version: nothing was published"
            exit 1
          fi
          printf 'version=%s\n' "$version" >>"$GITHUB_OUTPUT"
      - id: places
        name: Say where it will be published
        run: |
          repository=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/swarmlet
          if [ "$HAS_DOCKER_HUB" = true ]; then repository=docker.io/stratoswarm/swarmlet; fi
          downloads=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME
          printf 'downloads=%s\nrepository=%s\n' "$downloads" "$repository" >>"$GITHUB_OUTPUT"
        env:
          HAS_DOCKER_HUB: ${{ secrets.DOCKERHUB_TOKEN != '' }} # zizmor: ignore[secrets-outside-env] only whether it is set

  ci:
    name: ci
    needs: version
    permissions:
      contents: read # to check out
    uses: ./.github/workflows/ci.yml
    with:
      tests: all

  wheels:
    name: wheels
    needs: version
    permissions:
      contents: read # to check out
    uses: ./.github/workflows/wheels.yml
    with:
      downloads: ${{ needs.version.outputs.downloads }}
      repository: ${{ needs.version.outputs.repository }}

  programs:
    name: programs
    needs: [version, ci]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    environment: signing
    permissions:
      contents: read # to check out
    outputs:
      key: ${{ steps.programs.outputs.key }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Register an emulator, to try the programs
        run: sudo apt-get update -qq && sudo apt-get install -yqq --no-install-recommends qemu-user-static
      - name: Mark the build as published
        run: python3 scripts/release/stamp.py "$DOWNLOADS" "$REPOSITORY"
        env:
          DOWNLOADS: ${{ needs.version.outputs.downloads }}
          REPOSITORY: ${{ needs.version.outputs.repository }}
      - id: programs
        name: Build, sign and try them
        run: |
          if [ -z "$KEY" ]; then
            echo "::error::the secret SWARMLET_SIGNING_KEY is not set (CONTRIBUTING.md): nothing was published"
            exit 1
          fi
          export SWARMLET_SIGNING_KEY=$RUNNER_TEMP/signing-key.pem
          (umask 077 && printf '%s\n' "$KEY" >"$SWARMLET_SIGNING_KEY")
          unset KEY
          make programs
          printf 'key=%s\n' "$(image/sign.sh "$SWARMLET_SIGNING_KEY")" >>"$GITHUB_OUTPUT"
        env:
          KEY: ${{ secrets.SWARMLET_SIGNING_KEY }}
      - name: Write the one-line installer
        run: python3 scripts/release/installer.py dist/programs "$VERSION" "$DOWNLOADS"
        env:
          VERSION: ${{ needs.version.outputs.version }}
          DOWNLOADS: ${{ needs.version.outputs.downloads }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: programs
          path: |
            dist/programs/*-*
            dist/programs/install.sh
          if-no-files-found: error
          retention-days: 7

  images:
    name: images
    needs: [version, ci, wheels, programs]
    permissions:
      contents: read # to check out
      packages: write # to push the images
      id-token: write # who signs: this workflow
      attestations: write # to record the provenance
    uses: ./.github/workflows/images.yml
    with:
      publish: ${{ needs.version.outputs.version }}
      release-key: ${{ needs.programs.outputs.key }}
      downloads: ${{ needs.version.outputs.downloads }}
      repository: ${{ needs.version.outputs.repository }}
    secrets:
      DOCKERHUB_TOKEN: ${{ secrets.DOCKERHUB_TOKEN }}

  pypi:
    name: PyPI
    needs: [ci, wheels, images]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment:
      name: pypi
      url: https://pypi.org/project/swarmlet/
    permissions:
      contents: read # to check out the pins
      id-token: write # who publishes: this workflow (trusted publishing)
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          sparse-checkout: .github/requirements
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: "{wheel-*,sdist}"
          path: dist
          merge-multiple: true
      - name: Install uv
        run: |
          python3 -m venv "$RUNNER_TEMP/publish"
          "$RUNNER_TEMP/publish/bin/pip" install --quiet --require-hashes --requirement .github/requirements/publish.txt
      - name: Publish
        run: |
          "$RUNNER_TEMP/publish/bin/uv" publish --trusted-publishing always dist/*

  github:
    name: release
    needs: [version, pypi]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # to make the release
      id-token: write # who attests: this workflow
      attestations: write # to record the provenance
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: "{wheel-*,sdist}"
          path: dist
          merge-multiple: true
      # By name, so that the step fails if the artifact has expired.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: programs
          path: dist
      - name: Write the checksums
        run: cd dist && sha256sum -- * >"$RUNNER_TEMP/SHA256SUMS" && mv "$RUNNER_TEMP/SHA256SUMS" .
      - name: Attest where they come from
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: dist/SHA256SUMS
      - name: Make the release
        run: |
          [[ $VERSION =~ ^[0-9.]+$ ]] || set -- --prerelease
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes --title "Swarmlet $VERSION" "$@" dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          VERSION: ${{ needs.version.outputs.version }}
