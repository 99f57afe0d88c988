"""The Python of both one-file programs imports the most used packages: ``make proof ONLY=packages``.

The names are by downloads in Hugo van Kemenade's "Top PyPI Packages" of 2025: the first fifty, and the first
fifty that have compiled wheels for musl.
"""

from __future__ import annotations

import platform
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [
    pytest.mark.proof("packages"),
    pytest.mark.timeout(1800),
]

#: ``PACKAGE``, or ``PACKAGE:MODULE`` where that has another name or the package itself imports little.
MOST_USED = """
boto3 urllib3 requests botocore:botocore.session certifi charset-normalizer idna setuptools
aiobotocore:aiobotocore.session python-dateutil:dateutil.parser typing-extensions packaging:packaging.tags six
s3fs grpcio-status:grpc_status.rpc_status s3transfer numpy:numpy.testing pyyaml:yaml fsspec pydantic
cryptography:cryptography.x509 google-api-core:google.api_core.retry protobuf:google.protobuf.any_pb2
pip:pip._internal.cli.main pandas importlib-metadata cffi attrs pycparser rsa jinja2 pytz jmespath pyasn1
markupsafe aiohttp:aiohttp.web click platformdirs wheel pydantic-core zipp colorama
grpcio-tools:grpc_tools.protoc awscli:awscli.clidriver googleapis-common-protos:google.rpc.status_pb2 filelock
cachetools pyasn1-modules pluggy google-auth:google.auth
"""
COMPILED = """
wrapt psutil pyarrow yarl tomli multidict grpcio:grpc sqlalchemy:sqlalchemy.orm frozenlist greenlet propcache
pillow:PIL.Image scipy:scipy.stats rpds-py:rpds lxml:lxml.etree coverage msgpack pyzmq:zmq pynacl:nacl.secret
psycopg2-binary:psycopg2 regex bcrypt matplotlib:matplotlib.pyplot rapidfuzz kiwisolver zstandard contourpy
websockets:websockets.asyncio.client cython:Cython.Build tornado:tornado.web dulwich:dulwich.repo pendulum
orjson tokenizers mypy:mypy.api pycryptodome:Crypto.Cipher.AES shapely jiter setproctitle uvloop
joblib pytest
"""
NAMES = (MOST_USED + COMPILED).split()
#: Each of them wants another version of botocore; pip would search for long.
PINNING = ("aiobotocore", "s3fs", "awscli")


@pytest.fixture(scope="module")
def packages(tmp_path_factory) -> Path:
    target = tmp_path_factory.mktemp("packages")
    tags = (f"--platform=musllinux_1_{minor}_{platform.machine()}" for minor in (1, 2))
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--only-binary=:all:", *tags]
    pip += ["--python-version=3.13", "--target", str(target)]
    names = [name.partition(":")[0] for name in NAMES]
    subprocess.run([*pip, *(set(names) - set(PINNING)), "aioitertools", "docutils"], check=True)
    subprocess.run([*pip, "--no-deps", *PINNING], check=True)
    return target


@pytest.fixture(scope="module", params=["swarmlet", "stratoswarm"])
def python(request, tmp_path_factory) -> Path:
    programs = Path(__file__).parents[2] / "dist/programs"
    unpacked = tmp_path_factory.mktemp("unpacked")
    variables = {"SWARMLET_UNPACK_DIR": str(unpacked)}
    subprocess.run([programs / request.param, "--version"], env=variables, check=True)
    return next(unpacked.glob("*/bin/python3"))


@pytest.mark.parametrize("name", NAMES)
def test_a_package_can_be_imported(python, packages, name, tmp_path):
    module = name.rpartition(":")[2].replace("-", "_")
    program = f"import site; site.addsitedir({str(packages)!r}); import {module}"
    variables = {"HOME": str(tmp_path)}
    done = subprocess.run([python, "-c", program], env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-1500:]
