#!/usr/bin/env bash
# add_key.sh LAYER KEY: puts the public release key, if there is one, into a layer that assemble.py made, with that layer's date.
set -euo pipefail
[ -n "$2" ] || exit 0
folder=$1/usr/lib/swarmlet
printf '%s\n' "$2" >"$folder/release.pub"
touch --reference "$folder/app.zip" "$folder/release.pub" "$folder"
