"""Finds the certificate authorities that this machine trusts."""

from __future__ import annotations

import os
import sys
from pathlib import Path

#: Those of Debian, Red Hat and SUSE; a standalone build of Python knows none of these paths.
_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
)  # fmt: skip


def system_bundle() -> str | None:
    """Return the file with the authorities of this system, if it has one."""
    return next((file for file in _BUNDLES if Path(file).is_file()), None)


def trust_system() -> None:
    """Let this process trust the system's authorities, or else those that came with the program."""
    own = Path(sys.base_prefix).parent / "etc/ssl/cert.pem"
    if bundle := os.environ.get("SSL_CERT_FILE") or system_bundle() or (own.is_file() and str(own)):
        os.environ.setdefault("SSL_CERT_FILE", bundle)
        os.environ.setdefault("REQUESTS_CA_BUNDLE", bundle)
