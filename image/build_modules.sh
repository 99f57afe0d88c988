#!/usr/bin/env bash
# build_modules.sh SOURCES PYTHON OUT MODULE...: extension modules that are files of their own, with their libraries inside, for
# TARGETARCH: OUT/MODULE.so and OUT/licenses. SOURCES has Python's sources and the libraries', PYTHON is what build_python.sh left.
here=$(dirname "$(readlink -f "$0")")
. "$here/target.sh"
. "$here/link.sh"
sources=$(readlink -f "$1") python=$(readlink -f "$2") out=$(mkdir -p "$3/licenses" && readlink -f "$3")
shift 3
# A library inside a module is the module's alone: what nothing of it calls is left out.
small="$small -fvisibility=hidden"

mkdir "$work/python"
tar -C "$work/python" --strip-components=1 -xf "$sources"/python3.13_*.orig.tar.* --wildcards '*/Modules/*'
modules=$work/python/Modules
module() { # NAME WORDS... : links one module; what it needs of Python it finds in the interpreter.
  local name=$1; shift
  ZIG_VERBOSE_LINK=1 "$CC" -shared $small -I"$modules" -I"$python/include" -I"$python/include/internal" -DPy_BUILD_CORE_MODULE \
    "$@" "$(memory_object)" -Wl,--gc-sections -s -o "$out/$name.so" 2>"$work/linked" || { tail -n 40 "$work/linked" >&2; exit 1; }
  relink "$out/$name.so" "$work/linked"
}
unpacked() { # NAME PATCHES : goes into a library's source, mended by those of Debian's patches whose names match.
  mkdir "$work/$1" && tar -C "$work/$1" --strip-components=1 -xf "$(ls "$sources/$1"_*.orig.tar.* | head -n 1)"
  cd "$work/$1"
  [ -n "$2" ] || return 0
  tar -xf "$sources/$1"_*.debian.tar.*
  grep -E "$2" debian/patches/series | while read -r name; do
    patch -s -p1 -f <"debian/patches/$name" || { printf 'image: %s does not apply\n' "$name" >&2; exit 1; }
  done
}

build_unicodedata() { module unicodedata "$modules/unicodedata.c"; }
build__zoneinfo() { module _zoneinfo "$modules/_zoneinfo.c"; }
build__multibytecodec() { module _multibytecodec "$modules/cjkcodecs/multibytecodec.c"; }
build__lsprof() { module _lsprof "$modules/_lsprof.c" "$modules/rotatingtree.c"; }

build__bz2() {
  unpacked bzip2 ''
  module _bz2 -I. "$modules/_bz2module.c" blocksort.c huffman.c crctable.c randtable.c compress.c decompress.c bzlib.c
  cp LICENSE "$out/licenses/bzip2"
}

# Without threads, which Python does not ask for. What configure would find out is the same on every target.
build__lzma() {
  unpacked xz-utils liblzma
  local from=src/liblzma
  rm "$from"/*/*_{tablegen,small,mt}.c "$from"/common/{outqueue,hardware_*}.c
  module _lzma -Isrc/common $(printf -- '-I%s ' "$from"/*/) \
    $(printf -- '-DHAVE_%s ' {STDBOOL,STDINT,INTTYPES}_H CHECK_{CRC32,CRC64,SHA256} MF_{HC3,HC4,BT2,BT3,BT4} {EN,DE}CODERS \
      {EN,DE}CODER_{LZMA1,LZMA2,DELTA,X86,POWERPC,IA64,ARM,ARMTHUMB,ARM64,SPARC,RISCV} LZIP_DECODER) \
    "$modules/_lzmamodule.c" "$from"/*/*.c
  cp COPYING.0BSD "$out/licenses/liblzma"
}

# The one library beside libc that a wheel for musl may expect of the system: OUT/lib/libz.so.1.
build_libz() {
  unpacked zlib ''
  mkdir -p "$out/lib"
  "$CC" -shared ${small/-fvisibility=hidden/} -DHAVE_HIDDEN -DHAVE_UNISTD_H -D_LARGEFILE64_SOURCE=1 ./*.c "$(memory_object)" \
    -Wl,-soname,libz.so.1 -s -o "$out/lib/libz.so.1"
}

# What libffi's configure would find out for these three processors on Linux is written here: it would need autotools and a minute.
build__ctypes() {
  unpacked libffi ''
  local target folder files
  case $host in
    x86_64-*) target=X86_64 folder=src/x86 files='ffi64.c ffiw64.c unix64.S win64.S' ;;
    aarch64-*) target=AARCH64 folder=src/aarch64 files='ffi.c sysv.S' ;;
    arm-*) target=ARM folder=src/arm files='ffi.c sysv.S' ;;
  esac
  sed "s/@TARGET@/$target/; s/@HAVE_LONG_DOUBLE@/(__SIZEOF_LONG_DOUBLE__ > 8)/; s/@FFI_EXEC_TRAMPOLINE_TABLE@/0/" \
    include/ffi.h.in >include/ffi.h
  {
    printf '#define %s 1\n' STDC_HEADERS FFI_EXEC_STATIC_TRAMP HAVE_ALLOCA_H HAVE_MEMCPY HAVE_MEMFD_CREATE HAVE_RO_EH_FRAME \
      HAVE_AS_CFI_PSEUDO_OP HAVE_AS_X86_PCREL HAVE_AS_X86_64_UNWIND_SECTION_TYPE HAVE_HIDDEN_VISIBILITY_ATTRIBUTE
    printf '%s\n' '#define EH_FRAME_FLAGS "a"' '#define SIZEOF_SIZE_T __SIZEOF_SIZE_T__' '#define SIZEOF_DOUBLE 8' \
      '#define SIZEOF_LONG_DOUBLE __SIZEOF_LONG_DOUBLE__' '#if __SIZEOF_LONG_DOUBLE__ > 8' '#define HAVE_LONG_DOUBLE 1' '#endif' \
      '#ifdef LIBFFI_ASM' '#define FFI_HIDDEN(name) .hidden name' '#else' \
      '#define FFI_HIDDEN __attribute__((visibility("hidden")))' '#endif'
  } >include/fficonfig.h
  module _ctypes -D_GNU_SOURCE -Iinclude -Isrc -I"$folder" \
    -DHAVE_FFI_PREP_CIF_VAR=1 -DHAVE_FFI_PREP_CLOSURE_LOC=1 -DHAVE_FFI_CLOSURE_ALLOC=1 \
    "$modules"/_ctypes/{_ctypes,callbacks,callproc,stgdict,cfield}.c \
    src/{prep_cif,types,raw_api,java_raw_api,closures,tramp}.c $(printf "$folder/%s " $files)
  cp LICENSE "$out/licenses/libffi"
}

# One file of C, made by programs of this machine. Of Debian's patches only the mended faults. SQLITE_LEVEL is the compiler's
# optimisation: for speed, unless told otherwise.
build__sqlite3() {
  unpacked sqlite3 'CVE-|fix_a_bug'
  (unset CC AR RANLIB; CC=cc ./configure --quiet --disable-tcl --disable-readline && make -s sqlite3.c >/dev/null)
  small=${small/-Os/${SQLITE_LEVEL:--O2}} module _sqlite3 -I. -I"$modules/_sqlite" -DMODULE_NAME='"sqlite3"' \
    -DSQLITE_THREADSAFE=1 -DSQLITE_OMIT_LOAD_EXTENSION -DSQLITE_DQS=0 -DSQLITE_DEFAULT_MEMSTATUS=0 \
    -DSQLITE_LIKE_DOESNT_MATCH_BLOBS -DHAVE_USLEEP=1 -DHAVE_FDATASYNC=1 sqlite3.c "$modules"/_sqlite/*.c
}

# TLS 1.2 and 1.3 as a client or server of today needs them. Without assembler: half a megabyte less, and one recipe for all
# processors. _ssl.so is also _hashlib, so that there is one OpenSSL.
build__ssl() {
  unpacked openssl '^conf-'
  local target=linux-generic32 without
  case $host in x86_64-* | aarch64-*) target=linux-generic64 ;; esac
  without='shared asm apps docs tests module engine dso legacy deprecated comp cmp cms ct ts srp srtp dtls quic ssl3 tls1 tls1_1
    http ocsp rfc3779 async afalgeng autoload-config ui-console sslkeylog ssl-trace multiblock nextprotoneg psk gost sctp thread-pool
    argon2 aria bf blake2 camellia cast cmac des dh dsa ec2m idea md4 mdc2 ocb rc2 rc4 rmd160 seed siv sm2 sm3 sm4 siphash whirlpool
    ml-dsa ml-kem slh-dsa'
  # What its tables of algorithms name is linked, whoever needs it: TLS neither writes keys nor uses these.
  sed -i '/include "encoders.inc"/d' providers/{base,deflt}prov.c
  sed -i -E '/NAMES_(X|ED)448,.*_functions,$/{N;d}; /NAMES_(X|ED)448/d; /AES_.*_(OFB|CFB.?|XTS|CCM|CTS|WRAP.*),/d; /CBC_HMAC/,/capable/d
    /NAMES_(GMAC|KMAC|SSKDF|PKCS12KDF|SSHKDF|X963KDF|KBKDF|X942KDF|KRB5KDF|HASH_DRBG|HMAC_DRBG,|TEST_RAND)/d
    /HMAC_DRBG_KDF/,/functions/d' providers/defltprov.c
  sed -i -E '/^DECODER.*(msblob|pvk|X448|ED448)/d' providers/decoders.inc
  # No TLS server of today insists on curve 448, whose tables are large: what is asked for it fails.
  for file in crypto/ec/curve448/{,*/}*.c; do : >"$file"; done
  printf 'int ossl_%s(void) { return 0; }\n' x448{,_public_from_private} ed448_{public_from_private,sign,verify,pubkey_verify} \
    >crypto/ec/curve448/curve448.c
  CFLAGS="$small" ./Configure "$target" $(printf -- 'no-%s ' $without) --prefix=/usr --openssldir=/etc/ssl --libdir=lib \
    >"$work/log" 2>&1 && make -s -j"$(nproc)" build_generated libssl.a libcrypto.a >>"$work/log" 2>&1 ||
    { tail -n 40 "$work/log" >&2; exit 1; }
  # Python asks for each version's own method unless it is told that there is none, and for DH in any case.
  sed -i -E '/^#if defined\(MS_WINDOWS\) && defined\(_DEBUG\)/,/^#endif/{/^#/d; s/unavailable on .* build/this OpenSSL has no DH/}
    /f = _Py_fopen_obj\(filepath/,/Py_RETURN_NONE/d; s/= ERR_func_error_string\(errcode\)/= NULL/' "$modules"/_{ssl,hashopenssl}.c
  module _ssl -Iinclude $(printf -- '-DOPENSSL_NO_%s_METHOD ' TLS1 TLS1_1 TLS1_2) "$modules/_ssl.c" "$modules/_hashopenssl.c" \
    libssl.a libcrypto.a
  ln -s _ssl.so "$out/_hashlib.so"
  cp LICENSE.txt "$out/licenses/openssl"
  # Mozilla's authorities as Debian packs them, and none that this machine trusts beside them.
  find /usr/share/ca-certificates/mozilla -name '*.crt' -print0 | sort -z | xargs -0 cat >"$out/cert.pem"
  cp /usr/share/doc/ca-certificates/copyright "$out/licenses/ca-certificates"
}

for name in "$@"; do (cd "$work" && "build_$name"); done
