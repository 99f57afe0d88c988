"""Commands in one string are read as Docker Compose reads them, and ``docker run`` as Bash and Docker do."""

from __future__ import annotations

import contextlib
import json
import random
import shutil
import subprocess
import uuid
from pathlib import Path
from typing import Any

import docker
import pytest

from swarmlet.manifests.compose import commands
from swarmlet.manifests.docker_run import to_compose
from tests.fakes.images import shell_image
from tests.integration.oracle import compose, needs_compose

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]

PIECES = [
    "a", "b c", " ", "\n", "2", "--x=1", "#", "$X", "\\ ", "\\$", "\\\\", '\\"', "\\\n", "''", '""',
    "'a \\ \"b'", '"a \\$b \\` \\. \'c"', '"a;b"', "`a b`", "`a;b`",
    "$(a b)", '$(a "b;")', ";", "&&", "|", ">", "<",
]  # fmt: skip
LINES = [
    "-e A='a b' -e \"B=x\\\"y\\\\z\\n\" -e C=a\\ b -e D= -e 'E=$x' -e F=\\$y IMAGE",
    '-e G=$SET -e "H=${UNSET:-d}"e IMAGE',
    "-dit --init --read-only -w /tmp -u 5:6 -h box --stop-signal QUIT IMAGE",
    "--stop-timeout 42 IMAGE sh -c 'a; b' -- '' c#d",
    "--entrypoint a --entrypoint 'b c' -l x=y --label z IMAGE -e  # a remark",
    "--entrypoint '' -p 127.0.0.1:8080:80 -p53:53/udp --expose 9/tcp --restart=on-failure:3 IMAGE true",
    '--mount type=bind,src=`pwd`,dst=/a,ro --mount source=NAME,target=/b -v "$(pwd)":/c:ro --tmpfs /d IMAGE',
    "--ulimit nofile=100:200 --ulimit core=0 -m 64m --shm-size=1g --pids-limit 77 --cpus 0.5 IMAGE",
    "--health-cmd 'test -e \"/x y\"' --health-interval 7s --health-retries=2 --log-opt max-size=1m IMAGE",
    "--privileged --cap-add SYS_ADMIN --pid host --ipc=host IMAGE",
    "--group-add 7 --add-host a:192.0.2.9 --net none IMAGE",
    "\\\n  -e A=1 `#optional` \\\n  --no-healthcheck --sysctl net.core.somaxconn=99 \\\n  -- IMAGE\n# done\n",
]  # fmt: skip
CONFIG = "Cmd Entrypoint User WorkingDir StopSignal StopTimeout Tty OpenStdin Healthcheck ExposedPorts"
HOST = """Init ReadonlyRootfs PortBindings Memory ShmSize PidsLimit NanoCpus Privileged PidMode IpcMode
    GroupAdd ExtraHosts Sysctls LogConfig RestartPolicy Tmpfs"""


def test_a_command_in_one_string_has_the_words_that_compose_gives_it(tmp_path: Path) -> None:
    needs_compose()
    dice = random.Random(1)
    texts = ["x " + "".join(dice.choices(PIECES, k=dice.randint(1, 7))) for _ in range(400)]
    services = {f"s{n}": {"image": "x", "command": text.replace("$", "$$")} for n, text in enumerate(texts)}
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": services}))
    words = ["docker-compose", "-p", "words", "config", "--format", "json"]
    theirs = json.loads(subprocess.run(words, cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout)
    for number, text in enumerate(texts):
        expected = [word.replace("$$", "$") for word in theirs["services"][f"s{number}"]["command"]]
        assert commands.split(text).words == expected, text


def traits(container: dict[str, Any]) -> dict[str, Any]:
    config, host = container["Config"], container["HostConfig"]
    labels = {name: text for name, text in config["Labels"].items() if not name.startswith("com.docker.")}
    return {
        **{name: config.get(name) or None for name in CONFIG.split()},
        **{name: host.get(name) or None for name in HOST.split()},
        "env": sorted(config["Env"]),
        "labels": labels,
        "has no network": host["NetworkMode"] == "none",
        "capabilities": [name.removeprefix("CAP_") for name in host["CapAdd"] or ()],
        "ulimits": sorted(host["Ulimits"] or (), key=lambda limit: limit["Name"]),
        "mounts": sorted(
            (one["Destination"], one["RW"], one["Source"] if one["Type"] == "bind" else one["Type"])
            for one in container["Mounts"]
        ),
    }


def test_a_pasted_command_creates_the_container_that_docker_creates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needs_compose()
    monkeypatch.setenv("SET", "value")
    with (
        shell_image('CMD ["sleep", "9"]', 'ENTRYPOINT ["env"]') as image,
        contextlib.closing(docker.APIClient(version="auto")) as engine,
    ):
        for line in LINES:
            name = f"pasted{uuid.uuid4().hex[:8]}"
            rest = f"--name {name} " + line.replace("IMAGE", image).replace("NAME", name)
            create = f"{shutil.which('docker')} create {rest.replace('-dit', '-it')}"
            subprocess.run(["bash", "-c", create], cwd=tmp_path, check=True, stdout=subprocess.DEVNULL)
            theirs = traits(engine.inspect_container(name))
            engine.remove_container(name, v=True)
            with contextlib.suppress(docker.errors.NotFound):
                engine.remove_volume(name)
            (tmp_path / "compose.yaml").write_text(to_compose(f"docker run {rest}"))
            try:
                compose(tmp_path, "create")
                assert traits(engine.inspect_container(name)) == theirs, line
            finally:
                compose(tmp_path, "down", "--volumes")
