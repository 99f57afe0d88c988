#!/usr/bin/env bash
# Fetches Caddy for the tests of domains into build/caddy, and prints the variable that names it:
#   eval "$(scripts/caddy.sh)"
# It comes from conda-forge, where there is micromamba: that of Debian 12 is too old. Without it its tests are skipped.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
place=$PWD/build/caddy
[ -x "$place/bin/caddy" ] || ! command -v micromamba >&2 || micromamba create -qy -p "$place" -c conda-forge caddy=2.11.2 >&2
[ ! -x "$place/bin/caddy" ] || printf 'export CADDY=%q\n' "$place/bin/caddy"
