#!/usr/bin/env bash
# wheel.sh PLATFORM...: builds wheels into wheels/ without Docker, after installing maturin and zig into build/wheel-tools.
# Without LTO=fat it optimises less than a release does, which is faster and makes the library a tenth larger.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=$PWD/build/wheel-tools wanted=(maturin==1.16.0 ziglang==0.15.2)
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${wanted[*]}" ] || ! "$tools/bin/python" -c '' 2>/dev/null; then
  "${PYTHON:-python3}" -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --no-compile "${wanted[@]}"
  echo "${wanted[*]}" >"$tools/installed"
fi
for platform in "$@"; do rm -f wheels/swarmlet-*-"$platform".whl; done
PATH=$tools/bin:$PATH CARGO_PROFILE_RELEASE_LTO=${LTO:-thin} exec wheels/build.sh "$@"
