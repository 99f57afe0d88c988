"""The proofs: long runs with real programs, each with what it needs. Pure."""

from __future__ import annotations

from typing import NamedTuple


class Proof(NamedTuple):
    """One proof.

    Attributes:
        about: What it shows.
        tools: The programs that must be on the path.
        builds: The steps of ``STEPS`` that come first.
        inputs: The variables that must name a folder, each with what that holds.
        around: The command in which pytest runs. ``BASE`` stands for the image of the step ``base``.
        command: What runs instead of the tests with the mark ``proof(name)``.
        root: Whether it needs root.
    """

    about: str
    tools: tuple[str, ...] = ()
    builds: tuple[str, ...] = ()
    inputs: tuple[tuple[str, str], ...] = ()
    around: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    root: bool = True


#: What proofs build first: a line of shell, which may print ``export`` lines for the tests.
STEPS = {
    "image": "make image >&2",
    "images": "scripts/image.sh agent here >&2 && scripts/image.sh coordinator here >&2",
    "programs": "make programs PROCESSORS=here >&2 &&"
    ' printf "export STRATOSWARM=%q" "$PWD/dist/programs/stratoswarm"',
    "optimised": "SWARMLET_PROFILE=release scripts/setup.sh >&2",
    "base": 'docker image inspect "$BASE" &>/dev/null || tests/fixtures/programs/base.sh "$BASE" >&2',
    "caddy": "scripts/caddy.sh",
    "restic": "scripts/restic.sh",
    "kubectl": "scripts/kubectl.sh",
    "helm": "scripts/kubectl.sh --helm-4",
    "schemathesis": "[ -x build/schemathesis/bin/st ] || { python3 -m venv build/schemathesis &&"
    " build/schemathesis/bin/pip install -q schemathesis==4.32.5; } >&2",
}

_ENGINES = ("scripts/engines.sh",)
_ENGINES_WITH_BASE = (*_ENGINES, "--image", "BASE")
_OWN_NETWORK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
_MACHINES = ("debootstrap", "qemu-system-x86_64", "ssh", "busybox", "mke2fs")
_IMAGES = ("docker", "debootstrap")

#: The short ones come first.
PROOFS = {
    "ports": Proof("a published port answers while a node is silent", root=False),
    "restore": Proof("three coordinators are restored elsewhere, and the old ones stop", root=False),
    "clouds": Proof("a batch of 2,000 tasks finishes while half of the nodes are taken away", root=False),
    "kubectl": Proof(
        "what people do with kubectl works, in 1.20 and the newest", builds=("kubectl",), root=False
    ),
    "openapi": Proof(
        "Schemathesis finds no answer that differs from the OpenAPI document",
        ("ip",),
        ("schemathesis",),
        around=_OWN_NETWORK,
    ),
    "install": Proof(
        "the README leads from a clone on Debian 13 to an app on a second machine, and past a power cut",
        (*_MACHINES, "cargo"),
    ),
    "release": Proof(
        "the release's workflow passes without the steps that publish, and its installer works",
        ("docker", "openssl", "cargo", "micromamba", "sudo", "apt-get", *_MACHINES),
    ),
    "network": Proof(
        "three nodes behind two routers answer 200 requests a second through updates, moves and failures",
        (*_IMAGES, "pebble", "micromamba", "nft"),
        ("optimised", "base", "caddy"),
        around=_ENGINES_WITH_BASE,
    ),
    "journeys": Proof(
        "every two features work together; SEED=n chooses other journeys, JOURNEYS=NAME some",
        ("busybox", "micromamba"),
        ("caddy", "kubectl", "restic"),
        around=_ENGINES,
    ),
    "recovery": Proof(
        "PostgreSQL and MariaDB come back after the loss of their node, and after that of every machine",
        (*_IMAGES, "micromamba", "nft", "ssh", "/usr/sbin/sshd"),
        ("base", "restic"),
        around=_ENGINES_WITH_BASE,
    ),
    "low-data": Proof("an idle node sends few bytes a day, with and without low-data mode", ("ip",)),
    "programs": Proof("databases and web servers keep their data through updates and power cuts", _IMAGES),
    "life": Proof("an app loses no write through twenty updates, a move and a restore", _IMAGES),
    "month": Proof(
        "three apps behave as under Docker Compose through the events of a month",
        _IMAGES,
        ("programs", "base"),
        around=_ENGINES_WITH_BASE,
    ),
    "page": Proof(
        "the dashboard serves an app's whole life, and 305 nodes; PICTURES=DIR keeps screenshots",
        (*_IMAGES, "chromium", "micromamba", "nft"),
        ("programs", "base", "caddy", "restic"),
        around=_ENGINES_WITH_BASE,
    ),
    "compose": Proof(
        "published Compose files deploy as under Docker Compose, with stand-in images",
        ("micromamba",),
        ("caddy",),
        inputs=(("CASES", "Compose projects, and needs.tsv that lists them"),),
        around=_ENGINES,
    ),
    "helm": Proof(
        "four in five public charts install, upgrade, roll back and uninstall with Helm 3 and 4",
        ("micromamba",),
        ("helm",),
        (("CHARTS", "charts from  helm pull --untar"),),
        around=_ENGINES,
    ),
    "packages": Proof(
        "the Python of both programs imports the most used packages of PyPI",
        ("docker",),
        ("programs",),
        root=False,
    ),
    "python": Proof(
        "programs of Python 3.11 to 3.15, and a Jupyter kernel, run on two one-file agents behind routers",
        ("docker", "nft", "micromamba"),
        ("image",),
    ),
    "updates": Proof(
        "forty agents update in waves under load, and survive a kill at each step", ("docker",), ("image",)
    ),
    "cluster-update": Proof(
        "coordinators update under writes, also to broken versions", ("docker",), ("images",)
    ),
    "boot": Proof(
        "nodes and clusters come back after a power cut, with systemd, OpenRC and cron",
        _MACHINES,
        ("images",),
    ),
    "today": Proof(
        "the README works on Debian 13 with the one-file programs, Docker and Podman (hours without KVM)",
        _MACHINES,
        ("programs",),
    ),
    "storm": Proof(
        "a cluster survives killed processes, cut connections and full disks", command=("make", "storm")
    ),
    "storm-coordinators": Proof(
        "three coordinators survive the same, and wrong clocks",
        ("faketime",),
        command=("make", "storm-coordinators"),
    ),
    "explore": Proof(
        "properties and simulations hold for new inputs", command=("make", "explore"), root=False
    ),
    "fuzz": Proof("no native parser fails on new inputs", ("c++",), command=("make", "fuzz"), root=False),
}
