# Sourced by the scripts that compile CPython, for the image and for its profile: both must compile the same code.
# Reads `here` and `sources`.

# Unless it is told, a cross build dispatches bytecode by a switch, and hashes strings by FNV, in which collisions are easily made.
python_options='--with-computed-gotos --with-hash-algorithm=siphash13 --enable-ipv6 --disable-test-modules --without-doc-strings
  --without-ensurepip --without-mimalloc --without-readline --with-system-libmpdec=no
  --with-builtin-hashlib-hashes=md5,sha1,sha2,sha3,blake2'

unpack_python() { # FOLDER : goes into CPython's source, FOLDER/python.
  mkdir "$1/python" && tar -C "$1/python" --strip-components=1 -xf "$sources"/python3.13_*.orig.tar.*
  tar -C "$1" -xf "$sources"/python3.13_*.debian.tar.*
  cd "$1/python"
  # Of Debian's patches only the mended faults; the others move files about for a Debian system.
  grep -E '^(CVE-|dict-use-after-free|traverse-managed-dicts|gchead-alignment)' "$1/debian/patches/series" |
    while read -r name; do
      patch -s -p1 -f <"$1/debian/patches/$name" || { printf 'image: %s does not apply\n' "$name" >&2; exit 1; }
    done
  # A second copy of the runtime's state serves only programs that embed Python: 280 kB in the file, and as much memory.
  sed -i -E 's/memcpy\((runtime|interp), &initial.*/Py_FatalError("this Python has no second interpreter");/
    s/&initial._main_interpreter._initial_thread/\&(_PyThreadStateImpl)_PyThreadStateImpl_INIT/' Python/pystate.c
  cat "$here/zipimport_patch.py" >>Lib/zipimport.py
}
