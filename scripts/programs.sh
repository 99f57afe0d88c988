#!/usr/bin/env bash
# programs.sh [PROCESSOR...]: builds, signs and tries the one-file programs for x86_64, arm64 and armv7, or for those that are named;
# `here` is this machine's. Each is made from its image. dist/programs then holds
#   swarmlet-PROCESSOR, stratoswarm-PROCESSOR (none for armv7), each with its .sig
#   stratoswarm-VERSION-PROCESSOR.tar.gz, which has stratoswarm and the agents that it hands out
#   SHA256SUMS, and the links swarmlet and stratoswarm to the programs of this machine
#
#   SWARMLET_SIGNING_KEY  the private key's file (~/.config/swarmlet/signing-key.pem, made at the first time)
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf 'programs: %s\n' "$1"; }
fail() { printf 'programs: %s\n  next: %s\n' "$1" "$2" >&2; exit 2; }

declare -A platforms=([x86_64]=linux/amd64 [arm64]=linux/arm64 [armv7]=linux/arm/v7)
case $(uname -m) in x86_64) native=x86_64 ;; aarch64) native=arm64 ;; armv[78]*) native=armv7 ;; *) native=$(uname -m) ;; esac
[ $# -gt 0 ] || set -- x86_64 arm64 armv7
processors=("${@/#here/$native}")
for processor in "${processors[@]}"; do
  [ -n "${platforms[$processor]:-}" ] || fail "there are no programs for $processor" 'name x86_64, arm64 or armv7'
done
for tool in docker openssl "${PYTHON:-python3}"; do
  command -v "$tool" >/dev/null || fail "$tool was not found" "install it (on Debian: apt-get install docker.io openssl python3)"
done
docker version >/dev/null 2>&1 || fail 'no Docker Engine answers this user' 'start it; or:  sudo make programs'

key=${SWARMLET_SIGNING_KEY:-${XDG_CONFIG_HOME:-$HOME/.config}/swarmlet/signing-key.pem}
public=$(image/sign.sh "$key")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -n 1)
out=dist/programs
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out" && mkdir -p "$out"

try() { # FILE WORDS... : runs a program with nothing of it on this machine
  SWARMLET_UNPACK_DIR=$work/unpacked "$@" >"$work/said" 2>&1 || { cat "$work/said" >&2; fail "$* failed" 'see the lines above'; }
}

build() { # TARGET PROGRAM PROCESSOR WORDS... : the words are tried with the program, in a data directory of their own
  local target=$1 name=$2 processor=$3 file=$out/$2-$3; shift 3
  IMAGE_SAVE=$work/image.tar IMAGE_BUILD_OPTIONS="--build-arg RELEASE_KEY=$public ${IMAGE_BUILD_OPTIONS:-}" \
    scripts/image.sh "$target" "${platforms[$processor]}"
  "${PYTHON:-python3}" image/program.py "$work/image.tar" "$version" "$file"
  image/sign.sh "$key" "$file" "$name" "$version" "$processor"
  [ "$processor" != "$native" ] || ln -s "$name-$processor" "$out/$name"
  if [ "$processor" != "$native" ] && ! SWARMLET_UNPACK_DIR=$work/unpacked "$file" --version >/dev/null 2>&1; then
    say "$name-$processor was not tried: this machine does not run it (apt-get install qemu-user-static binfmt-support)"
    return
  fi
  try "$file" "$@" --data-dir "$work/$name-$processor"
  try "$file" --version
  [ "$(cat "$work/said")" = "$name $version" ] || fail "$file calls itself $(cat "$work/said")" 'make the versions agree (CONTRIBUTING.md)'
  say "$name-$processor runs"
}

for processor in "${processors[@]}"; do build agent swarmlet "$processor" profile-hardware; done
for processor in "${processors[@]}"; do
  [ "$processor" != armv7 ] || continue # cryptography has no wheel for musl there
  build coordinator stratoswarm "$processor" cluster init
  folder=$work/stratoswarm-$version
  rm -rf "$folder" && mkdir "$folder"
  cp "$out"/swarmlet-* "$folder"
  cp "$out/stratoswarm-$processor" "$folder/stratoswarm"
  cp "$out/stratoswarm-$processor.sig" "$folder/stratoswarm.sig"
  tar -C "$work" -czf "$out/stratoswarm-$version-$processor.tar.gz" "stratoswarm-$version"
done
(cd "$out" && sha256sum -- *-* >"$work/sums" && mv "$work/sums" SHA256SUMS)
say "they are in $out, signed by the key $public"
[ ! -e "$out/stratoswarm" ] || say "next: $out/stratoswarm up --at-boot"
