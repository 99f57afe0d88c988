#!/usr/bin/env bash
# train_python.sh SOURCES OUT: counts which branches CPython takes, for build_python.sh. `make python-profile` runs it.
# Leaves OUT/python_profile.tar.xz with the counts and the names of the hot functions.
# The counts belong to the source, not to a processor or a C library, so one profile serves every target.
# Debian's clang compiles here, because zig lacks the library that counts.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
sources=$(readlink -f "$1") out=$(mkdir -p "$2" && readlink -f "$2")
. "$here/python_source.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

apt-get update -qq && apt-get install -y -qq --no-install-recommends clang-19 llvm-19 libclang-rt-19-dev zlib1g-dev >/dev/null
unpack_python "$work"
export LLVM_PROFILE_FILE=/dev/null
CC=clang-19 MODULE_BUILDTYPE=static OPT= CFLAGS="-DNDEBUG -O1 -fwrapv -w -fprofile-instr-generate" \
  LDFLAGS=-fprofile-instr-generate ./configure --quiet $python_options
make -s -j"$(nproc)" python pybuilddir.txt

export LLVM_PROFILE_FILE=$work/counts/%m.profraw PYTHONHASHSEED=0
# The tests by which CPython trains its own releases. Those of modules that are not built here fail, and count all the same.
./python -m test --pgo -j"$(nproc)" --timeout 600 || true
# What those do little of: starts, and imports from a zip.
./python -m compileall -q -b -x 'test|idlelib' Lib
(cd Lib && find . -name '*.pyc' -not -path '*__pycache__*' | sort | ../python -c '
import sys, zipfile
with zipfile.ZipFile(sys.argv[1], "w", zipfile.ZIP_DEFLATED) as archive:
    for name in sys.stdin.read().split():
        archive.write(name)' "$work/library.zip")
for _ in $(seq 150); do
  PYTHONPATH=$work/library.zip ./python -c 'import argparse, asyncio, dataclasses, json, logging, pathlib, typing'
done
cd "$work"
llvm-profdata-19 merge --output counts.profdata counts/*.profraw
# Hot is what has a block that ran 10,000 times: such blocks are 99.9 % of all that ran. Lines are "FILE:NAME, max count = N".
llvm-profdata-19 show --topn=100000 counts.profdata |
  awk '/max count/ && $NF >= 10000 { gsub(/.*:|,$/, "", $1); print $1 }' | sort -u >hot.txt
XZ_OPT=-9e tar --mtime=@0 -cJf "$out/python_profile.tar.xz" counts.profdata hot.txt
