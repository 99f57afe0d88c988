#!/usr/bin/env bash
# build_launcher.sh SOURCES OUT PROGRAM...: the static launcher of each PROGRAM (swarmlet, stratoswarm) as OUT/PROGRAM, for the oldest
# processor of the family of TARGETARCH. All at once: zig compiles musl for the first one, which takes a minute. SOURCES has zlib.
here=$(dirname "$(readlink -f "$0")")
. "$here/target.sh"
sources=$1 out=$2; shift 2
mkdir -p "$out" "$work/zlib"
tar -C "$work/zlib" --strip-components=1 -xf "$sources"/zlib_*.orig.tar.*
compile() { "$zig" cc -target "$zig_target" -mcpu="$launcher_cpu" -static -Os -flto -ffunction-sections -fdata-sections "$@"; }
for part in adler32 crc32 inffast inflate inftrees zutil; do
  compile -w -DNO_GZIP -c "$work/zlib/$part.c" -o "$work/$part.o"
done
for program in "$@"; do
  compile -Wall -Wextra -Werror -Wl,--gc-sections -s "-DPROGRAM=\"$program\"" -isystem "$work/zlib" "$here"/launcher/*.c "$work"/*.o \
    -o "$out/$program"
done
