"""A person on macOS or Windows uses a cluster: ``other_system.py SYSTEM INVITATION PORT PORT``.

Run it in an empty folder, and give it two free ports. On Linux, all that the system lacks is taken away
first. The cluster has a node for processes. All commands run in this one process, which saves the start of
each; the last line of the output is a new join token.
"""

import errno
import importlib
import json
import os
import select
import signal
import socket
import sys
import threading
import time
import urllib.request
from pathlib import Path

_OF_LINUX = {
    os: "getxattr listxattr setxattr removexattr memfd_create O_PATH O_TMPFILE sched_getaffinity pidfd_open",
    socket: "TCP_KEEPIDLE SO_PEERCRED",
    time: "CLOCK_BOOTTIME",
    select: "epoll poll",
}
_OF_UNIX = {
    os: "geteuid getuid getgid getpgrp tcgetpgrp chown fchown fchmod fork pread sync mkfifo uname"
    " major minor makedev sysconf O_CLOEXEC O_NOFOLLOW O_NONBLOCK O_DIRECTORY SEEK_DATA SEEK_HOLE",
    socket: "AF_UNIX MSG_DONTWAIT",
    time: "clock_gettime",
    signal: "SIGHUP SIGWINCH SIGKILL SIGPIPE SIGUSR1 pthread_sigmask",
}
PROGRAM = b"""#!/usr/bin/python3
import os, socket
print("it began", flush=True)
with socket.create_server(("127.0.0.1", int(os.environ["SWARM_PORT"]))) as server:
    while True:
        with server.accept()[0] as peer:
            peer.sendall(b"".join(iter(lambda: peer.recv(65536), b""))[::-1])
"""
DEPLOYMENT = """
app: shop
workloads:
  db: {source: program, command: [./bin/start], volumes: [data:data], stop_grace: 1s}
"""
COMPOSE = "services: {web: {image: nginx, env_file: site/web.env, volumes: ['./site:/site:ro']}}"


def tcp_pair(*_: object) -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


def without_proc(event: str, arguments: tuple) -> None:
    if event in {"open", "os.listdir"} and str(arguments[0]).startswith("/proc/"):
        raise FileNotFoundError(errno.ENOENT, "No such file or directory", arguments[0])


def take_away(system: str) -> None:
    for name in ("asyncio", "aiohttp.web", "subprocess", "tarfile", "tempfile", "uuid", "webbrowser"):
        importlib.import_module(name)  # they have their own ways for each system
    sys.modules["tempfile"]._O_TMPFILE_WORKS = False
    sys.modules["subprocess"].Popen.kill = lambda process: process.send_signal(9)
    missing = [
        "swarmlet._native",
        "psutil",
        "h11",
        "prometheus_client",
        "zeroconf",
        "dns",
        "uvloop",
    ]
    if system == "windows":
        missing += ["fcntl", "termios", "tty", "pwd", "grp", "resource"]
        socket.socketpair = tcp_pair
        shutil = sys.modules["shutil"]  # it has chosen the way of Unix to remove a tree
        shutil._use_fd_functions, shutil._rmtree_impl = False, shutil._rmtree_unsafe
    else:
        socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    sys.modules.update(dict.fromkeys(missing))
    for module, names in (*_OF_LINUX.items(), *(_OF_UNIX.items() if system == "windows" else ())):
        for name in names.split():
            vars(module).pop(name, None)
    sys.addaudithook(without_proc)
    sys.platform = system


def until(attempt):
    deadline = time.monotonic() + 30
    while True:
        try:
            return attempt()
        except (OSError, SystemExit):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.1)


def serve(port: int, *words: str) -> None:
    """Start a command that listens on ``port``, and wait until it answers."""
    from swarmlet.cli.cluster import main  # noqa: PLC0415 - once the system is another

    threading.Thread(target=main, args=([*words],), daemon=True).start()
    until(lambda: socket.create_connection(("127.0.0.1", port)).close())


def work(invitation: str, ui_port: int, forwarded_port: int) -> str:
    from client_use import run, use  # noqa: PLC0415 - as above

    from swarmlet.client import Swarm  # noqa: PLC0415

    here = Path.cwd()
    use(here)
    run("login", invitation, says="logged in")
    assert run("context", "ls", "-o", "name") == "stratoswarm\n"
    for words in (
        "nodes ls",
        "cluster status",
        "cluster metrics",
        "users ls",
        "audit",
        "image ls",
        "secret ls",
    ):
        run(*words.split())
    run("kubeconfig", "--file", str(here / "kube"))
    assert "token: swarm_api_" in (here / "kube").read_text()

    data = b"\r\n\x1a\n" + os.urandom(300_000)
    for name, content in {
        "program/bin/start": PROGRAM, "program/data.bin": data, "shop.yaml": DEPLOYMENT.encode(),
        "blog/compose.yaml": COMPOSE.encode(), "blog/site/web.env": b"A=1\r\n", "job.py": b"print(6 * 7)",
    }.items():  # fmt: skip
        (here / name).parent.mkdir(parents=True, exist_ok=True)
        (here / name).write_bytes(content)
    if hasattr(os, "geteuid"):  # elsewhere its first line makes it a program
        (here / "program/bin/start").chmod(0o755)
    run("deploy", "--detach", str(here / "shop.yaml"))
    until(lambda: run("logs", "db", says="it began"))
    assert json.loads(run("ps", "-o", "json"))["items"][0]["running"] == 1
    run("exec", "db", "--", "sh", "-c", "test ! -x data.bin && echo plain; exit 7", code=7, says="plain\n")
    run("cp", str(here / "program" / "data.bin"), "db:data/")
    run("volume", "backup", "shop", str(here / "shop.tar"))
    run("exec", "db", "--", "rm", "data/data.bin")
    run("volume", "restore", str(here / "shop.tar"), "--replace")
    run("cp", "db:data/", str(here / "copy"))
    assert (here / "copy/data.bin").read_bytes() == data
    assert not list(here.glob(".shop*"))
    run("deploy", "--dry-run", str(here / "blog"), code=6, says="all of blog (web)")  # the node has no engine

    swarm = Swarm()
    assert swarm.run(["cat", "job.py"], files=[here / "job.py"]).output().strip() == "print(6 * 7)"
    assert int(swarm.workload("db").exec("wc", "-c", input=data).stdout) == len(data)
    run("run", "--attach", "--file", f"{here / 'job.py'}:other.py", "--", "cat", "other.py", says="6 * 7")
    token = run("cluster", "create-join-token", "--qr").split("swarm_join_")[1].split()[0]

    until(lambda: run("exec", "db", "--", "sh", "-c", 'python3 -c "$0" "$SWARM_PORT"', CONNECT))
    serve(ui_port, "ui", "--no-browser", "--port", str(ui_port))
    assert b"<html" in urllib.request.urlopen(f"http://127.0.0.1:{ui_port}/", timeout=30).read().lower()
    own = run("exec", "db", "--", "printenv", "SWARM_PORT").strip().splitlines()[-1]
    serve(forwarded_port, "port-forward", "db", f"{forwarded_port}:{own}")
    with socket.create_connection(("127.0.0.1", forwarded_port), 30) as peer:
        peer.sendall(data)
        peer.shutdown(socket.SHUT_WR)
        assert b"".join(iter(lambda: peer.recv(65536), b"")) == data[::-1]
    run("stop", "--app", "shop")
    return f"swarm_join_{token}"


CONNECT = "import socket, sys; socket.create_connection(('127.0.0.1', int(sys.argv[1])))"

if __name__ == "__main__":
    sys.path.insert(0, str(Path(__file__).parents[2] / "wheels"))
    if sys.platform == "linux":
        take_away(sys.argv[1])
    print(work(sys.argv[2], *map(int, sys.argv[3:])), flush=True)
    os._exit(0)  # two commands still serve
