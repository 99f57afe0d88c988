#!/usr/bin/env bash
# Fetches restic and SeaweedFS for the tests of off-site copies into build/restic, and prints the variable that names them:
#   eval "$(scripts/restic.sh)"
# They come from conda-forge, where there is micromamba: Debian 12's restic is too old. Without them those tests are skipped.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
place=$PWD/build/restic
[ -x "$place/bin/weed" ] || ! command -v micromamba >&2 || micromamba create -qy -p "$place" -c conda-forge restic=0.18 seaweedfs >&2
[ ! -x "$place/bin/weed" ] || printf 'export RESTIC_TOOLS=%q\n' "$place/bin"
