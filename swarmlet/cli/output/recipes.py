"""The texts to paste on a device: docker, compose, systemd, cloud-init. Pure.

Every form is one command to paste, so that a prompt for a password reads no line of it as an answer. The
token goes into a file that only root can read, never into an argument list, which every user of the device
can see. The container form also has the one line of the specification, in a comment that says who can see the
token. ``make docs`` writes the files of ``deploy/`` that these forms share from this module.
"""

from __future__ import annotations

import textwrap
from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet import __version__, published
from swarmlet.boot.units import AGENT_UNIT, CONTAINERS_UNIT, DROP_IN_FILE, TOKEN_FILE, UNIT_FILE, VENV
from swarmlet.cli.output import join_command
from swarmlet.errors import Exit
from swarmlet.model.views import Installer

#: Where the forms with pip look for the wheel of an unpublished build.
WHEEL: Final = f"/opt/wheels/swarmlet-{__version__}-*.whl"
#: Docker's socket for the agent's container, which the agent needs to run containers.
SOCKET_MOUNT: Final = "/var/run/docker.sock:/var/run/docker.sock"
_BESIDE: Final = "containers.conf"
#: The consequence of that, for every text that adds the socket.
SOCKET_MEANS: Final = "Docker access equals root access on this device"


class Invitation(NamedTuple):
    """The values in a recipe.

    Args:
        token: The join token.
        cluster: The address devices reach first, as ``host:port``.
        expires: When the token ends, as people read it.
        devices: How many it admits, as people read it.
        containers: Whether its nodes may run containers, which needs Docker's socket on the device.
        installer: Where devices fetch the agent, if the cluster hands it out.
        ephemeral: Whether the token is for a launch template.
        options: Further options of ``swarmlet join``, each after a blank.
    """

    token: str
    cluster: str
    expires: str
    devices: str
    containers: bool = False
    installer: Installer | None = None
    ephemeral: bool = False
    options: str = ""


_SOCKET_OFF: Final = f"""\
      # For workloads that are containers ({SOCKET_MEANS}):
      # - {SOCKET_MOUNT}
"""
_SOCKET_ON: Final = f"""\
      # For workloads that are containers, which the token allows ({SOCKET_MEANS}):
      - {SOCKET_MOUNT}
"""

COMPOSE: Final = f"""\
# One device as a member of a StratoSwarm cluster. The token is in a file that only root can read:
#   stratoswarm cluster create-join-token -q | ssh DEVICE 'umask 077; cat >swarmlet-token'
#   ssh -t DEVICE 'sudo install -D -m 600 swarmlet-token {TOKEN_FILE} && rm swarmlet-token'
# The agent reads it until the device has joined. Leave the file there, because the container mounts it.
services:
  swarmlet:
    image: {published.LOCAL_IMAGE}
    container_name: swarmlet
    command: ["join", "--token-file", "/run/secrets/token"]
    # To find the cluster on the network. On Docker Desktop leave it out: there the host is a virtual machine.
    network_mode: host
    restart: unless-stopped
    stop_grace_period: 20s
    volumes:
      - /opt/swarmlet:/data
{_SOCKET_OFF}\
    secrets:
      - token
    # The agent starts as root to read the token and take over /data, then changes to its own user for good.
    # It keeps NET_BIND_SERVICE alone, for published ports below 1024.
    cap_drop: ["ALL"]
    cap_add: ["CHOWN", "DAC_OVERRIDE", "FOWNER", "NET_BIND_SERVICE", "SETGID", "SETUID"]
    security_opt: ["no-new-privileges:true"]
    # environment:
    #   SWARM_NODE_NAME: garden-sensor-01
    #   SWARM_MAX_MEMORY_MB: "256"
secrets:
  token:
    file: {TOKEN_FILE}
"""

#: Only where the memory controller is off; the kernel reads it at its next start. cloud-init makes one script
#: of all commands, so none of them may end it.
_MEMORY_CGROUP: Final = """\
if ! grep -qsw memory /sys/fs/cgroup/cgroup.controllers /proc/self/cgroup; then
  for file in /boot/firmware/cmdline.txt /boot/cmdline.txt; do
    grep -qs root= "$file" || continue
    grep -q cgroup_enable=memory "$file" && break
    sed -i '1s/$/ cgroup_enable=memory/' "$file"
    echo "swarmlet: cgroup_enable=memory is in $file now; this device restarts once for it"
    touch /run/swarmlet-restart
    break
  done
fi
"""

#: cloud-init notes a step as done before it runs it, so a power cut would end the first boot for good.
_INSTANCE: Final = "/var/lib/cloud/instance"
_AGAIN: Final = f"""\
# After a power cut the first boot begins again, until it has come to its end.
[ -e {_INSTANCE}/swarmlet-done ] ||
  for step in write_files runcmd scripts_user; do rm -f {_INSTANCE}/sem/config_$step; done
"""
_DONE: Final = f"sync; touch {_INSTANCE}/swarmlet-done; sync"

#: A device without internet access joins after ten minutes all the same, and runs processes.
_INSTALL_DOCKER: Final = """\
if ! command -v docker >/dev/null && ! command -v podman >/dev/null; then
  for try in $(command -v apt-get >/dev/null && seq 20); do
    export DEBIAN_FRONTEND=noninteractive
    dpkg --configure -a || true
    apt-get update -qq && apt-get install -qq docker.io && break
    sleep 30
  done
  command -v docker >/dev/null || echo "swarmlet: Docker was not installed, so this node runs no containers"
fi
"""

#: Overwrites the token in place, since deleted blocks stay readable. cloud-init brings Python.
_ERASE: Final = """\
copies=$(grep -rlsF swarm_join_ /var/lib/cloud /run/cloud-init) || true
python3 - /boot/firmware/user-data /boot/user-data $copies <<'END'
import os, sys
token = b"{token}"
for path in filter(os.path.isfile, sys.argv[1:]):
    with open(path, "r+b") as file:
        data = file.read()
        file.seek(0)
        file.write(data.replace(token, b"erased".ljust(len(token), b"_")))
END
"""
#: The owner's user data may have a ``power_state`` of its own.
_RESTART: Final = """\
[ ! -e /run/swarmlet-restart ] || systemd-run --quiet sh -c 'cloud-init status --wait; systemctl reboot'
"""

_FOR_DEVICE: Final = (
    "# User data for a machine with cloud-init, which joins at its first boot. If the memory cgroup is",
    "# disabled, it enables it in cmdline.txt and reboots once. For a card from Raspberry Pi Imager, use",
    "# --card instead, which keeps your login.",
)
_FOR_GROUP: Final = (
    "# User data for a launch template. Each machine joins when it boots, and leaves when it shuts down.",
)

#: The start of the specification's line.
DOCKER_RUN: Final = (
    "docker run -d --restart unless-stopped --network host --name swarmlet -v /opt/swarmlet:/data"
)


def docker(invitation: Invitation) -> str:
    """Return the container form, and below it, as a comment, the one line of the specification."""
    start = DOCKER_RUN + (f" -v {SOCKET_MOUNT}" if invitation.containers else "")
    join = f"{published.image()} join{invitation.options}"
    filed = (
        f"{start} \\\n  -v {TOKEN_FILE}:/run/secrets/token:ro \\\n"
        f"  {join} --token-file /run/secrets/token --cluster {invitation.cluster}\n"
    )
    plain = f"# {start} {join} --token {invitation.token} --cluster {invitation.cluster}\n"
    note = "# The same in one line, which shows the token to all users of the device (ps, docker inspect):\n"
    return _head(invitation, "Docker" + _and_image()) + _as_root(_token(invitation) + filed) + note + plain


def compose(invitation: Invitation) -> str:
    """Return the container form as a compose file with the token as its secret, and its start."""
    place = "/etc/swarmlet/compose.yaml"
    start = f"docker compose -f {place} up -d </dev/null\n"
    text = COMPOSE.replace(_SOCKET_OFF, _SOCKET_ON) if invitation.containers else COMPOSE
    text = text.replace(published.LOCAL_IMAGE, published.image())
    text = text.replace('["join"', '["join"' + "".join(f', "{word}"' for word in invitation.options.split()))
    body = _token(invitation) + _file(place, text) + start
    return _head(invitation, "Docker with its compose plugin" + _and_image()) + _as_root(body)


def systemd(invitation: Invitation) -> str:
    """Return the form without containers: pip into a virtual environment, a unit, its credential.

    An unpublished build has nothing for pip, so it prefers the join command, which also installs a unit.
    """
    if invitation.installer is not None and not published.is_published():
        command = join_command.curl(invitation.installer, invitation.token, invitation.options)
        needs = "curl,\n# and Python 3.11 or newer if the coordinator is from  make install"
        return f"{_head(invitation, needs, _BESIDE)}{command}\n"
    body = (
        _token(invitation)
        + "".join(f"{line} </dev/null\n" for line in _install())
        + _file(UNIT_FILE, _build_unit(invitation))
        + (_drop_in() if invitation.containers else "")
        + "systemctl daemon-reload\nsystemctl enable --now swarmlet.service\n"
    )
    needs = "Python 3.11 or newer with venv (apt-get install python3-venv)" + _and_wheel()
    return _head(invitation, needs, _BESIDE) + _as_root(body)


def cloud_init(invitation: Invitation) -> str:
    """Return user data for the first boot: the memory control group, and the cluster's agent or pip's."""
    installer = invitation.installer
    setup, commands = (
        _by_pip(invitation)
        if installer is None
        else ([], _by_line(installer, invitation.token, invitation.options))
    )
    lines = [
        "#cloud-config",
        *(_FOR_GROUP if invitation.ephemeral else _FOR_DEVICE),
        f"# The token admits {invitation.devices} until {invitation.expires}.",
        *([f"# {_allows(_BESIDE)}"] if invitation.containers else []),
        *setup,
        "bootcmd:",
        *_block("  - ", _AGAIN),
        "runcmd:",
        *_block("  - ", _MEMORY_CGROUP),
        *(_block("  - ", _INSTALL_DOCKER) if invitation.containers else ()),
        *_block("  - ", commands),
        "power_state:",
        "  mode: reboot",
        "  message: swarmlet reboots the device to enable the memory cgroup",
        "  condition: test -e /run/swarmlet-restart",
    ]
    return "\n".join(lines) + "\n"


def build_card_commands(
    installer: Installer, token: str, *, containers: bool, options: str = ""
) -> dict[str, str]:
    """Return the scripts to add to the owner's user data, by the key of their list."""
    join = _by_line(installer, token, options, then=_ERASE.format(token=token) + _RESTART)
    return {"bootcmd": _AGAIN, "runcmd": _MEMORY_CGROUP + (_INSTALL_DOCKER if containers else "") + join}


def _by_pip(invitation: Invitation) -> tuple[list[str], str]:
    """Return the keys and the commands of user data that do the same as :func:`systemd`."""
    unit = "\n".join(line for line in _build_unit(invitation).splitlines() if not line.startswith("#"))
    # In the image of a joined machine the service runs already, with that machine's token.
    verb = "restart" if invitation.ephemeral else "start"
    start = f"[ -e /run/swarmlet-restart ] || systemctl {verb} --no-block swarmlet.service"
    commands = [
        "set -e",
        f"rm -rf {VENV} # a power cut may have left half an installation",
        "# apt and pip reject downloads until a device without a hardware clock has the correct time.",
        "until " + " &&\n  ".join(_install()) + "; do",
        "  sleep 20",
        "  dpkg --configure -a || true",
        "  apt-get update -qq && apt-get install -qq python3-venv || true",
        "done",
        "systemctl daemon-reload",
        "systemctl enable swarmlet.service",
        _DONE,
        start,
    ]
    setup = [
        *([] if published.is_published() else [f"# The device needs Python{_and_wheel()}."]),
        "package_update: true",
        "packages: [python3-venv]",
        "write_files:",
        *_written(TOKEN_FILE, "0600", invitation.token),
        *_written(UNIT_FILE, "0644", unit),
        *(_written(DROP_IN_FILE, "0644", CONTAINERS_UNIT) if invitation.containers else []),
    ]
    return setup, "\n".join(commands)


def _by_line(installer: Installer, token: str, options: str, then: str = "") -> str:
    """Return commands that run the one line, again and again until the device has joined or is refused."""
    return f"""\
pause=0
while sleep $pause; do
  if command -v curl >/dev/null; then
    {join_command.curl(installer, token, options)}
  else
    {join_command.wget(installer, token, options)}
  fi
  status=$?
  case $status in {Exit.DONE:d} | {Exit.USAGE:d} | {Exit.REFUSED:d}) break ;; esac
  [ $pause -ge 120 ] || pause=$((pause * 2 + 5))
done
{then}{_DONE}
[ $status -eq 0 ]
"""


#: The forms by the word that ``--output`` takes.
RECIPES: Final[dict[str, Callable[[Invitation], str]]] = {
    "docker": docker,
    "compose": compose,
    "systemd": systemd,
    "cloud-init": cloud_init,
}


def _build_unit(invitation: Invitation) -> str:
    return AGENT_UNIT.replace("/bin/swarmlet join", f"/bin/swarmlet join{invitation.options}")


def _install() -> list[str]:
    return [
        f"python3 -m venv {VENV}",
        f"{VENV}/bin/pip install --quiet {published.requirement() if published.is_published() else WHEEL}",
        f"ln -sf {VENV}/bin/swarmlet /usr/local/bin/swarmlet",
    ]


def _and_image() -> str:
    if published.is_published():
        return ""
    image = published.LOCAL_IMAGE
    copy = f"docker save {image} | ssh DEVICE docker load"
    return f",\n# and the image {image} from  make image;\n# {copy}  copies it there"


def _and_wheel() -> str:
    return "" if published.is_published() else f",\n# and its wheel from  make wheels  as {WHEEL}"


def _head(invitation: Invitation, needs: str, access: str = "its socket") -> str:
    allows = f"# {_allows(access)}\n" if invitation.containers else ""
    return (
        f"# Paste this into a shell of the device. It needs {needs}.\n"
        f"# The token admits {invitation.devices} until {invitation.expires}.\n{allows}"
    )


def _allows(access: str) -> str:
    return f"It allows containers, so the agent gets Docker ({access}): {SOCKET_MEANS}."


def _drop_in() -> str:
    return f"mkdir -p {UNIT_FILE}.d\n" + _file(DROP_IN_FILE, CONTAINERS_UNIT)


def _as_root(body: str) -> str:
    """One command, so that a password prompt does not take the next line for its answer."""
    return f"sudo sh -eu <<'SWARMLET'\n{body}SWARMLET\n"


def _token(invitation: Invitation) -> str:
    return (
        f"umask 077\nmkdir -p /etc/swarmlet\nrm -f {TOKEN_FILE}\n"
        + _file(TOKEN_FILE, invitation.token)
        + "umask 022\n"
    )


def _file(path: str, text: str) -> str:
    return f"cat >{path} <<'END'\n{text.rstrip()}\nEND\n"


def _written(path: str, mode: str, text: str) -> list[str]:
    return [f"  - path: {path}", f"    permissions: '{mode}'", *_block("    content: ", text)]


def _block(key: str, text: str) -> list[str]:
    """Return a literal block of YAML under ``key``."""
    depth = " " * (len(key) - len(key.lstrip()) + 2)
    return [f"{key}|", *textwrap.indent(text.rstrip(), depth).splitlines()]
