#!/usr/bin/env bash
# image.sh TARGET PLATFORM...: builds a target of Dockerfile.multiarch for each platform, loads it into the engine and
# holds it to its budget. `here` is this machine's platform. Sets up what is missing (base image, buildx) before it compiles anything.
#   agent        stratoswarm/swarmlet:latest      (others: :latest-arm64, :latest-armv7), also as localhost/swarmlet
#   coordinator  stratoswarm/coordinator:latest
#
#   IMAGE_TAG            another name for the image
#   IMAGE_SAVE           a file that gets the last image, as `docker save` writes it
#   IMAGE_BUILD_OPTIONS  more words for `docker buildx build`
set -euo pipefail
cd "$(dirname "$0")/.."

target=$1; shift
case $target in agent) name=stratoswarm/swarmlet ;; coordinator) name=stratoswarm/coordinator ;;
  *) printf 'image: no target %s\n  next: agent or coordinator\n' "$target" >&2; exit 2 ;; esac
case $(uname -m) in x86_64) native=linux/amd64 ;; aarch64) native=linux/arm64 ;; arm*) native=linux/arm/v7 ;; *) native= ;; esac

command -v docker >/dev/null || { printf 'image: no Docker client was found\n  next: apt-get install docker.io\n' >&2; exit 2; }
. scripts/image_lock.sh
scripts/buildx.sh
scripts/image_base.sh debian:trixie-slim
version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -n 1)
revision=$(git rev-parse HEAD 2>/dev/null || true)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

build() { # OPTIONS... : what the builder says goes to the terminal and into a file
  docker buildx build --file Dockerfile.multiarch --target "$target" --platform "$platform" --load --tag "$tag" \
    --build-arg VERSION="$version" --build-arg REVISION="$revision" \
    ${IMAGE_BUILD_OPTIONS:-} "$@" . 2>&1 | tee "$work/said" >&2
}

for platform in "$@"; do
  [ "$platform" = here ] && platform=$native
  short=${platform#linux/} short=${short//\//}
  [ "$platform" = "$native" ] && tag=$name:latest || tag=$name:latest-$short
  tag=${IMAGE_TAG:-$tag} started=$SECONDS
  if ! build; then
    # When the cache lost what an earlier step had made, which a full disk or a killed engine does, that is "not found" here and in
    # every later build. A step that fails says "exit code".
    grep -qE '^ERROR: .*(not found|no such file or directory)' "$work/said" || exit 1
    printf "image: the builder's cache is broken; everything is built anew\n" >&2
    build --no-cache
  fi
  # The name that the commands of an unpublished build print (swarmlet/published.py).
  [ "$target" != agent ] || [ -n "${IMAGE_TAG:-}" ] || docker tag "$tag" "localhost/swarmlet:${tag##*:}"
  printf 'image: %s for %s, built in %d s\n' "$tag" "$platform" $((SECONDS - started))
  saved=${IMAGE_SAVE:-$work/image.tar}
  docker save --output "$saved" "$tag"
  "${PYTHON:-python3}" image/gate.py --platform "$target $platform" --budget "$target" "$saved"
done
