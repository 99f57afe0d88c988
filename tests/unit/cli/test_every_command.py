"""No command lets what a node, a device or a stranger said drive the terminal, or pass for a line of ours.

All of it is hostile in the store itself, also what the coordinator would not take today.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import dataclasses
import io
import itertools
import random
import re
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
import pytest
from msgspec import inspect

from swarmlet import _native
from swarmlet.agent.local import control
from swarmlet.cli import cluster, node
from swarmlet.cli.parser import _subparsers
from swarmlet.clock import Clock
from swarmlet.coordinator.api import server
from swarmlet.coordinator.control.context import Reach
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.joining.pairings import Came, Pairing, Pairings
from swarmlet.coordinator.store.work_commands import PushImage, SubmitWorkload
from swarmlet.errors import error
from swarmlet.link.messages import MeshMeasured, PairRequest
from swarmlet.model.membership import NodeState
from swarmlet.model.mesh import MeshView
from swarmlet.model.network_spec import Domain
from swarmlet.model.pairing import commitment
from swarmlet.model.profile import Profile
from swarmlet.model.requests import MintRequest
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import MintedView
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import RestartPolicy
from swarmlet.report.health import HealthView
from swarmlet.report.status import StatusView
from tests.fakes.coordinator import CLUSTER_ID, inside
from tests.fakes.mesh import QuietMesh
from tests.fakes.records import profile, spec
from tests.unit.coordinator.api.test_api import KEY, Nodes, services_of

#: Clears the screen, in both forms a terminal knows; sets its title; turns the writing direction round; and
#: begins a line.
SAID = "x\x1b[2J\x9b2J\x1b]0;x\x07\u202e\nforged"
WORKLOAD = "0123456789abcdef"
PI, OTHER = (f"00000000-0000-4000-8000-{number:012d}" for number in (1, 2))
TOKEN = "aa" * 16
EXAMPLE = str(Path(__file__).parents[3] / "tests/fixtures/everywhere.yaml")

#: What each command is asked; CODE stands for the code of a device that waits, ID for its id.
#: A workload that is to run for ever.
SERVICE = "5e" * 8

ASKED: dict[str, Sequence[Sequence[str]]] = {
    "cluster status": [[]],
    "cluster metrics": [[]],
    "cluster members": [[], ["remove", "other", "--yes"], ["handover"]],
    "cluster coordinators": [[]],
    "cluster update": [[EXAMPLE]],
    "cluster rotate-key": [[]],
    "cluster create-join-token": [["--allow", "docker"]],
    "cluster token ls": [[]],
    "cluster token inspect": [[TOKEN]],
    "nodes ls": [["--all"], ["--where", f"name!={SAID}"]],
    "nodes inspect": [[PI]],
    "nodes rtt": [[PI, OTHER]],
    "nodes logs": [[PI], ["--since", "1h", PI]],
    "nodes pending": [[]],
    "nodes update": [["--status"]],
    "nodes approve": [["ID"], ["CODE"]],
    "nodes deny": [["CODE"]],
    "ps": [["--all"]],
    "kubeconfig": [["--file", "-"]],
    "port-forward": [[WORKLOAD, "80"]],
    "ui": [["--port", "99999"]],
    "problems ls": [[], ["--all"]],
    "problems dismiss": [[SAID]],
    "notify add": [[SAID]],
    "notify ls": [[]],
    "notify test": [[SAID]],
    "notify rm": [[SAID]],
    "cluster api": [["on", SAID]],
    "update history": [[SERVICE]],
    "domains ls": [[]],
    "domains on": [[], [PI], [SAID]],
    "domains root": [[]],
    "domains off": [[]],
    "image ls": [[]],
    "image push": [["--engine", "/dev/null/none", f"web{SAID}"], ["--engine", "/dev/null/none", "web"]],
    "image rm": [["spare"]],
    "nodes recover": [[PI], [SAID]],
    "offsite status": [[]],
    "offsite on": [[SAID]],
    "offsite off": [[]],
    "offsite get": [[SAID], ["shop", "--before", SAID]],
    "start": [[SAID]],
    "rm": [[SAID]],
    "volume ls": [[]],
    "volume backup": [[WORKLOAD], [SAID, "--folder", "shelf"]],
    "volume restore": [[EXAMPLE]],
    "volume rm": [["data", "--yes"]],
    "secret set": [["spare", "--file", EXAMPLE], [f"s{SAID}", "--file", EXAMPLE]],
    "secret ls": [[]],
    "secret rm": [["spare"]],
    "exec": [[WORKLOAD, "ls"]],
    "top": [[], [WORKLOAD]],
    "cp": [[f"{WORKLOAD}:file", "."]],
    "inspect": [[WORKLOAD]],
    "events": [[], ["--send", "hello"]],
    "audit": [["--all"], ["-o", "jsonl"]],
    "run": [
        ["-d", "--", "true"],
        ["--wait", "--timeout", "1s", "--constraint", "name==nobody", "--", "true"],
    ],
    "deploy": [["--dry-run", EXAMPLE], ["-d", EXAMPLE]],
    "rebalance": [[]],
    "scale": [["-d", f"{SERVICE}=2"]],
    "restart": [["-d", SERVICE]],
    "update status": [[SERVICE]],
    "update pause": [[SERVICE]],
    "update resume": [["-d", SERVICE]],
    "update revert": [["-d", SERVICE]],
    "rollback": [["-d", SERVICE], [SAID]],
    "apps": [[]],
    "backup": [[WORKLOAD]],
    "restore": [[EXAMPLE]],
    "trigger": [[SERVICE]],
    "migrate": [["-d", SERVICE, "--to", OTHER, "--replica", "0"]],
    "why": [[WORKLOAD], [SERVICE]],
    "stop": [["--no-wait", WORKLOAD]],
    "nodes label": [[PI, "a=b"]],
    "nodes set": [[PI, "A=b"], [PI]],
    "update pin": [[SAID, "--node", PI]],
    "update unpin": [[SAID, "--node", PI]],
    "nodes rename": [[PI, PI]],
    "nodes cordon": [[PI]],
    "nodes uncordon": [[PI]],
    "nodes shell": [[PI], [PI, "--", "id"]],
    "nodes reboot": [[PI]],
    "nodes drain": [[PI]],
    "nodes readmit": [[PI]],
    "nodes grant": [[PI, "--allow", "gpu"]],
    "cluster token revoke": [[TOKEN], [TOKEN, "--cascade"]],
    "nodes rm": [[PI, "--block"], [PI]],
    "nodes allow": [[PI]],
    "cluster discovery": [["off"]],
    "users token": [["ci", "--role", "admin"]],
    "users invite": [["ana", "--role", "viewer"]],
    "users ls": [[]],
    "users resume": [["ci"], [SAID]],
    "users grant": [["ci", "viewer"], [SAID, "viewer"]],
    "users rm": [["ana"]],
    "users revoke": [[SAID]],
}
#: It shows what a workload wrote, as it is; what it says itself is below.
RAW = "logs"


def driven(text: str) -> str:
    """Return the characters that a terminal would obey, and lines that are none of ours."""
    forged = [line for line in text.splitlines() if line.startswith("forged")]
    return "".join([one for one in text if not one.isprintable() and one != "\n"] + forged)


def commands(parser: argparse.ArgumentParser, *path: str) -> Iterator[tuple[str, argparse.ArgumentParser]]:
    """Yield every command that asks a coordinator."""
    inner = _subparsers(parser)
    parser.fill()
    if not inner and not parser.get_default("local"):
        yield " ".join(path), parser
    for name, one in inner.items():
        yield from commands(one, *path, name)


def formats(parser: argparse.ArgumentParser) -> Sequence[Sequence[str]]:
    choices = [action.choices for action in parser._actions if "--output" in action.option_strings]
    return [["--output", str(one)] for one in choices[0] or ()] if choices else [[]]


def hostile(value: Any) -> Any:
    """Return a value with every text in it made hostile."""
    if isinstance(value, dict):
        return {name: hostile(one) for name, one in value.items()}
    if isinstance(value, list | tuple):
        return [hostile(one) for one in value]
    return value + SAID if isinstance(value, str) else value


async def mint(wishes: MintRequest, _actor: str, _key: str) -> MintedView:
    claims = (
        1, bytes.fromhex(CLUSTER_ID), "test", bytes.fromhex(TOKEN), bytes(8), 1_700_000_000, 1_800_000_000,
        [bytes(32)], ["192.0.2.1:7946"], 1, [], [], ["docker"], "", wishes.public_key,
    )  # fmt: skip
    return MintedView(
        signed=_native.encode_claims(claims) + bytes(64), jti=TOKEN, cluster_id=CLUSTER_ID, cluster_name=SAID,
        expires_ms=1, endpoints=("h:1",), fingerprint=SAID, max_uses=1, allow=("docker",),
    )  # fmt: skip


class World(NamedTuple):
    directory: Path
    nodes: Nodes
    mesh: QuietMesh
    table: Pairings
    clock: Clock

    def waiting(self) -> dict[str, str]:
        """Let a device ask without a token; return what stands for its id and its code."""
        dice = random.Random()
        value = dice.randbytes(32)
        asks = PairRequest(dice.randbytes(32), commitment(value), "pi", "Edge", "a Pi", "0.1.0")
        source = str(dice.random())
        now = self.clock.boot()
        made = self.table.begin(asks, Came(source, SAID, b"e" * 32, dice.randbytes(16).hex(), bytes(32)), now)
        assert isinstance(made, Pairing), made
        self.table.reveal(made.pairing_id, value, b"e" * 32, KEY, now)
        made.asking = msgspec.structs.replace(asks, name=SAID, hardware=SAID, node_class=SAID, version=SAID)
        return {"ID": made.pairing_id, "CODE": made.code}

    async def run(self, *words: str) -> int:
        options, dashes, command = words, (), ()
        if "--" in words:
            at = words.index("--")
            options, dashes, command = words[:at], ("--",), words[at + 1 :]
        place = ("--data-dir", str(self.directory))
        return await asyncio.to_thread(cluster.main, [*options, *place, *dashes, *command])


@contextlib.asynccontextmanager
async def world(directory: Path) -> AsyncIterator[World]:
    device = msgspec.convert(hostile(msgspec.to_builtins(profile("pi", engine="docker"))), Profile)
    device = msgspec.structs.replace(device, volumes=(Kept(SAID, 0, SAID),))
    async with inside(directory) as parts:
        made = World(directory, Nodes(), QuietMesh(), Pairings(CLUSTER_ID, on=True), parts.clock)
        assert await parts.join(f"pi{SAID}", profile=device) == PI
        assert await parts.join("other", state=NodeState.DOWN) == OTHER
        wanted = spec(f"w{SAID}", command=(SAID,), env={"A": SAID})
        await parts.apply(SubmitWorkload, workload_id=WORKLOAD, spec=wanted)
        goes_on = spec(f"s{SAID}", command=(SAID,), mode=Mode.SERVICE, restart=RestartPolicy.ALWAYS)
        goes_on = msgspec.structs.replace(goes_on, domains=(Domain(f"d{SAID}", f"/{SAID}"),))
        await parts.apply(SubmitWorkload, workload_id=SERVICE, spec=goes_on)
        await parts.until(lambda: len(parts.cluster.assignments) > 1)
        await parts.observe(f"{WORKLOAD}.0.1", AssignmentState.FAILED, reason=SAID, exit_code=1)
        of = {"digest": "d1" * 32, "size": 1, "platforms": (SAID,), "content": {}}
        for name in (f"i{SAID}", "spare"):
            await parts.apply(PushImage, name=name, **of)
        made.mesh.happenings.add(1, "gossip", "event", PI, SAID)
        made.mesh.known = {PI: MeshView(PI, "alive", "members", 1500, SAID, udp=True, rtt_us=2500)}
        made.mesh.answer = MeshMeasured(1, "alive", 2500)
        pairing = PairingService(made.table, lambda: KEY, mint, parts.clock, parts.tasks)
        services = dataclasses.replace(
            services_of(parts, made.nodes, made.mesh),
            pairing=pairing,
            mint=mint,
            troubles=lambda: (SAID,),
            reach=lambda: Reach((SAID,)),
        )
        async with server.served(services, str(directory / "admin.sock")):
            yield made


class Person(io.StringIO):
    """Somebody at a terminal who says yes."""

    def isatty(self) -> bool:
        return True

    def readline(self, _size: int = -1) -> str:
        return "y\n"


async def test_nothing_that_is_known_of_nodes_drives_a_terminal(tmp_path, capsys, monkeypatch) -> None:
    known = dict(commands(cluster.build()))
    assert set(known) == {*ASKED, RAW}, "a new command needs a row"
    monkeypatch.setattr("sys.stdin", Person())
    done = set()
    async with world(tmp_path) as one:
        one.waiting()
        for name, asked in ASKED.items():
            for words, form in itertools.product(asked, formats(known[name])):
                told = one.waiting() if {"ID", "CODE"} & {*words} else {}
                if await one.run(*name.split(), *form, *(told.get(word, word) for word in words)) == 0:
                    done.add(name)
                shown = capsys.readouterr()
                assert driven(shown.out + shown.err) == "", (name, form, shown)
    idle = {
        "ui",
        "domains on",
        "domains root",
        "problems dismiss",
        "notify add",
        "notify test",
        "notify rm",
        "cluster api",
        "kubeconfig",
        "nodes allow",
        "trigger",
        "migrate",
        "port-forward",
        "exec",
        "cp",
        "image push",
        "volume backup",
        "volume restore",
        "volume rm",
        "users revoke",
        "cluster update",
        "nodes recover",
        "offsite on",
        "offsite get",
        "start",
        "rm",
    }
    idle |= {"backup", "restore", "rollback"}  # as the commands that they stand for
    idle |= {"nodes shell", "nodes reboot"}  # they need a connected node
    idle |= {"update pin", "update unpin"}  # they need a fleet, which has its own tests
    assert done >= set(ASKED) - idle, "each was seen to work, where there was something to do"


async def test_a_workloads_output_is_shown_as_it_is_and_a_refusal_is_not(tmp_path, capfdbinary) -> None:
    async with world(tmp_path) as one:
        one.nodes.written = [SAID.encode()]
        assert await one.run("logs", WORKLOAD) == 0
        assert capfdbinary.readouterr().out == SAID.encode()
        one.nodes.broken = SAID
        assert await one.run("logs", WORKLOAD) != 0
        one.mesh.answer = None
        assert await one.run("nodes", "rtt", PI, OTHER) != 0
        assert driven(capfdbinary.readouterr().err.decode()) == ""


# ---- the device's own program


def filled(kind: inspect.Type) -> Any:
    """Return a value of a type in which every text is hostile."""
    value: Any = SAID
    match kind:
        case inspect.StructType(fields=fields):
            value = {one.encode_name: filled(one.type) for one in fields}
        case inspect.UnionType(types=types):
            value = filled(types[0])
        case inspect.VarTupleType(item_type=item):
            value = [filled(item)]
        case inspect.DictType(value_type=item):
            value = {SAID: filled(item)}
        case inspect.LiteralType(values=values):
            value = values[0]
        case inspect.BoolType() | inspect.IntType() | inspect.FloatType():
            value = isinstance(kind, inspect.BoolType) or 1
    return value


@pytest.mark.parametrize("form", ["table", "json", "yaml"])
async def test_nothing_that_an_agent_was_told_drives_a_terminal(tmp_path, capsys, form) -> None:
    async def answer(command: control.Command) -> object:
        if command.do == "leave":
            raise error("SWL-209", detail=SAID, name=SAID)
        return filled(inspect.type_info({"status": StatusView, "health": HealthView}[command.do]))

    agent = asyncio.create_task(control.ControlServer(control.bind(str(tmp_path)), answer).serve())
    place = ["--data-dir", str(tmp_path)]
    for words, code in ((["status", "-o", form], 0), (["health", "-o", form], 0), (["leave"], 3)):
        assert await asyncio.to_thread(node.main, [*words, *place]) == code, capsys.readouterr()
        shown = capsys.readouterr()
        assert driven(shown.out + shown.err) == "", shown
    agent.cancel()


def test_only_output_of_workloads_and_what_is_ours_goes_around_it() -> None:
    """Every other word of both programs is written by a method that makes it plain (ruff: T201)."""
    around = {
        (path.name, found)
        for path in (Path(cluster.__file__).parents[1]).rglob("*.py")
        for found in re.findall(r"render\.(raw|draw|output)\(", path.read_text())
    }
    assert around == {
        ("logs.py", "output"),
        ("attach.py", "output"),
        ("completion.py", "raw"),  # a script for the shell
        ("exec_command.py", "raw"),  # what a command in a replica writes
        ("cluster_status.py", "raw"),  # metrics, which hold no word of a node
        ("tokens.py", "draw"),  # the QR code of a token
        ("ui.py", "draw"),  # and of an address
    }
