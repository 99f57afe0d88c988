#!/usr/bin/env bash
# sign.sh KEY: prints the public half of the Ed25519 key in the file KEY, which is made if it is missing.
# sign.sh KEY FILE PROGRAM VERSION PROCESSOR: writes FILE.sig, as swarmlet/model/releases.py reads it.
set -euo pipefail
key=$1
hex() { od -An -v -tx1 | tr -d ' \n'; }

if [ ! -e "$key" ]; then
  (umask 077 && mkdir -p "$(dirname "$key")" && openssl genpkey -algorithm ed25519 -out "$key")
  printf 'programs: made the signing key %s; keep it, since devices take only updates that it signed\n' "$key" >&2
fi
public=$(openssl pkey -in "$key" -pubout -outform DER | hex)
# What comes before the 32 bytes of the key names its algorithm (RFC 8410).
[ "${public:0:24}" = 302a300506032b6570032100 ] || { printf 'programs: %s is no Ed25519 key\n' "$key" >&2; exit 2; }
public=${public:24}
[ $# -gt 1 ] || { echo "$public"; exit; }

file=$2
digest=$(sha256sum <"$file")
printf 'swarmlet release 1\nprogram %s\nversion %s\nprocessor %s\nsha256 %s\nsize %d\n' \
  "$3" "$4" "$5" "${digest%% *}" "$(wc -c <"$file")" >"$file.sig"
signature=$(openssl pkeyutl -sign -rawin -inkey "$key" -in "$file.sig" | hex)
printf 'key %s\nsignature %s\n' "$public" "$signature" >>"$file.sig"
