"""Commands that copy files into a replica or out of it. They run inside the replica, with its rights only.

Each command first prints ``folder`` on a line when the path is an existing folder, else ``name``; then a tar
archive passes. It goes on after a file that it cannot copy, names that on a line of its errors, and then
exits with 1. It treats what is there as ``cp -r`` does: a file keeps its owner and mode, a folder too. Pure.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from typing import Final

from swarmlet.model.workload import Kind

#: Messages carry only text: U+EF80 to U+EFFF in a path stand for the bytes 80 to FF that are no UTF-8.
_BYTES: Final = 0xEF00
_STANDS_FOR_BYTE: Final = re.compile("[\uef80-\uefff]")

_PYTHON: Final = """
import io, os, shutil, stat, sys, tarfile
way, path, *brought = (os.fsdecode(bytes.fromhex(word)) for word in sys.argv[1:])
path = os.path.expanduser(path) if path.startswith("~/") else path
brought, failed, last = {os.path.abspath(place) for place in brought}, [], []

def complain(name, why):
    why = (getattr(why, "strerror", None) or str(why)).lower()
    sys.stderr.buffer.write(os.fsencode(f"{name}: {why}".replace("\\n", "?")) + b"\\n")
    failed.append(name)

def put(archive, one, to):
    there = os.path.lexists(to)
    if ".." in one.name.split("/") or one.name.startswith("/"):
        raise OSError("it leads out of the folder")
    if one.isdir():
        if there and not os.path.isdir(to):
            raise OSError("it is there, and is no folder")
        os.makedirs(to, one.mode & 0o755 | 0o700, exist_ok=True)
    elif os.path.isdir(to) and not (one.issym() and os.path.islink(to) and to not in brought):
        raise OSError("it is there, and is a folder")
    elif one.isreg():
        if there and not os.path.isfile(to):
            raise OSError("it is there, and is no file")
        with open(to, "wb", opener=lambda name, flags: os.open(name, flags, one.mode & 0o755)) as file:
            shutil.copyfileobj(archive.extractfile(one), file)
        if not there:
            os.utime(to, (one.mtime, one.mtime))
    elif one.islnk() and ".." not in one.linkname.split("/"):
        shutil.copy(os.path.join(to.removesuffix(one.name), one.linkname.lstrip("/")), to)
    elif one.issym() or one.isfifo():
        if there:
            os.unlink(to)
        os.symlink(one.linkname, to) if one.issym() else os.mkfifo(to, one.mode & 0o755)
    else:
        raise OSError("it is neither a file nor a folder")

def unpack():
    is_folder = os.path.isdir(path)
    place = path if is_folder else os.path.dirname(path.rstrip("/")) or "."
    if not os.path.isdir(place):
        sys.exit(f"there is no folder {place}")
    print("folder" if is_folder else "name", flush=True)
    lost = ()
    with tarfile.open(fileobj=sys.stdin.buffer, mode="r|", bufsize=65536) as archive:
        while one := archive.next():
            archive.members.clear()
            try:
                if not one.name.startswith(lost):
                    put(archive, one, os.path.join(os.path.realpath(place), one.name))
            except OSError as failure:
                complain(os.path.normpath(os.path.join(place, one.name)), failure)
                lost += (one.name + "/",) if one.isdir() else ()

def header(one):
    sys.stdout.buffer.write(one.tobuf(tarfile.GNU_FORMAT))

def send(file, one):
    one.size = os.fstat(file.fileno()).st_size
    if one.size <= 65536:  # files of /proc and /sys claim no bytes or one page
        content = bytearray()
        while data := file.read(65536):
            content += data
            if len(content) > 1 << 24:
                raise OSError("it has no size, and more than 16 MB")
        file, one.size = io.BytesIO(content), len(content)
    left = one.size
    header(one)
    try:
        while left and (data := file.read(min(left, 65536))):
            left -= sys.stdout.buffer.write(data)
        if left:
            raise OSError("it became shorter while it was read, and its copy ends in zeros")
    finally:
        for at in range(0, left, 65536):
            sys.stdout.buffer.write(bytes(min(left - at, 65536)))
        sys.stdout.buffer.write(bytes(-one.size % 512))

def add(source, name, follow):
    status, one = os.stat(source, follow_symlinks=follow), tarfile.TarInfo(name)
    mode = status.st_mode
    one.mode, one.mtime = stat.S_IMODE(mode), max(int(status.st_mtime), 0)
    if stat.S_ISDIR(mode):
        one.type = tarfile.DIRTYPE
        header(one)
        return [(os.path.join(source, entry), f"{name}/{entry}") for entry in sorted(os.listdir(source))]
    if stat.S_ISREG(mode):
        with open(source, "rb") as file:
            send(file, one)
    elif stat.S_ISLNK(mode):
        one.type, one.linkname = tarfile.SYMTYPE, os.readlink(source)
        last.append(one)
    elif stat.S_ISFIFO(mode):
        one.type = tarfile.FIFOTYPE
        last.append(one)
    else:
        raise OSError("it is a socket" if stat.S_ISSOCK(mode) else "it is a device")
    return []

def pack():
    os.stat(path)
    if not (os.path.isfile(path) or os.path.isdir(path)):
        sys.exit(f"{path} is neither a file nor a folder")
    print("folder" if os.path.isdir(path) else "name", flush=True)
    pending = [(path, os.path.basename(os.path.abspath(path)) or "root")]
    while pending:
        source, name = pending.pop()
        try:
            pending += reversed(add(source, name, source == path or os.path.abspath(source) in brought))
        except OSError as failure:
            complain(source, failure)
    for one in last:
        header(one)
    sys.stdout.buffer.write(bytes(1024))

try:
    unpack() if way == "in" else pack()
except (OSError, tarfile.TarError) as failure:
    complain(path, failure)
sys.exit(1 if failed else 0)
"""
#: Splits a path into "$d" and the name there, "$n", by the shell alone, as small images have no dirname.
_APART: Final = """
case $1 in "~/"*) p=${HOME:-.}/${1#??}; shift; set -- "$p" "$@" ;; esac
p=$1; while [ "$p" != / ] && [ "${p%/}" != "$p" ]; do p=${p%/}; done
case $p in /) d=/ n=. ;; /*) d=${p%/*}/ n=${p##*/} ;; */*) d=./${p%/*} n=${p##*/} ;; *) d=. n=$p ;; esac
fail() { printf '%s\\n' "$1" >&2; code=1; }
"""
#: tar would replace what is there, with its owner and mode. So it unpacks into a folder of its own, and
#: ``merge`` moves what is new and writes into what exists. The subshell outlives a kill, and clears up.
_INTO: Final = """
merge() {
  for from in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    [ -e "$from" ] || [ -h "$from" ] || continue
    to=$2/${from##*/}
    if [ ! -e "$to" ] && [ ! -h "$to" ]; then mv "$from" "$to" || code=1
    elif [ -d "$from" ] && [ ! -h "$from" ]; then
      if [ -d "$to" ]; then merge "$from" "$to"; else fail "${to#./}: it is there, and is no folder"; fi
    elif [ -d "$to" ] && { [ ! -h "$to" ] || [ ! -h "$from" ]; }; then
      fail "${to#./}: it is there, and is a folder"
    elif [ -h "$from" ] || [ -p "$from" ]; then rm -f "$to" && mv "$from" "$to" || code=1
    elif [ -f "$to" ]; then cat "$from" > "$to" || code=1
    else fail "${to#./}: it is there, and is no file"; fi
  done
}
if [ -d "$1" ]; then cd -P "$d/$n" && echo folder
elif [ -d "$d" ]; then cd -P "$d" && echo name
else d=${d#./}; fail "there is no folder ${d%/}"; false; fi || exit 1
for tool in cat mkdir mv rm; do command -v $tool > /dev/null || exec tar -xf -; done
stage=./.stratoswarm-$$.part code=0
mkdir "$stage" 2> /dev/null || { stage=/tmp/$stage; mkdir "$stage" 2> /dev/null; } || exec tar -xf -
(
  trap '' PIPE
  (cd "$stage" && exec tar -xf -) || code=1
  if kill -0 $$ 2> /dev/null; then merge "$stage" .; fi
  rm -rf "$stage"
  exit $code
)
exit $?
"""
#: Further arguments are links in the folder, which come once more as folders.
#: GNU tar would read a backslash in a name as an escape. It reads as many bytes as a file claims, which is
#: wrong in /proc and /sys: such a file is written elsewhere first.
_OUT: Final = """
export TAR_OPTIONS=--no-unquote
in_kernel() ( cd -P "$1" 2> /dev/null && case $PWD/ in /proc/* | /sys/*) ;; *) false ;; esac )
claims_nothing() { [ ! -s "$1" ] && { IFS= read -r line || [ -n "$line" ]; } 2> /dev/null < "$1"; }
if in_kernel "$1"; then fail "$1 is a folder of the kernel, whose files are copied only one by one"
elif [ -d "$1" ]; then
  shift; for volume; do shift; set -- "$@" "./$n/$volume/."; done
  cd -P "$d" && echo folder && exec tar -cf - "./$n/." "$@"
elif [ -f "$1" ] && { in_kernel "$d" || claims_nothing "$1"; }; then
  for stage in /dev/shm /tmp .; do
    stage=$stage/.stratoswarm-$$.part; mkdir "$stage" 2> /dev/null && break
  done
  cat < "$1" > "$stage/$n" && echo name && (cd "$stage" && exec tar -cf - "./$n")
  code=$?; rm -rf "$stage"; exit $code
elif [ -f "$1" ]; then cd -P "$d" && echo name && exec tar -chf - "./$n"
elif [ -e "$1" ]; then fail "$1 is neither a file nor a folder"
else fail "$1: no such file or directory"; fi
exit 1
"""
#: Turns the octal escapes of an argument into bytes; the dot keeps line ends.
_UNESCAPE: Final = """p=$(printf '%b.' "$1"); shift; set -- "${p%.}" "$@" """


def as_text(path: str) -> str:
    """Return a path as messages carry it, also when its bytes are no UTF-8."""
    if _STANDS_FOR_BYTE.search(path):  # such a character travels as its bytes
        path = _STANDS_FOR_BYTE.sub(lambda found: found[0].encode().decode("ascii", "surrogateescape"), path)
    return re.sub("[\udc80-\udcff]", lambda found: chr(ord(found[0]) - 0xDC00 + _BYTES), path)


def as_bytes(text: str) -> bytes:
    """Return the bytes of a path that :func:`as_text` has made."""
    escaped = _STANDS_FOR_BYTE.sub(lambda found: chr(ord(found[0]) - _BYTES + 0xDC00), text)
    return escaped.encode("utf-8", "surrogateescape")


def commands(
    kind: Kind, path: str, python: str, *, into: bool, brought: Iterable[str] = ()
) -> tuple[tuple[str, ...], ...]:
    """Return the commands that copy to ``path`` or from it inside a replica, the best first.

    Args:
        kind: The kind of its workload. Only a process may read this agent's ``python``.
        path: Relative to the working directory of the replica's commands, or absolute; see :func:`as_text`.
        python: The interpreter of this agent.
        into: Whether to copy into the replica.
        brought: Where a process has its volumes. These links are copied as the folders that they stand for.
    """
    script, word = _APART + (_INTO if into else _OUT), path
    if _STANDS_FOR_BYTE.search(path):
        script, word = _UNESCAPE + script, "".join(f"\\0{byte:03o}" for byte in as_bytes(path))
    by_shell: tuple[str, ...] = ("sh", "-c", script, "sh", word)
    if kind.needs_engine:
        return (by_shell,)
    places = [place.strip("/") for place in brought]
    folder = f"{posixpath.normpath(path)}/".removeprefix("./")
    by_shell += tuple(place.removeprefix(folder) for place in places if place.startswith(folder))
    words = ("in" if into else "out", path, *places)
    # If this agent is installed in a user's home, no workload can run its interpreter.
    return (python, "-I", "-S", "-c", _PYTHON, *(as_bytes(word).hex() for word in words)), by_shell


def missing_folder(line: str) -> str | None:
    """Return the folder that a command did not find. All versions write this error line alike."""
    found = re.fullmatch("there is no folder (.*)", line)
    return found[1] if found else None
