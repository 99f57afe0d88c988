"""Which files are manifests."""

from __future__ import annotations

import pytest

from swarmlet.manifests.kubernetes.detection import is_manifest


@pytest.mark.parametrize(
    "document", [b"---\n{apiVersion: v1, kind: Pod}\n", b'---\n{\n  kind: "Pod",\n  apiVersion: "v1",\n}\n']
)
def test_several_documents_in_braces_as_kubectl_writes_kyaml_are_manifests(document: bytes) -> None:
    assert is_manifest(document * 2)
