# Sourced after target.sh, by the scripts that link the interpreter and its modules.

# zig hands its linker no word of packed relocations, without which every pointer in a table
# costs 24 bytes: a tenth of the interpreter. So what zig told the linker is said once more, with that word (DT_RELR).
relink() { # PROGRAM LOG [OPTION...] : PROGRAM as the build named it, LOG with what zig said by ZIG_VERBOSE_LINK=1.
  local line
  line=$(grep -F "ld.lld " "$2" | grep -F -- " -o $1 " | tail -n 1)
  [ -n "$line" ] || { printf 'image: nothing tells how %s was linked\n' "$1" >&2; exit 1; }
  # Words of files without blanks, as the linker got them.
  "$zig" ld.lld --pack-dyn-relocs=relr "${@:3}" ${line#*ld.lld }
}

memory_object() { # Prints the path of memory.c's object, for the linker. Without builtins, or its loops would call themselves.
  "$CC" -c -O2 -g0 -fPIC -fomit-frame-pointer -fno-builtin -fvisibility=hidden "$here/memory.c" -o "$work/memory.o" && echo "$work/memory.o"
}
