#!/usr/bin/env bash
# build_python.sh SOURCES OUT: CPython with every wanted extension module built in, for the target of TARGETARCH.
# Leaves OUT/bin/python3, OUT/library (the standard library's source), OUT/include (for the extensions of others),
# OUT/builtin.txt (the modules built in), OUT/triplet.txt (the platform in the names of extensions) and OUT/licenses.
here=$(dirname "$(readlink -f "$0")")
. "$here/target.sh"
. "$here/link.sh"
. "$here/python_source.sh"
sources=$(readlink -f "$1") out=$(mkdir -p "$2" && readlink -f "$2")

# zlib: zipimport reads the library through it.
mkdir "$work/zlib" && tar -C "$work/zlib" --strip-components=1 -xf "$sources"/zlib_*.orig.tar.*
(cd "$work/zlib" && CFLAGS="${small/-Os/-O2}" ./configure --static --prefix="$work/prefix" >/dev/null && make -s -j"$(nproc)" libz.a \
  && install -D -t "$work/prefix/include" zlib.h zconf.h && install -D -t "$work/prefix/lib" libz.a)

mkdir "$work/malloc" && tar -C "$work/malloc" --strip-components=1 -xf "$sources"/wasi-libc_*.orig.tar.*
"$CC" -c -O2 -g0 -fPIC -fomit-frame-pointer -fno-builtin -I"$work/malloc" "$here/allocator.c" -o "$work/allocator.o"
memory=$(memory_object)

unpack_python "$work"

# A program that names the minute of its build is never built twice the same.
sed -i 's/define DATE __DATE__/define DATE "Jan  1 2026"/; s/define TIME __TIME__/define TIME "00:00:00"/' Modules/getbuildinfo.c

# configure does not know musl by zig's headers, and the interpreter would not load what wheels name *.cpython-313-HOST.so.
printf '#undef linux\nPLATFORM_TRIPLET=%s\n' "$host" >Misc/platform_triplet.c

# TLS and its hashes are the native extension's, SQLite the coordinator's; the rest is for desktops or other systems.
without='_ssl _hashlib _sqlite3 _bz2 _lzma _ctypes _tkinter _curses _curses_panel _dbm _gdbm readline nis
  unicodedata _zoneinfo _interpreters _interpchannels _interpqueues _multibytecodec _codecs_cn _codecs_hk _codecs_iso2022 _codecs_jp _codecs_kr _codecs_tw _uuid _lsprof'
export MODULE_BUILDTYPE=static ac_cv_file__dev_ptmx=yes ac_cv_file__dev_ptc=no
export ac_cv_posix_semaphores_enabled=yes ac_cv_broken_sem_getvalue=no ac_cv_working_tzset=yes
for module in $without; do export "py_cv_module_$module=n/a"; done
CFLAGS="$small" CPPFLAGS="-I$work/prefix/include" OPT= \
LDFLAGS="-dynamic -pie -flto -Os -Wl,--gc-sections -s -L$work/prefix/lib" \
ZLIB_CFLAGS="-I$work/prefix/include" ZLIB_LIBS="-L$work/prefix/lib -lz" \
./configure --quiet --prefix=/usr --host="$host" --build="$(gcc -dumpmachine)" --with-build-python=python3.13 $python_options
grep -q "^SOABI=.*-$host\$" Makefile || { printf 'image: the interpreter would not be one for %s\n' "$host" >&2; exit 1; }

# The hot functions of the profile (train_python.sh) are compiled for speed, all others for size. Hot calls are inlined
# less than by default, for size too.
tar -C "$work" -xf "$here/python_profile.tar.xz"
inlining=-hot-callsite-threshold=500
sed 's/.*/-mllvm -force-remove-attribute=&:minsize/' "$work/hot.txt" >"$work/hot.options"
fast="-O2 -fomit-frame-pointer -ftls-model=initial-exec -fprofile-instr-use=$work/counts.profdata -mllvm $inlining"
fast+=" -mllvm -force-attribute=minsize @$work/hot.options"
# Modules inside the interpreter need no columns either: nobody has the source to point into.
PYTHONOPTIMIZE=2 PYTHONNODEBUGRANGES=1 ZIG_VERBOSE_LINK=1 make -s -j"$(nproc)" python EXTRA_CFLAGS="$fast" \
  LINKCC="$CC $memory $work/allocator.o" >"$work/make.log" 2>&1 || { tail -n 60 "$work/make.log" >&2; exit 1; }

# Wheels find libz.so.1 in the interpreter's own folder of libraries, wherever a one-file program was unpacked.
relink python "$work/make.log" --mllvm="$inlining" --rpath '$ORIGIN/../lib'
install -D python "$out/bin/python3"
mkdir -p "$out/include" && cp -r Include/. pyconfig.h "$out/include/"
sed -n 's/^ *{"\([^"]*\)", .*/\1/p' Modules/config.c | sort >"$out/builtin.txt"
echo "$host" >"$out/triplet.txt"
cp -r Lib "$out/library"
rm -rf "$out"/library/{test,idlelib,turtledemo,ensurepip,lib2to3,tkinter}
install -D -m 644 LICENSE "$out/licenses/cpython"
install -D -m 644 "$work/zlib/LICENSE" "$out/licenses/zlib"
