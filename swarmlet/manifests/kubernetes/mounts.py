"""Converts the mounts of a container to files, secrets, volumes and scratch space. Pure."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.claims import APART, sub_path_of
from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.names import volume_name
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.manifests.kubernetes.variables import downward
from swarmlet.model.paths import is_in
from swarmlet.model.spec import TMP_BYTES
from swarmlet.model.warning_classes import Harmless

#: The folder in which a container has the volumes that only its steps mount.
FOR_STEPS: Final = "/.steps"
#: The megabytes of an emptyDir that has no ``sizeLimit``.
_EMPTY_DIR_MB: Final = 10_000
_FOR_DATA: Final = re.compile(r"data|/var/lib/")
#: Paths that are parts of a device, and hold no data of a pod.
_OF_DEVICE: Final = (
    "/boot", "/dev", "/etc", "/lib/modules", "/proc", "/run", "/sys", "/usr", "/var/lib/containerd",
    "/var/lib/docker", "/var/lib/kubelet", "/var/log", "/var/run",
)  # fmt: skip
_TIME_ZONE: Final = ("/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo")


class _Mount(NamedTuple):
    """An entry of ``volumeMounts``, with the source of its volume."""

    draft: Draft
    entry: Part
    source: Part

    @property
    def name(self) -> str:
        return self.entry.at("name").text()

    @property
    def path(self) -> str:
        return posixpath.normpath("/" + self.entry.at("mountPath").required().text().lstrip("/"))

    @property
    def sub_path(self) -> str:
        return sub_path_of(self.entry)

    def place_of(self, file: str) -> str | None:
        """Return the path in the container of a file of the volume; ``None`` if it is not mounted."""
        file = posixpath.normpath(file)
        if not self.sub_path:
            return posixpath.join(self.path, file)
        return self.path + file.removeprefix(self.sub_path) if is_in(file, self.sub_path) else None


def set_mounts(draft: Draft) -> None:
    """Set all that a container mounts."""
    volumes = {volume.at("name").text(): volume for volume in draft.pod.spec.at("volumes").items()}
    templates = draft.pod.controller.at("volumeClaimTemplates").items()
    if templates and (why := draft.sources.namespace.claims.why_no_template(draft.pod)):
        draft.pod.controller.at("volumeClaimTemplates").refuse_unshared(why)
    claims = {template.at("metadata", "name").text(): template for template in templates}
    for entry in draft.container.at("volumeMounts").items():
        name = entry.check(tables.MOUNT).at("name").required().text()
        if name in claims:
            _claim_template(_Mount(draft, entry, claims[name]), claims[name])
        elif name in volumes:
            given = (kind for kind, source in volumes[name].entries().items() if source.is_given)
            kind = next((kind for kind in given if kind != "name"), "emptyDir")
            _SOURCES.get(kind, _refuse_source)(_Mount(draft, entry, volumes[name].at(kind)))
        elif name:
            entry.at("name").refuse(f"the pod has no volume {name[:63]}: add it to its  volumes")


def _refuse_source(mount: _Mount) -> None:
    mount.source.refuse(tables.OTHER_VOLUME.text, mount.source.path.rpartition(".")[2], has_data=True)


# ---- files


def _keys(mount: _Mount, kind: str, name: Part) -> Iterator[tuple[Part, str, Part]]:
    """Yield the mounted keys of a ConfigMap or a Secret, each with its path and its entry of ``items``."""
    items = mount.source.at("items").items()
    if not items:
        keys = mount.draft.sources.keys(kind, name, optional=mount.source.at("optional").flag())
        items = [mount.source._replace(value={"key": key, "path": key}) for key in keys]
    for item in items:
        if place := mount.place_of(item.at("path").required().text()):
            _check_mode(mount, item.at("mode") or mount.source.at("defaultMode"), is_secret=kind == "Secret")
            yield item.at("key"), place, item


def _check_mode(mount: _Mount, mode: Part, *, is_secret: bool) -> None:
    """Refuse a private mode of a secret in a container that may have several users; warn of any other."""
    if mode.quiet().whole(0o644) & 0o004:
        return
    if is_secret and mount.draft.pod.may_be_root(mount.draft.container):
        mode.refuse(
            "every user of the container could read the file: set  runAsUser, or remove the mode", "mode"
        )
    else:
        mode.warn(Harmless.FAILS_OPENLY, "is ignored: a program that demands a private file will refuse it")


def _file(mount: _Mount, place: str, content: bytes, item: Part) -> None:
    digest = mount.draft.sources.namespace.digest_of(content)
    mount.draft.sources.contents[digest] = content
    mode = item.at("mode").whole(mount.source.at("defaultMode").whole())
    file = {
        "path": place.lstrip("/"),
        "digest": digest,
        "size": len(content),
        "executable": bool(mode & 0o111),
    }
    mount.draft.add("files", file, mount.entry)


def _config_map(mount: _Mount) -> None:
    name, optional = mount.source.at("name"), mount.source.at("optional").flag()
    for key, place, item in _keys(mount, "ConfigMap", name):
        content = mount.draft.sources.config(name, key, optional=optional)
        if content is not None:
            _file(mount, place, content, item)


def _secret(mount: _Mount) -> None:
    name = mount.source.at("name") or mount.source.at("secretName")
    draft, optional = mount.draft, mount.source.at("optional").flag()
    for key, place, item in _keys(mount, "Secret", name):
        if secret := draft.sources.secret(name, key, optional=optional):
            draft.enter("secret_files", f".{place}" if draft.pod.is_process else place, secret, mount.entry)
        elif secret is not None:
            item.warn(Harmless.FAILS_OPENLY, f"the key {key.text()} is ignored, because its value is empty")


def _downward(mount: _Mount) -> None:
    for item in mount.source.at("items").items():
        place, text = mount.place_of(item.at("path").required().text()), downward(mount.draft, item)
        if place and text is not None:
            _file(mount, place, text.encode(errors="replace"), item)


def _projected(mount: _Mount) -> None:
    for source in mount.source.at("sources").items():
        for kind, entry in source.entries().items():
            if kind in {"configMap", "secret", "downwardAPI"} and isinstance(entry.value, Mapping):
                inherited = {"defaultMode": mount.source.at("defaultMode").value, **entry.value}
                _SOURCES[kind](mount._replace(source=entry._replace(value=inherited)))
            else:
                entry.warn(Harmless.FAILS_OPENLY, f"is ignored: {tables.POD['serviceAccountName'].text}")


# ---- volumes


def _mounts_of(pod: Pod, volume: str) -> list[tuple[Part, Part]]:
    """Return the mounts of a pod's volume, each with its container."""
    return [
        (container, entry)
        for container in (*pod.containers, *pod.steps)
        for entry in container.at("volumeMounts").items()
        if entry.at("name").text() == volume
    ]


def _volume(mount: _Mount, name: str, size_mb: int, sub_paths: set[str]) -> str:
    """Add a volume and return its name; ``sub_paths`` are the folders of it that anybody mounts."""
    _refuse_nested(mount, sub_paths)
    volume: dict[str, object] = {"name": volume_name(name, mount.sub_path), "path": mount.path}
    if size_mb:
        volume["size_mb"] = size_mb
    is_read_only = mount.entry.at("readOnly").flag() or mount.source.at("readOnly").flag()
    if is_read_only and not mount.draft.pod.is_process:
        volume["read_only"] = True
    mount.draft.add("volumes", volume, mount.entry)
    mount.draft.mounted[mount.path] = mount.name, mount.sub_path
    return str(volume["name"])


def _refuse_nested(mount: _Mount, sub_paths: set[str]) -> None:
    if any(other != mount.sub_path and (not other or is_in(mount.sub_path, other)) for other in sub_paths):
        mount.entry.at("subPath").refuse_unshared(
            f"each subPath is {APART}, and another mount uses the parent folder: mount the same folder in "
            "both"
        )


def _sub_paths(pod: Pod, volume: str) -> set[str]:
    return {sub_path_of(entry) for _, entry in _mounts_of(pod, volume)}


def _size_mb(claim: Part) -> int:
    return claim.at("spec", "resources", "requests", "storage").megabytes()


def _claim_template(mount: _Mount, claim: Part) -> None:
    _volume(mount, mount.name, _size_mb(claim), _sub_paths(mount.draft.pod, mount.name))


def _ephemeral(mount: _Mount) -> None:
    _claim_template(mount, mount.source.at("volumeClaimTemplate"))


def _claim(mount: _Mount) -> None:
    pod, sources, name = mount.draft.pod, mount.draft.sources, mount.source.at("claimName")
    if pod.has_peers:
        mount.source.refuse(
            "several replicas cannot share a volume: run one replica, or use a StatefulSet with "
            "volumeClaimTemplates to give each replica its own volume"
        )
    claims = sources.namespace.claims
    if why := claims.why_of_replica(name.text()):
        name.refuse_unshared(why)
        return
    claim = sources.find("PersistentVolumeClaim", name)
    if claim is not None:
        if why := claims.why_apart(pod.key, name.text(), mount.sub_path):
            mount.entry.refuse_unshared(why)
        sub_paths = set(claims.users[name.text()])
        sources.claims.add(_volume(mount, name.text(), _size_mb(claim), sub_paths))


# ---- emptyDir


def _empty_dir(mount: _Mount) -> None:
    draft = mount.draft
    steps, first = {step.path for step in draft.pod.steps}, draft.pod.containers[0].path
    users = {first if user.path in steps else user.path for user, _ in _mounts_of(draft.pod, mount.name)}
    if mount.path == "/dev/shm" and not draft.pod.is_process:  # noqa: S108 - inside the container
        draft.put("container.shm_mb", mount.source.at("sizeLimit").megabytes() or 1024, mount.entry)
        if len(users) > 1:
            mount.entry.warn(Harmless.DETAIL, "each container has its own /dev/shm")
    elif draft.pod.is_process:
        mount.source.warn(Harmless.NO_EFFECT, "is ignored: a process writes to its own directory")
    elif len(users) > 1:
        _lasting_volume(mount, "since several containers share it")
    elif steps and users == {first}:
        mount.source.warn(
            Harmless.DETAIL,
            "is stored on disk, and is emptied at each restart, when the init containers run again",
        )
        _scratch(mount)
    else:
        _own_empty_dir(mount)


def _own_empty_dir(mount: _Mount) -> None:
    """Add an emptyDir that no other container mounts; one that is deployed as a volume keeps its data."""
    draft, limit = mount.draft, mount.source.at("sizeLimit")
    is_large = limit.quantity() > TMP_BYTES if limit else _FOR_DATA.search(mount.path) is not None
    known = draft.sources.namespace.options.deployed.known.get(draft.identity)
    if (
        is_large
        and known
        and volume_name(mount.name, mount.sub_path) in (item.name for item in known.volumes)
    ):
        _lasting_volume(
            mount, "as in the existing deployment; if you rename the emptyDir, it is deleted with its pod"
        )
        return
    if is_large and len(_mounts_in(mount)) > 1:
        _lasting_volume(mount, "since it is mounted twice")
        return
    is_in_memory = mount.source.at("medium").text() == "Memory"
    _scratch(mount)
    set_scratch_limit(draft)
    if is_in_memory:
        mount.source.warn(
            Harmless.DETAIL,
            "is emptied at each restart of its container; without  medium  the emptyDir keeps its files",
        )
    else:
        draft.add("container.scratch_on_disk", mount.path, mount.entry)


def _mounts_in(mount: _Mount) -> list[Part]:
    """Return all mounts by which a container has the folder of one of them."""
    entries = mount.draft.container.at("volumeMounts").items()
    return [
        item
        for item in entries
        if (item.at("name").text(), sub_path_of(item)) == (mount.name, mount.sub_path)
    ]


def _lasting_volume(mount: _Mount, why: str) -> None:
    mount.source.warn(
        Harmless.KEEPS_MORE,
        f"is stored as a persistent volume, which keeps its content and ties the pod to its node, {why}",
    )
    _volume(
        mount, mount.name, mount.source.at("sizeLimit").megabytes(), _sub_paths(mount.draft.pod, mount.name)
    )


def _scratch(mount: _Mount) -> None:
    draft = mount.draft
    if _is_prepared(mount):
        source = posixpath.join(FOR_STEPS, volume_name(mount.name), mount.sub_path)
        draft.enter("container.scratch_from", mount.path, source, mount.entry)
        _refuse_nested(mount, _sub_paths(draft.pod, mount.name) - {""})
    else:
        _refuse_nested(mount, _sub_paths(draft.pod, mount.name))
    if len(_mounts_in(mount)) > 1:
        mount.entry.refuse(
            "each mount of this emptyDir would get separate files: mount it once, or use a claim"
        )
    if mount.entry.at("readOnly").flag():
        mount.entry.at("readOnly").refuse("an emptyDir of one container is always writable", "readOnly")
    draft.add("scratch", mount.path, mount.entry)
    draft.mounted[mount.path] = mount.name, mount.sub_path


def _is_prepared(mount: _Mount) -> bool:
    """Return whether a mount is a folder of an emptyDir that init containers, and only they, mount whole."""
    pod = mount.draft.pod
    steps = {step.path for step in pod.steps}
    uses = {(user.path in steps, sub_path_of(entry)) for user, entry in _mounts_of(pod, mount.name)}
    is_folder = posixpath.splitext(mount.sub_path)[1] in {"", ".d"}
    return is_folder and (True, "") in uses and uses.isdisjoint({(False, ""), (True, mount.sub_path)})


def set_scratch_limit(draft: Draft) -> None:
    """Limit the scratch directories of a container to the sum of their ``sizeLimit``."""
    names = {draft.mounted[path][0] for path in draft.fields.get("scratch", ())}
    volumes = (volume for volume in draft.pod.spec.at("volumes").items() if volume.at("name").text() in names)
    if sizes := [volume.at("emptyDir", "sizeLimit").megabytes() or _EMPTY_DIR_MB for volume in volumes]:
        draft.put("container.scratch_mb", sum(sizes), draft.pod.spec.at("volumes"))


def _host_path(mount: _Mount) -> None:
    path = posixpath.normpath(mount.source.at("path").required().text())
    if any(is_in(path, zone) for zone in _TIME_ZONE):
        mount.source.warn(Harmless.DETAIL, "is ignored: set the variable TZ to choose the time zone")
    elif path.startswith("/dev/") and mount.path.startswith("/dev/"):
        mount.draft.add("devices", path if path == mount.path else f"{path}:{mount.path}", mount.source)
    else:
        text = (
            "hostPath cannot mount files of the node: use a persistentVolumeClaim, or  folders  in a deploy "
            "file"
        )
        is_of_device = path == "/" or any(is_in(path, place) for place in _OF_DEVICE)
        mount.source.refuse(text, "hostPath", has_data=not is_of_device)


_SOURCES: Final[Mapping[str, Callable[[_Mount], None]]] = {
    "configMap": _config_map,
    "secret": _secret,
    "downwardAPI": _downward,
    "projected": _projected,
    "persistentVolumeClaim": _claim,
    "ephemeral": _ephemeral,
    "emptyDir": _empty_dir,
    "hostPath": _host_path,
}
