"""Reads the body of a change, and makes the manifest that a record keeps out of it. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from http import HTTPStatus
from itertools import islice
from typing import Any, Final

import msgspec

from swarmlet.coordinator.kube.protocol import protobuf
from swarmlet.coordinator.kube.protocol.field_types import type_faults, with_types
from swarmlet.coordinator.kube.protocol.patches import MOST_DEPTH, PatchError, check_size
from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, bad_request
from swarmlet.coordinator.kube.redaction import containers_of, without_copies, words_of
from swarmlet.coordinator.kube.views.controllers import REVISION
from swarmlet.coordinator.kube.views.values import mapping, mappings, template_in
from swarmlet.manifests.kubernetes.ingresses import OLD_VERSIONS
from swarmlet.manifests.kubernetes.names import LAST_APPLIED, Key
from swarmlet.manifests.kubernetes.object_reader import Effect, Remark
from swarmlet.manifests.kubernetes.tables import KINDS
from swarmlet.model.text import HIDDEN

#: Most bytes of a manifest, with its annotations.
MOST_BYTES: Final = 1 << 20
#: The fields of ``metadata`` that the server sets.
_SET_BY_SERVER: Final = frozenset(
    {"uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "generation", "selfLink"}
)
_CONVERTED: Final = {"Node", *(kind for kind, known in KINDS.items() if known.row.effect is Effect.KEPT)}
_MOST_FAULTS: Final = 100
_AS_GO_WRITES: Final = {ord(letter): f"\\u{ord(letter):04x}" for letter in "<>&\u2028\u2029"}


def decoded(raw: bytes, media_type: str) -> Any:
    """Return a body in JSON or protobuf.

    Raises:
        StatusError: It is damaged, too deep, or of another type.
    """
    try:
        body = protobuf.decode(raw) if media_type == protobuf.MEDIA_TYPE else msgspec.json.decode(raw)
        check_size(body)
    except protobuf.ProtobufError as fault:
        advice = "add  --dry-run=client -o yaml | kubectl apply -f -"
        raise StatusError(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, f"{fault}: {advice}") from None
    except PatchError as fault:
        raise bad_request(f"the body is too large, as {fault}: split the object") from None
    except RecursionError:
        raise bad_request(f"the body is too large, as it has more than {MOST_DEPTH} levels") from None
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise bad_request("the body is not JSON: send JSON, as kubectl does") from None
    return body


def invalid(key: Key, remarks: Iterable[Remark]) -> StatusError:
    """Return the refusal of an object, with every path and its sentence."""
    faults = list(remarks)
    causes = [{"reason": "FieldValueInvalid", "field": item.path, "message": item.text} for item in faults]
    details = {"name": key.name, "group": BY_KIND[key.kind].group, "kind": key.kind, "causes": causes}
    message = f'{key.kind} "{key.name}" is invalid: {"; ".join(map(str, faults))}'
    return StatusError(HTTPStatus.UNPROCESSABLE_ENTITY, message, details=details)


def metadata_of(body: object) -> Object:
    """Return the ``metadata`` of a body.

    Raises:
        StatusError: The body has none.
    """
    metadata = body.get("metadata") if isinstance(body, dict) else None
    if not isinstance(metadata, dict):
        raise bad_request("the body must be an object with  metadata")
    return metadata


def manifest_of(key: Key, body: Object) -> Object:
    """Return an object without nulls, and without what the server sets.

    Raises:
        StatusError: It is another object than ``key``, has a field of a wrong type, or is too large.
    """
    resource, given = BY_KIND[key.kind], metadata_of(body)
    identity = {"name": key.name} | ({"namespace": key.namespace} if resource.is_namespaced else {})
    for name, value in (*identity.items(), ("kind", key.kind)):
        if ((body if name == "kind" else given).get(name) or value) != value:
            raise bad_request(
                f"the object's {name} must match the request path ({value!r}), and cannot be changed"
            )
    metadata = {name: part for name, part in given.items() if name not in {*_SET_BY_SERVER, "namespace"}}
    manifest: Object = _without_nulls(body | {"metadata": metadata | identity, "status": None})
    # Of kinds without an effect only ``metadata`` is read here, and their fields may have other types.
    checked = manifest if key.kind in _CONVERTED else {"metadata": manifest["metadata"]}
    if faults := list(islice(type_faults(checked), _MOST_FAULTS)):
        raise invalid(key, faults)
    metadata = manifest["metadata"]
    metadata.get("annotations", {}).pop(REVISION, None)
    manifest["metadata"] = {name: part for name, part in metadata.items() if part != {}}
    if len(msgspec.json.encode(manifest)) > MOST_BYTES:
        raise _too_large(key)
    is_old = key.kind == "Ingress" and body.get("apiVersion") in OLD_VERSIONS  # the conversion refuses it
    return manifest | {"apiVersion": body["apiVersion"] if is_old else resource.api_version, "kind": key.kind}


def _too_large(key: Key) -> StatusError:
    message = f"{key} is larger than {MOST_BYTES} bytes: split it, or put large files into the image"
    return StatusError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, message)


def applied_manifest(key: Key, file: Object) -> Object:
    """Return the manifest that ``kubectl apply`` would leave of an object of a file.

    Raises:
        StatusError: As :func:`manifest_of`; also for an object that is too deep.
    """
    try:
        check_size(file)
    except PatchError as fault:
        raise bad_request(f"{key} is too large, as {fault}") from None
    body = with_types(file) if key.kind in _CONVERTED else file | with_types({"metadata": metadata_of(file)})
    manifest = manifest_of(key, body)
    metadata = manifest["metadata"]
    annotations = {
        name: text for name, text in metadata.get("annotations", {}).items() if name != LAST_APPLIED
    }
    identity = {name: metadata[name] for name in ("name", "namespace") if name in metadata}
    applied = body | {"metadata": body["metadata"] | identity | {"annotations": annotations}}
    # kubectl says "unchanged" only for the very text that it would write.
    text = msgspec.json.encode(applied, order="sorted").decode().translate(_AS_GO_WRITES) + "\n"
    manifest["metadata"] = metadata | {"annotations": annotations | {LAST_APPLIED: text}}
    if key.kind == "Secret":
        return without_values(manifest)
    # Later changes have to fit, too.
    return manifest if len(text) < MOST_BYTES // 4 else manifest | {"metadata": metadata}


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _without_nulls(part) for name, part in value.items() if part is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


def without_values(secret: Object) -> Object:
    """Return a Secret with its keys alone, also in what kubectl applied last."""
    keys = [*secret.get("data", ()), *secret.get("stringData", ())]
    bare = {name: part for name, part in secret.items() if name not in {"data", "stringData"}}
    annotations = dict(secret["metadata"].get("annotations", {}))
    if LAST_APPLIED in annotations:
        annotations[LAST_APPLIED] = _text_without_values(annotations[LAST_APPLIED])
        bare["metadata"] = secret["metadata"] | {"annotations": annotations}
    return bare | ({"data": dict.fromkeys(keys, "")} if keys else {})


def _text_without_values(text: str) -> str:
    """Return the text of a Secret whose keys are all in ``data``, from where kubectl then removes them."""
    try:
        applied = msgspec.json.decode(text, type=dict[str, Any])
        check_size(applied)
        keys = [key for name in ("data", "stringData") for key in dict(applied.pop(name, None) or {})]
        applied["metadata"].get("annotations", {}).pop(LAST_APPLIED, None)
        return msgspec.json.encode(applied | {"data": dict.fromkeys(keys, "")}, order="sorted").decode()
    except (msgspec.DecodeError, RecursionError, ValueError, TypeError, KeyError, AttributeError):
        return "{}"


def restore_hidden(key: Key, manifest: Object, before: Object) -> None:
    """Give ``manifest`` the values of ``before`` that were hidden from the sender, in variables and words.

    Raises:
        StatusError: ``before`` has no such variable or word, or its values make the object too large.
    """
    earlier = {place: variable.get("value") for place, variable in _variables(before)}
    for place, variable in _variables(manifest):
        if variable.get("value") == HIDDEN:
            if earlier.get(place) is None:
                sentence = (
                    f"the variable {variable.get('name')} has the placeholder {HIDDEN}: set its real value"
                )
                raise invalid(key, [Remark("spec", sentence)])
            variable["value"] = earlier[place]
    pod = mapping(template_in(before), "spec")
    shown = {container.get("name"): container for container in containers_of(without_copies(pod))}
    whole = {container.get("name"): container for container in containers_of(pod)}
    for container in containers_of(template_in(manifest).get("spec")):
        if (name := container.get("name")) in whole and shown[name] != whole[name]:
            container.update(_restored(container, shown[name], whole[name]))
        if words_of(container).count(HIDDEN) > words_of(whole.get(name)).count(HIDDEN):
            raise invalid(
                key, [Remark("spec", f"an item of {name} is the placeholder {HIDDEN}: set its real value")]
            )
    # Many variables and words may stand for one long value, which they share until the object is encoded.
    try:
        _, size = check_size(manifest)
    except PatchError as fault:
        raise bad_request(f"{key} is too large, as {fault}") from None
    if size > MOST_BYTES:
        raise _too_large(key)


def _restored(part: Any, shown: Any, whole: Any) -> Any:
    """Return a part of a container with the words of ``whole`` where it has those that were ``shown``."""
    if part == shown:
        return whole
    if isinstance(part, dict) and isinstance(shown, dict):
        return {name: _restored(item, shown.get(name), whole.get(name)) for name, item in part.items()}
    if isinstance(part, list) and isinstance(shown, list) and 0 < part.count(HIDDEN) == shown.count(HIDDEN):
        words = (word for word, seen in zip(whole, shown, strict=True) if seen == HIDDEN)
        return [next(words) if item == HIDDEN else item for item in part]
    return part


def _variables(manifest: Object) -> Iterable[tuple[str, Object]]:
    pod = template_in(manifest).get("spec")
    for container in containers_of(pod):
        for variable in mappings(container, "env"):
            yield f"{container.get('name')} {variable.get('name')}", variable
