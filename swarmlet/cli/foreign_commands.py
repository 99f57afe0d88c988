"""Commands and options of other tools, with their equivalents here. Pure data.

An unknown command or option is looked up here before its near misses, which only help after a typing error.
"""

from __future__ import annotations

from typing import Final

_OUTPUT = "stratoswarm logs -f NAME  shows the workload's output"
_STARTED_ANEW = "stratoswarm stop NAME,  then  stratoswarm run  it again"
_TOKEN = "stratoswarm cluster create-join-token"  # noqa: S105 - a command
_WORK = "stratoswarm ps  for workloads,  stratoswarm nodes ls  for nodes"

_IMAGE = "stratoswarm run IMAGE  pulls the image on the node that runs it"
_PUSHED = "stratoswarm image push IMAGE,  then  stratoswarm run IMAGE"

#: Commands of the cluster.
CLUSTER: Final = {
    "apply": "stratoswarm deploy FILE",
    "attach": _OUTPUT,
    "build": f"docker build -t IMAGE .;  {_PUSHED}",
    "compose": "stratoswarm deploy compose.yaml",
    "create-token": _TOKEN,
    "delete": "stratoswarm rm APP  for an app,  stratoswarm nodes rm NODE  for a node",
    "describe": "stratoswarm inspect NAME,  or  stratoswarm nodes inspect NODE",
    "get": _WORK,
    "help": "stratoswarm --help",
    "images": "stratoswarm image ls",
    "info": "stratoswarm cluster status",
    "init": "stratoswarm up",
    "invite": _TOKEN,
    "join": f"on the device run  swarmlet join --token TOKEN;  to create a token:  {_TOKEN}",
    "join-token": _TOKEN,
    "kill": "stratoswarm stop NAME;"
    "  to have workloads killed immediately, start them with  stratoswarm run --stop-grace 0s",
    "list": _WORK,
    "ls": _WORK,
    "node": "stratoswarm nodes ls",
    "port": "stratoswarm nodes ls -o wide  shows the addresses that processes listen on",
    "load": _PUSHED,
    "pull": _IMAGE,
    "push": _PUSHED,
    "rollout": "stratoswarm update status NAME",
    "rename": f"{_STARTED_ANEW}  with another --name",
    "service": "stratoswarm ps",
    "stats": "stratoswarm nodes ls --watch",
    "submit": "stratoswarm run -- COMMAND...",
    "version": "stratoswarm --version",
    "wait": "stratoswarm run --wait -- COMMAND...",
}

#: Commands of ``nodes`` and of ``cluster``.
NODES: Final = {
    "add": f"on the device run  swarmlet join --token TOKEN;  to create a token:  {_TOKEN}",
    "delete": "stratoswarm nodes rm NODE",
    "exec": "stratoswarm nodes shell NODE -- COMMAND",
    "list": "stratoswarm nodes ls",
    "remove": "stratoswarm nodes rm NODE",
    "restart": "stratoswarm nodes reboot NODE",
    "show": "stratoswarm nodes inspect NODE",
    "ssh": "stratoswarm nodes shell NODE",
}
INNER_CLUSTER: Final = {
    "create": "stratoswarm up",
    "down": "stratoswarm down",
    "join": f"on the device run  swarmlet join --token TOKEN;  to create a token:  {_TOKEN}",
    "stop": "stratoswarm down,  or stop  stratoswarm cluster start  (Ctrl-C, or systemctl stop)",
    "up": "stratoswarm up",
}

#: Commands of a device.
DEVICE: Final = {
    "daemon": "swarmlet run",
    "help": "swarmlet --help",
    "info": "swarmlet status,  or  swarmlet profile-hardware",
    "logs": "stratoswarm logs NAME  on the coordinator shows the output of a workload",
    "nodes": "stratoswarm nodes ls  on the coordinator",
    "ps": "stratoswarm ps  on the coordinator",
    "restart": "stop the agent and start it again:  swarmlet run",
    "start": "swarmlet run;  to join for the first time:  swarmlet join --token TOKEN",
    "stop": "stop the agent with Ctrl-C, systemctl or docker stop;  to leave the cluster:  swarmlet leave",
    "up": "swarmlet run  starts this node's agent;  stratoswarm up  starts a cluster",
    "version": "swarmlet --version",
}

_NO_TERMINAL = (
    f"omit this option: workloads have no terminal, except with  run --like;  use  --attach  or  {_OUTPUT}"
)
PORTS = (
    "omit this option: a process shares the network of its node;"
    "  --publish 8080:80  forwards a port of the coordinator to a workload"
)
_FILES = (
    "--volume NAME:PATH  keeps a directory on the workload's node;  --file PATH  uploads files from this"
    " machine;  a process can also read the directories in its node's SWARM_READABLE_DIRS"
)

_ELSEWHERE = "--constraint name==NODE"
_SEVERAL = "--replicas N"
_WITHIN = "omit this option, and use  sh -c 'cd DIRECTORY && ...'  as the command"

_IN_A_FILE = "in a deploy file:  container: {{{}}}"

#: Options of ``deploy``.
DEPLOY: Final = {
    "-f": "stratoswarm deploy FILE",
    "--file": "stratoswarm deploy FILE",
    "--profile": "COMPOSE_PROFILES=NAME stratoswarm deploy",
    "--env-file": "COMPOSE_ENV_FILES=FILE stratoswarm deploy",
    "--build": "omit this option: each deploy builds the services that have  build:  and no  image:",
    "--force-recreate": "stratoswarm restart NAME",
    "--remove-orphans": "--prune",
    "--scale": "stratoswarm scale NAME=N  afterwards",
    "--wait": "omit this option: the command waits unless you add  --detach",
}

_OWN_USER = "omit this option: the command runs as the workload's user"
_VARIABLES = "stratoswarm exec NAME -- env KEY=VALUE COMMAND..."

#: Options of ``exec``.
EXEC: Final = {
    "-T": "omit this option: the command gets a terminal only with  -t",
    "-e": _VARIABLES,
    "--env": _VARIABLES,
    "--index": "--replica N",
    "-u": _OWN_USER,
    "--user": _OWN_USER,
    "-w": _WITHIN,
    "--workdir": _WITHIN,
}

#: Options of ``run``.
RUN: Final = {
    "--add-host": _IN_A_FILE.format("hosts: {NAME: ADDRESS}"),
    "--cpus": "--cpu CORES",
    "--cron": "--schedule '30 4 * * *'",
    "--hostname": "--name NAME",
    "--image": "stratoswarm run IMAGE",
    "--instances": _SEVERAL,
    "--interactive": _NO_TERMINAL,
    "--label": "stratoswarm nodes label NODE KEY=VALUE;  then  --constraint KEY==VALUE",
    "--mount": _FILES,
    "--net": "--network host,  or  --network none",
    "--on": _ELSEWHERE,
    "--privileged": "write  privileged: true  in a Compose file, and run  stratoswarm deploy --privileged",
    "--pull": f"omit this option:  {_IMAGE}",
    "--read-only": _IN_A_FILE.format("read_only: true"),
    "--shm-size": _IN_A_FILE.format("shm: 1g"),
    "--rm": "omit this option: nodes remove finished workloads automatically",
    "--scale": _SEVERAL,
    "--now": "create the scheduled workload first; to run it immediately:  stratoswarm trigger NAME",
    "--tz": "--timezone ZONE",
    "--tty": _NO_TERMINAL,
    "--workdir": _WITHIN,
    "-i": _NO_TERMINAL,
    "-it": _NO_TERMINAL,
    "-m": "--memory SIZE",
    "-n": f"--name NAME,  or  {_SEVERAL}",
    "-t": _NO_TERMINAL,
    "-ti": _NO_TERMINAL,
    "-w": _WITHIN,
}
