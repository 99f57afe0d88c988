"""Lays out the root file system of an image as three layers, the one that changes least first.

Usage: assemble.py agent|coordinator INPUT OUT, where INPUT holds what the stages before made:
python/ (bin, library, builtin.txt, triplet.txt), packages/, app/swarmlet, native.so, musl/ (as unpacked),
launcher and modules/ of the interpreter; for the agent also shell/, for the coordinator coordinator/.
"""

from __future__ import annotations

import _imp
import fnmatch
import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

from modules import Source, reachable, sources, unknown, without
from pack import LOADER, pack

HERE = Path(__file__).parent
# 2026-01-01: no file says when it was built, or two builds would differ.
EPOCH = int(os.environ.get("SOURCE_DATE_EPOCH", "1767225600"))
HOME = "usr/lib/swarmlet"
MAIN = """\
import sys
sys.path.insert(1, sys.base_prefix + "/lib/swarmlet/packages.zip")
from swarmlet import start
{start}
"""
# `stratoswarm up` starts its node with the first argument that swarmlet/system/installation.py names.
STARTS = {
    "agent": "start.swarmlet()",
    "coordinator": """\
if sys.argv[1:2] == ["--as-swarmlet"]:
    del sys.argv[1]
    start.swarmlet()
start.stratoswarm()""",
}
# A wheel's module looks for the libraries that came with it in a folder beside its package.
WHEEL_LIBRARIES = re.compile(rb"\$ORIGIN(/\.\.)*/[\w.-]+\.libs")
USERS = "root:x:0:0:root:/:/{program}\nswarmlet:x:10001:10001:Swarmlet:/data:/{program}\n"
GROUPS = "root:x:0:\nswarmlet:x:10001:\n"
FOLDERS = {
    "tmp": 0o1777,
    "data": 0o700,
    "config": 0o755,
    "run": 0o755,
    "usr/lib/python3.13/lib-dynload": 0o755,
}
OWNED = ("data",)
# What people's programs find beside what the agent reaches; its own interpreter does not look there (-S).
PEOPLE = "usr/lib/python3.13/site-packages"
# Where the programs' own interpreter finds extension modules, and those that the agent needs: for deltas.
OWN_MODULES, AGENT_MODULES = "usr/lib/python3.13/lib-dynload", ("_lzma",)
# They are in the interpreter by other names (_frozen_importlib).
BOOTSTRAP = ("importlib._bootstrap", "importlib._bootstrap_external")
# What stands in for modules that the interpreter itself asks for is beside its library.
OWN = ("encodings", "_pyrepl")
REST = "usr/lib/python3.13/library.zip"
USER = 10001


def listed(text: str) -> set[str]:
    """Return the names of ``stdlib.txt``."""
    return {line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")}


def agreed(found: Iterable[str], reviewed: Iterable[str]) -> None:
    """End the build when the library's reachable modules are others than the reviewed ones."""
    missing, surplus = sorted(set(found) - set(reviewed)), sorted(set(reviewed) - set(found))
    if surplus:
        print(
            f"image: image/stdlib.txt lists what nothing reaches any more: {' '.join(surplus)}",
            file=sys.stderr,
        )
    if missing:
        sys.exit(
            "image: modules of the standard library are reachable that image/stdlib.txt does not list:\n  "
            + "\n  ".join(missing)
            + "\n  next: add those lines to image/stdlib.txt, or say in image/manifest.toml why one stays out"
        )


def member(name: str, source: Source) -> str:
    """Return the path of a module inside a zip."""
    return name.replace(".", "/") + ("/__init__.py" if source.package else ".py")


def members(names: Iterable[str], known: Mapping[str, Source]) -> dict[str, bytes]:
    """Return the sources of ``names`` by their paths inside a zip."""
    return {member(name, known[name]): known[name].path.read_bytes() for name in names}


def settings(triplet: str) -> dict[str, bytes]:
    """Return the module that sysconfig reads: without a compiler in the image there is little to say."""
    abi = f"cpython-313-{triplet}"
    values = {"EXT_SUFFIX": f".{abi}.so", "SOABI": abi, "MULTIARCH": triplet, "TZPATH": "/usr/share/zoneinfo"}
    return {f"_sysconfigdata__linux_{triplet}.py": f"build_time_vars = {values!r}\n".encode()}


def nothing_lacks(lacking: Mapping[str, str]) -> None:
    """End the build when Swarmlet imports a package that no lock file brings."""
    if lacking:
        sys.exit(
            "image: packages are imported that the image would not have:\n  "
            + "\n  ".join(f"{package}, by {module}" for package, module in lacking.items())
            + "\n  next: add them to image/packages.lock, or say in image/manifest.toml why they stay out"
        )


class Layer:
    """A folder that becomes a layer."""

    def __init__(self, root: Path) -> None:
        self.root = root
        root.mkdir(parents=True)

    def put(self, path: str, source: Path | bytes, mode: int = 0o644) -> None:
        """Write one file."""
        to = self.root / path
        to.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(source, bytes):
            to.write_bytes(source)
        else:
            shutil.copyfile(source, to)
        to.chmod(mode)

    def link(self, path: str, target: str) -> None:
        """Write one symbolic link."""
        to = self.root / path
        to.parent.mkdir(parents=True, exist_ok=True)
        to.symlink_to(target)

    def zip(
        self,
        path: str,
        content: Mapping[str, bytes],
        files: Mapping[str, bytes] | None = None,
        *,
        has_lines: bool = True,
    ) -> None:
        """Write one zip of modules, and of files that they read."""
        to = self.root / path
        to.parent.mkdir(parents=True, exist_ok=True)
        pack(to, content, files, annotated=not path.startswith(HOME), has_lines=has_lines)
        subprocess.run(["advzip", "-z", "-q", "-3", to], check=True)  # -4: 1 % less, in 20 times the time
        to.chmod(0o644)

    def extension(self, content: dict[str, bytes], module: str, source: Path) -> None:
        """Write a shared object, and into ``content`` the module that loads it."""
        path = f"{HOME}/{module}.so"
        above = b"$ORIGIN/.."
        self.put(path, WHEEL_LIBRARIES.sub(lambda old: above.ljust(len(old[0]), b"/"), source.read_bytes()))
        content[module.replace(".", "/") + ".py"] = LOADER.format(path=path.removeprefix("usr")).encode()

    def close(self) -> None:
        """Give everything one date."""
        for path in sorted(self.root.rglob("*"), reverse=True):
            os.utime(path, (EPOCH, EPOCH), follow_symlinks=False)
        os.utime(self.root, (EPOCH, EPOCH))


def base(layer: Layer, given: Path, library: Mapping[str, bytes], program: str) -> None:
    """The C library, the interpreter and its library, and what a bare root file system must have."""
    loader = next(path for path in sorted((given / "musl").rglob("ld-musl-*")) if path.parent.name == "lib")
    layer.put(f"lib/{loader.name}", next((given / "musl/usr/lib").rglob("libc.so")), 0o755)
    layer.put("usr/bin/python3", given / "python/bin/python3", 0o755)
    layer.zip("usr/lib/python313.zip", library)
    layer.put("etc/passwd", USERS.format(program=program).encode())
    layer.put("etc/group", GROUPS.encode())
    for name, mode in FOLDERS.items():
        (layer.root / name).mkdir(parents=True, exist_ok=True)
        (layer.root / name).chmod(mode)
    for name in OWNED:
        os.chown(layer.root / name, USER, USER)
    layer.put("usr/share/licenses.txt", licenses(given))


def extend(layer: Layer, modules: Path, own: Collection[str]) -> None:
    """The interpreter's extension modules that are files; all but ``own`` are for people's programs alone."""
    for module in sorted(modules.glob("*.so")):
        folder = OWN_MODULES if module.stem in own else PEOPLE
        if module.is_symlink():
            layer.link(f"{folder}/{module.name}", str(module.readlink()))
        else:
            layer.put(f"{folder}/{module.name}", module)


def rest(known: Mapping[str, Source], found: set[str], left_out: Iterable[str]) -> tuple[set[str], set[str]]:
    """Return the modules beside ``found``: those of its packages, which stay with them, and the others."""
    left_out = [name for pattern in left_out for name in fnmatch.filter(known, pattern) or [pattern]]
    more = {name for name in known if name not in found and not without(name, left_out)}
    inside = {name for name in more if name.partition(".")[0] in found}
    return inside, more - inside


def shell(layer: Layer, given: Path) -> None:
    """The shell and its commands, where a script looks for them; most are one program by many names."""
    for program in sorted((given / "bin").iterdir()):
        layer.put(f"usr/bin/{program.name}", program, 0o755)
    for name in (given / "commands.txt").read_text(encoding="ascii").split():
        layer.link(f"usr/bin/{name}", "toybox")
    layer.link("usr/bin/sh", "dash")
    layer.link("bin", "usr/bin")


def licenses(given: Path) -> bytes:
    """Return the licences of everything that is shipped, one after another."""
    files = {"CPython": given / "python/licenses/cpython", "zlib": given / "python/licenses/zlib"}
    files["musl"] = given / "musl/usr/share/doc/musl/copyright"
    files["crates of the native extension"] = given / "crates.txt"
    for folder in ("shell", "modules", "packages", "coordinator"):
        files |= {path.name: path for path in sorted((given / folder).glob("licenses/*"))}
    parts = [
        b"==== " + name.encode() + b"\n" + path.read_bytes().strip() + b"\n" for name, path in files.items()
    ]
    return b"\n".join(parts)


def data(names: Iterable[str], folder: Path) -> dict[str, bytes]:
    """Return the files of the manifest's ``data`` that ``folder`` has, by their paths inside a zip."""
    files = (path for name in names for path in sorted((folder / name).rglob("*")) if path.is_file())
    return {str(path.relative_to(folder)): path.read_bytes() for path in files}


def find_plugins_in_zip(content: dict[str, bytes]) -> None:
    """Let Apprise, if it is among ``content``, list its plugins where they are no files of a folder."""
    name, listing = "apprise/manager.py", b"in os.listdir(module_path):"
    if name not in content:
        return
    if content[name].count(listing) != 1:
        sys.exit(f"image: {name} lists its plugins in another way\n  next: change image/assemble.py")
    in_zip = b'in [one.name for one in __import__("pkgutil").iter_modules([module_path])]:'
    content[name] = content[name].replace(listing, in_zip)


def extensions(folders: Iterable[Path]) -> dict[str, Path]:
    """Return the shared objects of packages by the names under which they are imported."""
    found = {}
    for folder in folders:
        for path in sorted(folder.rglob("*.so")):
            inside = path.relative_to(folder)
            found[".".join((*inside.parts[:-1], path.name.split(".")[0]))] = path
    return found


def roots(
    target: Mapping[str, Any], library: Mapping[str, Any], known: Mapping[str, Source], built_in: set[str]
) -> list[str]:
    """Return what the walk begins with: the programs, the interpreter, the users, and whole packages."""
    whole = [name for name in known if name.split(".")[0] in target.get("whole", ())]
    hidden = [name for one in target.get("hidden", ()) for name in (fnmatch.filter(known, one) or [one])]
    wanted = [*target["roots"], *hidden, *library["interpreter"], *library["users"]]
    return [name for name in wanted if name not in built_in] + whole


def main(target: str, given: Path, out: Path) -> None:
    """Make the layers of ``out`` from ``given``."""
    manifest = tomllib.loads((HERE / "manifest.toml").read_text(encoding="utf-8"))
    image, left_out = manifest[target], [*manifest["left_out"], *manifest.get(f"left_out_of_{target}", ())]
    folders = [given / "packages", given / "coordinator"]
    places = [HERE / "standins", given / "app", *folders, given / "python/library"]
    known = sources(places)
    known |= {name: source for name, source in sources(places[1:]).items() if name in image.get("real", ())}
    built_in = set((given / "python/builtin.txt").read_text(encoding="ascii").split())
    found = reachable(roots(image, manifest["library"], known, built_in), known, left_out)

    def of(*folders: Path) -> set[str]:
        return {name for name in found if any(known[name].path.is_relative_to(folder) for folder in folders)}

    compiled = extensions(folders)
    whole_left_out = [name for name in left_out if "." not in name]
    loadable = AGENT_MODULES if target == "agent" else [path.stem for path in given.glob("modules/*.so")]
    nothing_lacks(unknown(of(given / "app"), known, [*built_in, *compiled, *loadable, *whole_left_out]))
    library, standins = of(given / "python/library"), of(HERE / "standins")
    if target == "agent":
        agreed(library, listed((HERE / "stdlib.txt").read_text(encoding="ascii")))
    inside = {*_imp._frozen_module_names(), *BOOTSTRAP}  # noqa: SLF001 - the interpreter carries these itself
    own = {name for name in standins if name.partition(".")[0] in OWN}
    first = Layer(out / "base")
    whole = sources([given / "python/library"])
    whole = {name: source for name, source in whole.items() if name not in inside}
    parts, others = rest(whole, library, manifest["left_out_of_library"])
    sysconfig = settings((given / "python/triplet.txt").read_text(encoding="ascii").strip())
    first.zip(REST, members(others, whole) | sysconfig)
    first.put(f"{PEOPLE}/library.pth", f"../{Path(REST).name}\n".encode())
    first.put("usr/lib/libz.so.1", given / "modules/lib/libz.so.1")
    first.put("etc/ssl/cert.pem", given / "modules/cert.pem")
    extend(first, given / "modules", loadable)
    if target == "agent":
        shell(first, given / "shell")
    shipped = members(((library | parts) - inside) | own, known) | ({} if target == "agent" else sysconfig)
    base(first, given, shipped, image["program"])

    second, content = Layer(out / "packages"), members(of(*folders) | (standins - own), known)
    find_plugins_in_zip(content)
    for name, path in compiled.items():
        if name.rpartition(".")[0] in {"", *found} and not without(name, left_out):
            second.extension(content, name, path)
    for path in sorted((given / "coordinator/lib").glob("*")):
        second.put(f"usr/lib/{path.name}", path)
    # The lines of others' packages, which only the agent runs, would take 80 kB of its image.
    files = data(image.get("data", ()), given / "coordinator")
    second.zip(f"{HOME}/packages.zip", content, files, has_lines=target != "agent")

    third, content = Layer(out / "app"), members(of(given / "app"), known)
    third.extension(content, "swarmlet._native", given / "native.so")
    content["__main__.py"] = MAIN.format(start=STARTS[target]).encode()
    third.zip(f"{HOME}/app.zip", content, data(image.get("data", ()), given / "app"))
    third.put(image["program"], given / "launcher", 0o755)
    third.link(f"usr/bin/{image['program']}", f"/{image['program']}")
    for layer in (first, second, third):
        layer.close()


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
