"""Splits the archive of an image, from any engine, while it is read.

There are two forms, and most archives are both: a list of layers in ``manifest.json`` (``docker save``), and
an OCI layout with ``index.json``, whose parts are files named by their digests. Layers come plain or packed.
This module packs plain layers, each time into the same bytes, so that an unchanged layer keeps its digest.
Docker unpacks zstd only since 23.0, so such layers are packed anew where the program ``zstd`` is installed.

A file that seems to be a layer which the cluster has is passed over unread. Its name or size is only a hint:
the image's configuration, which may come last, decides which layer belongs at its place.
"""

from __future__ import annotations

import io
import posixpath
import shutil
import subprocess
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import IO, Any, Final, NamedTuple, TypeVar

import msgspec

from swarmlet import decoding
from swarmlet.client.docker.forward_file import ForwardFile
from swarmlet.client.uploads import Brought
from swarmlet.model import oci
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.model.uploads import KnownLayer

#: First bytes of packed layers.
_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"
#: First bytes of a builder's notes, which have the form of an image, for no platform.
_NOTES = b'{"architecture":"unknown"'
_BLOCK: Final = 512
_CHUNK: Final = 1024 * 1024
#: The compression level. Another number gives every layer another digest.
_LEVEL: Final = 6
#: Links that are followed from one name of a layer to its file.
_MOST_LINKS: Final = 5
#: Bytes from which a layer is recognised by its size alone. Smaller ones often have the same size.
_TELLING_SIZE: Final = 128 * 1024

#: Uploads a file of the archive, which is gone after the call.
Bring = Callable[[IO[bytes]], Brought]


_T = TypeVar("_T")


class UnusableError(Exception):
    """The archive has no usable image; the text says what is wrong with it."""


class MistakenError(Exception):
    """The files with these ``names`` were passed over, but the cluster does not have them."""

    def __init__(self, names: Collection[str]) -> None:
        super().__init__(names)
        self.names = names


class Layer(NamedTuple):
    """A layer that was uploaded."""

    brought: Brought
    packed_by: str


class _Blob(msgspec.Struct, frozen=True):
    """A part that a manifest of an OCI layout names."""

    digest: str

    @property
    def path(self) -> str:
        """Its path in the layout."""
        return "blobs/" + self.digest.replace(":", "/", 1)


class _Blobs(msgspec.Struct, frozen=True):
    """A manifest of an OCI layout, or an index."""

    manifests: tuple[_Blob, ...] | None = None
    config: _Blob | None = None
    layers: tuple[_Blob, ...] | None = None


class _Saved(msgspec.Struct, frozen=True, rename="pascal"):
    """An image in ``manifest.json``."""

    config: str
    layers: tuple[str, ...] | None = None


class Archive:
    """The parts of an archive: small texts are kept, layers are uploaded as they arrive."""

    def __init__(
        self,
        bring: Bring,
        report: Callable[[Brought], None],
        known: Collection[KnownLayer] = (),
        needed: Collection[str] = (),
    ) -> None:
        """Upload parts with ``bring``, and call ``report`` for each layer.

        Files that seem to be ``known`` layers are not read, unless their names are among the ``needed`` ones.
        """
        self._known = {layer.plain_digest: layer for layer in known}
        self._needed = needed
        self._passed: set[str] = set()
        self._bring = bring
        self._report = report
        self._texts: dict[str, bytes] = {}
        self._layers: dict[str, Layer] = {}
        self._links: dict[str, str] = {}

    def read(self, stream: Any) -> None:
        """Read all of an archive.

        Raises:
            UnusableError: The stream is no archive, or is cut short.
        """
        try:
            forward: Any = ForwardFile(stream)
            with BoundedTar.open(fileobj=forward, mode="r:") as archive:
                for member in archive:
                    name = posixpath.normpath(member.name)
                    if member.issym():
                        self._links[name] = posixpath.normpath(
                            posixpath.join(posixpath.dirname(name), member.linkname)
                        )
                    elif member.islnk():
                        self._links[name] = posixpath.normpath(member.linkname)
                    elif name not in self._needed and seems_known(name, member.size, self._known.values()):
                        self._passed.add(name)
                    elif member.isfile() and (file := archive.extractfile(member)) is not None:
                        self._add(name, member.size, file)
        except (tarfile.TarError, EOFError) as failure:
            raise UnusableError(f"the image archive is truncated or damaged: {failure}") from failure

    def _add(self, name: str, size: int, file: Any) -> None:
        head = file.read(_BLOCK)
        if head.startswith(_ZSTD) and (program := shutil.which("zstd")):
            self._repack(name, head, file, program)
        elif head.startswith((_GZIP, _ZSTD)):
            self._store_layer(name, head, file, None, "zstd" if head.startswith(_ZSTD) else "gzip")
        elif size % _BLOCK == 0 and size > _BLOCK and (head[257:262] == b"ustar" or not any(head)):
            self._store_layer(name, head, file, zlib.compressobj(_LEVEL, wbits=31), "gzip")
        elif head[:1] in {b"{", b"["} and size <= oci.MOST_BYTES:
            self._texts[name] = head + file.read()

    def _repack(self, name: str, head: bytes, file: Any, zstd: str) -> None:
        """Store a layer that is packed with zstd as one that is packed with gzip."""
        with tempfile.TemporaryFile() as packed:
            packed.write(head)
            shutil.copyfileobj(file, packed, _CHUNK)
            packed.seek(0)
            with subprocess.Popen(
                [zstd, "-dcq", "--long=30"], stdin=packed, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            ) as unpacking:
                plain: Any = unpacking.stdout
                self._store_layer(name, plain.read(_BLOCK), plain, zlib.compressobj(_LEVEL, wbits=31), "gzip")
        if unpacking.returncode:
            raise UnusableError(f"{zstd} cannot decompress the image layer {name}")

    def _store_layer(self, name: str, head: bytes, file: Any, packer: Any, packed_by: str) -> None:
        with tempfile.TemporaryFile() as packed:
            data = head
            while data:
                packed.write(data if packer is None else packer.compress(data))
                data = file.read(_CHUNK)
            if packer is not None:
                packed.write(packer.flush())
            brought = self._bring(packed)
        self._layers[name] = Layer(brought, packed_by)
        self._report(brought)

    # ---- what it is

    def manifests(self) -> list[oci.Part]:
        """Upload the manifests of the image, one for each platform; return their entries for an index.

        Raises:
            UnusableError: The archive has no image, or some of it is missing.
            MistakenError: It must be read again.
        """
        images = list(self._indexed()) or list(self._listed())
        if not images:
            raise UnusableError("the exported archive contains no image")
        mistaken = {name for config, names in images for name in self._identify_passed(config, names)}
        if mistaken:
            raise MistakenError(mistaken)
        return [
            self._upload_manifest(config, [self._layers[name] for name in names]) for config, names in images
        ]

    def _identify_passed(self, config: bytes, names: Sequence[str]) -> Iterator[str]:
        """Take the known layers that a configuration lists for unread files; yield the other files' names."""
        try:
            plain_digests = dict(zip(names, oci.read_plain_digests(config), strict=True))
        except ValueError:
            plain_digests = {}
        for name in filter(self._passed.__contains__, names):
            known = self._known.get(plain_digests.get(name, ""))
            if known is None:
                yield name
            elif name not in self._layers:
                self._layers[name] = Layer(Brought(known.digest, known.size, 0), "gzip")
                self._report(self._layers[name].brought)

    def _upload_manifest(self, config: bytes, layers: list[Layer]) -> oci.Part:
        """Upload the manifest of an image for one platform; return its entry for an index."""
        try:
            platform = oci.read_platform(config)
        except ValueError as fault:
            raise UnusableError(f"the image configuration cannot be read: {fault}") from fault
        plain = all(layer.packed_by == "gzip" for layer in layers)
        kinds = (oci.MANIFEST, oci.CONFIG) if plain else (oci.OCI_MANIFEST, oci.OCI_CONFIG)
        manifest = oci.Manifest(
            media_type=kinds[0],
            schema_version=2,
            config=_part(kinds[1], self._upload_text(config)),
            layers=tuple(
                _part(oci.LAYER if plain else f"{oci.OCI_LAYER}+{layer.packed_by}", layer.brought)
                for layer in layers
            ),
        )
        brought = self._upload_text(msgspec.json.encode(manifest))
        return msgspec.structs.replace(_part(kinds[0], brought), platform=platform)

    def _upload_text(self, data: bytes) -> Brought:
        return self._bring(io.BytesIO(data))

    def _indexed(self) -> Iterator[tuple[bytes, list[str]]]:
        """Yield the configuration and the layers' files of each complete platform of an OCI layout."""
        paths = ["index.json"]
        while paths:
            text = self._texts.get(paths.pop())
            if text is None:
                continue
            manifest = _read(text, _Blobs)
            paths += [blob.path for blob in reversed(manifest.manifests or ())]
            if manifest.config is None:
                continue
            config = self._texts.get(manifest.config.path)
            parts = [self._find_layer(blob.path) for blob in manifest.layers or ()]
            whole = [layer for layer in parts if layer is not None]
            if config is not None and len(whole) == len(parts) and not config.startswith(_NOTES):
                yield config, whole

    def _listed(self) -> Iterator[tuple[bytes, list[str]]]:
        """Yield the configuration and the layers' files of what ``manifest.json`` lists."""
        for image in _read(self._texts.get("manifest.json", b"[]"), tuple[_Saved, ...]):
            config = self._texts.get(posixpath.normpath(image.config))
            parts = [self._find_layer(posixpath.normpath(name)) for name in image.layers or ()]
            whole = [part for part in parts if part is not None]
            if config is None or len(whole) < len(parts):
                raise UnusableError("the image archive is missing a part that its manifest lists")
            yield config, whole

    def _find_layer(self, name: str) -> str | None:
        for _ in range(_MOST_LINKS):
            if name not in self._links:
                break
            name = self._links[name]
        return name if name in self._layers or name in self._passed else None


def seems_known(name: str, size: int, known: Collection[KnownLayer]) -> bool:
    """Return whether a file of an archive has the name and size of a known layer, plain or packed.

    Docker before 25.0 has no digests in its names.
    """
    stem = posixpath.basename(name).removesuffix(".tar")
    if stem == "layer":
        return size >= _TELLING_SIZE and any(size == layer.plain_size for layer in known)
    return any((stem, size) in {(one.plain_digest, one.plain_size), (one.digest, one.size)} for one in known)


def join(manifests: Sequence[oci.Part], bring: Bring) -> Brought:
    """Return the manifest of an image for all platforms of ``manifests``; upload it if that is a new one."""
    if len(manifests) == 1:
        return Brought(manifests[0].sha256, manifests[0].size, 0)
    index = oci.Manifest(media_type=oci.INDEX, schema_version=2, manifests=tuple(manifests))
    return bring(io.BytesIO(msgspec.json.encode(index)))


def _part(kind: str, brought: Brought) -> oci.Part:
    return oci.Part(media_type=kind, size=brought.size, digest=f"sha256:{brought.digest}")


def _read(text: bytes, kind: type[_T]) -> _T:
    try:
        return decoding.from_json(text, kind)
    except (msgspec.DecodeError, UnicodeDecodeError) as fault:
        raise UnusableError(f"the manifest of the image archive cannot be read: {fault}") from fault
