"""Tiny container images made on the spot: one static program, no registry, gone afterwards.

The program does what its arguments say, one after the other:

    out TEXT, err TEXT      write a line to standard output or error
    args, env               list the arguments, the environment
    id                      uid, gid, effective capabilities, no_new_privs, seccomp mode
    limits                  rlimits of processes and open files
    sleep SECONDS           sleep; ``sleep forever`` until a signal
    write PATH              write a file, and say whether that worked
    read PATH               print the beginning of a file, or why not
    fill PATH MEGABYTES     write a large file, and say whether that worked
    mkdir PATH              make a directory, and say whether that worked
    link TARGET PATH        make a symbolic link, and say whether that worked
    drop UID PATH           as root give a file to a user and go on as that one, as entry points do
    ignore                  ignore SIGTERM from here on
    flood BYTES             write that many bytes
    eat MEGABYTES           allocate and touch memory
    listen PORT             listen on a TCP port, and say whether that worked
    serve COUNT             answer HTTP at $SWARM_PORT: that often with 200, from then on with 500
    echo PORT               send each datagram back with the port that it came from
    mount, mknod, raw       try what a workload must not be able to do
    pid, host, folder       print its number, its host's name, its directory
    kill NUMBER             send itself a signal
    from PATH               copy itself there, and do the rest from there
    exit CODE               exit
"""

from __future__ import annotations

import hashlib
import io
import shutil
import subprocess
import tarfile
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path

import docker
import docker.errors

from tests.fakes.waiting import eventually

SOURCE = r"""
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

extern char **environ;

static void said(const char *what, int failed) {
    printf("%s: %s\n", what, failed ? strerror(errno) : "done");
}

static void status(void) {
    char line[256];
    FILE *file = fopen("/proc/self/status", "r");
    printf("uid %d gid %d\n", getuid(), getgid());
    while (file && fgets(line, sizeof line, file))
        if (!strncmp(line, "CapEff:", 7) || !strncmp(line, "CapBnd:", 7) || !strncmp(line, "NoNewPrivs:", 11)
            || !strncmp(line, "Seccomp:", 8)) fputs(line, stdout);
    if (file) fclose(file);
}

static void limits(void) {
    struct rlimit limit;
    getrlimit(RLIMIT_NPROC, &limit);
    printf("nproc %lld\n", (long long)limit.rlim_cur);
    getrlimit(RLIMIT_NOFILE, &limit);
    printf("nofile %lld\n", (long long)limit.rlim_cur);
}

static void flood(long long left) {
    static char line[1024];
    memset(line, 'x', sizeof line);
    line[sizeof line - 1] = '\n';
    for (; left > 0; left -= sizeof line) fwrite(line, 1, sizeof line, stdout);
    fflush(stdout);
}

static void eat(long long megabytes) {
    for (long long n = 0; n < megabytes; n++) {
        char *part = malloc(1000000);
        if (!part) { printf("eat: no memory after %lld\n", n); fflush(stdout); exit(7); }
        memset(part, (int)n | 1, 1000000);
    }
    printf("ate %lld\n", megabytes);
}

static void fill(const char *path, long megabytes) {
    static char part[1000000];
    memset(part, 'x', sizeof part);
    int file = open(path, O_WRONLY | O_CREAT, 0600), failed = file < 0;
    while (megabytes-- > 0 && !failed) failed = write(file, part, sizeof part) != sizeof part;
    said("fill", failed);
    close(file);
}

static void serve(long good) {
    const char *port = getenv("SWARM_PORT");
    struct sockaddr_in place = {.sin_family = AF_INET, .sin_port = htons(port ? atoi(port) : 0)};
    int one = 1, server = socket(AF_INET, SOCK_STREAM, 0);
    char asked[4096];
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    int failed = bind(server, (struct sockaddr *)&place, sizeof place) || listen(server, 8);
    if (failed) { perror("serve"); exit(1); }
    printf("serves at %s\n", port);
    for (;;) {
        int client = accept(server, NULL, NULL);
        ssize_t length = read(client, asked, sizeof asked - 1);
        asked[length > 0 ? strcspn(asked, "\r") : 0] = 0;
        if (length > 0) {
            dprintf(client, "HTTP/1.1 %s\r\nContent-Length: 2\r\n\r\nok", good-- > 0 ? "200 OK" : "500 Ill");
            printf("asked %s\n", asked);
        }
        close(client);
    }
}

static void echo(int port) {
    struct sockaddr_in place = {.sin_family = AF_INET, .sin_port = htons(port)}, from;
    int server = socket(AF_INET, SOCK_DGRAM, 0);
    char data[65536], answer[65600];
    if (bind(server, (struct sockaddr *)&place, sizeof place)) { perror("echo"); exit(1); }
    for (;;) {
        socklen_t size = sizeof from;
        ssize_t length = recvfrom(server, data, sizeof data, 0, (struct sockaddr *)&from, &size);
        unsigned char *at = (unsigned char *)&from.sin_addr;
        int head = sprintf(answer, "%d.%d.%d.%d:%d ", at[0], at[1], at[2], at[3], ntohs(from.sin_port));
        if (length < 0) continue;
        memcpy(answer + head, data, length);
        sendto(server, answer, head + length, 0, (struct sockaddr *)&from, size);
    }
}

static void from(char *path, char **rest) {
    static char part[65536];
    ssize_t length;
    int source = open("/proc/self/exe", O_RDONLY), target = open(path, O_WRONLY | O_CREAT, 0755);
    while ((length = read(source, part, sizeof part)) > 0) write(target, part, length);
    close(target);
    execv(path, rest);
    said(path, 1);
}

int main(int argc, char **argv) {
    static char text[1024];
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (int n = 1; n < argc; n++) {
        const char *verb = argv[n], *word = n + 1 < argc ? argv[n + 1] : "";
        if (!strcmp(verb, "out")) { printf("%s\n", word); n++; }
        else if (!strcmp(verb, "err")) { fprintf(stderr, "%s\n", word); n++; }
        else if (!strcmp(verb, "args")) { for (int i = 0; i < argc; i++) printf("arg %s\n", argv[i]); }
        else if (!strcmp(verb, "env")) { for (char **e = environ; *e; e++) printf("env %s\n", *e); }
        else if (!strcmp(verb, "id")) status();
        else if (!strcmp(verb, "limits")) limits();
        else if (!strcmp(verb, "pid")) printf("pid %d\n", getpid());
        else if (!strcmp(verb, "host")) { gethostname(text, sizeof text); printf("host %s\n", text); }
        else if (!strcmp(verb, "folder")) printf("folder %s\n", getcwd(text, sizeof text));
        else if (!strcmp(verb, "sleep")) {
            n++;
            if (!strcmp(word, "forever")) for (;;) pause();
            usleep((useconds_t)(atof(word) * 1e6));
        }
        else if (!strcmp(verb, "write")) {
            FILE *file = fopen(word, "w");
            int failed = !file || fputs("x", file) < 0;
            said("write", failed);
            if (file) fclose(file);
            n++;
        }
        else if (!strcmp(verb, "read")) {
            char text[1024] = "";
            FILE *file = fopen(word, "r");
            int failed = !file || (fread(text, 1, sizeof text - 1, file), ferror(file));
            if (failed) said("read", failed);
            else printf("read %s\n", text);
            if (file) fclose(file);
            n++;
        }
        else if (!strcmp(verb, "fill")) { fill(word, atol(argv[n + 2])); n += 2; }
        else if (!strcmp(verb, "mkdir")) { said("mkdir", mkdir(word, 0700)); n++; }
        else if (!strcmp(verb, "link")) { said("link", symlink(word, argv[n + 2])); n += 2; }
        else if (!strcmp(verb, "drop")) {
            int user = atoi(word);
            if (!getuid() && (chown(argv[n + 2], user, user) || setgid(user) || setuid(user))) {
                perror("drop");
                exit(1);
            }
            n += 2;
        }
        else if (!strcmp(verb, "ignore")) signal(SIGTERM, SIG_IGN);
        else if (!strcmp(verb, "flood")) { flood(atoll(word)); n++; }
        else if (!strcmp(verb, "eat")) { eat(atoll(word)); n++; }
        else if (!strcmp(verb, "mount")) said("mount", mount("none", "/tmp", "tmpfs", 0, NULL));
        else if (!strcmp(verb, "mknod")) said("mknod", mknod("/tmp/dev", S_IFCHR | 0600, makedev(1, 1)));
        else if (!strcmp(verb, "listen")) {
            struct sockaddr_in place = {.sin_family = AF_INET, .sin_port = htons(atoi(word))};
            said("listen", bind(socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&place, sizeof place));
            n++;
        }
        else if (!strcmp(verb, "serve")) serve(atol(word));
        else if (!strcmp(verb, "echo")) echo(atoi(word));
        else if (!strcmp(verb, "raw")) said("raw", socket(AF_INET, SOCK_RAW, 1) < 0);
        else if (!strcmp(verb, "from")) { from(argv[n + 1], &argv[n + 1]); n++; }
        else if (!strcmp(verb, "kill")) { raise(atoi(word)); n++; }
        else if (!strcmp(verb, "exit")) { fflush(stdout); exit(atoi(word)); }
        else fprintf(stderr, "unknown word %s\n", verb);
        fflush(stdout);
    }
    return 0;
}
"""


def build_program(directory: Path) -> Path:
    """Compile the static program once per ``directory`` and return its path."""
    program = directory / "probe"
    if not program.exists():
        compiler = shutil.which("gcc") or shutil.which("cc")
        assert compiler, "a C compiler is needed to make test images"
        source = directory / "probe.c"
        source.write_text(SOURCE)
        part = directory / f"probe.{uuid.uuid4().hex}"
        subprocess.run([compiler, "-static", "-O1", "-w", "-o", str(part), str(source)], check=True)
        part.replace(program)
    return program


def image_tar(
    program: Path, places: Mapping[str, int] | None = None, files: Mapping[str, bytes] | None = None
) -> bytes:
    """Return a root file system with nothing but ``/probe``, directories by their owners, and programs."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, mode in (("tmp", 0o1777), ("run", 0o755), ("etc", 0o755)):
            folder = tarfile.TarInfo(name)
            folder.type, folder.mode = tarfile.DIRTYPE, mode
            tar.addfile(folder)
        for name, owner in (places or {}).items():
            folder = tarfile.TarInfo(name.strip("/"))
            folder.type, folder.mode, folder.uid, folder.gid = tarfile.DIRTYPE, 0o755, owner, owner
            tar.addfile(folder)
        for name, data in (files or {}).items():
            script = tarfile.TarInfo(name.strip("/"))
            script.size, script.mode = len(data), 0o755
            tar.addfile(script, io.BytesIO(data))
        info = tarfile.TarInfo("probe")
        info.size, info.mode = program.stat().st_size, 0o755
        with program.open("rb") as file:
            tar.addfile(info, file)
    return buffer.getvalue()


@contextmanager
def built_image(
    directory: Path,
    *changes: str,
    places: Mapping[str, int] | None = None,
    files: Mapping[str, bytes] | None = None,
) -> Iterator[str]:
    """Import an image whose entry point is the program; remove it, and what ran of it, at the end.

    Args:
        directory: Where the program is built, or was.
        changes: Further Dockerfile instructions, such as ``USER 1000``.
        places: Directories of the image, by the number of their owner.
        files: Programs of the image.
    """
    data = image_tar(build_program(directory), places, files)
    tag = f"swarmlet-test-{hashlib.sha256(data).hexdigest()[:8]}:{uuid.uuid4().hex[:12]}"
    client = docker.APIClient(version="auto", timeout=60)
    try:
        repository, _, name = tag.partition(":")
        wanted = ['ENTRYPOINT ["/probe"]', *changes]
        client.import_image_from_data(data, repository=repository, tag=name, changes=wanted)
        yield tag
    finally:
        remove_image(client, tag)
        client.close()


#: ``cap_net_bind_service=ep``, as the kernel stores it beside a file.
MAY_BIND = "\x01\0\0\x02\0\x04" + "\0" * 14


def shell_tar(*, with_right: bool = False) -> bytes:
    """Return a root file system with a shell and its tools (busybox), and a user ``app`` with a home.

    ``with_right`` adds ``/cap/busybox``, whose file gives it the right to listen below port 1024.
    """
    busybox = Path(shutil.which("busybox") or "/bin/busybox")
    listed = subprocess.run([busybox, "--list"], capture_output=True, text=True, check=True).stdout.split()
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:

        def add(name: str, data: bytes = b"", **fields: object) -> None:
            info = tarfile.TarInfo(name)
            info.size = len(data)
            for field, value in fields.items():
                setattr(info, field, value)
            tar.addfile(info, io.BytesIO(data))

        for name in ("bin", "dev", "etc", "home", "proc", "run", "sys"):
            add(name, type=tarfile.DIRTYPE, mode=0o755)
        add("tmp", type=tarfile.DIRTYPE, mode=0o1777)
        add("home/app", type=tarfile.DIRTYPE, mode=0o755, uid=1200, gid=1200)
        add("home/app/settings", b"colour = green\n", mode=0o644, uid=1200, gid=1200)
        add("etc/passwd", b"root:x:0:0::/root:/bin/sh\napp:x:1200:1200::/home/app:/bin/sh\n", mode=0o644)
        add("etc/group", b"root:x:0:\napp:x:1200:\n", mode=0o644)
        add("bin/busybox", busybox.read_bytes(), mode=0o755)
        if with_right:
            right = {"SCHILY.xattr.security.capability": MAY_BIND}
            add("cap", type=tarfile.DIRTYPE, mode=0o755)
            add("cap/busybox", busybox.read_bytes(), mode=0o755, pax_headers=right)
        for tool in sorted({*listed} - {"busybox"}):
            add(f"bin/{tool}", type=tarfile.SYMTYPE, linkname="busybox")
    return buffer.getvalue()


@contextmanager
def shell_image(*changes: str) -> Iterator[str]:
    """Import an image with a shell (:func:`shell_tar`); remove it at the end.

    ``changes`` are further Dockerfile instructions.
    """
    client = docker.APIClient(version="auto", timeout=60)
    repository, name = "swarmlet-test-shell", uuid.uuid4().hex[:12]
    try:
        client.import_image_from_data(
            shell_tar(), repository=repository, tag=name, changes=["ENV PATH=/bin", *changes]
        )
        yield f"{repository}:{name}"
    finally:
        remove_image(client, f"{repository}:{name}")
        client.close()


def remove_image(client: docker.APIClient, tag: str) -> None:
    """Remove an image and all that was made of it; one that is being made meanwhile costs another round."""
    for _ in range(5):
        for found in client.containers(all=True, filters={"ancestor": tag}):
            with suppress(docker.errors.APIError):  # an agent may be removing it
                client.remove_container(found["Id"], force=True, v=True)
        try:
            client.remove_image(tag, force=True)
        except docker.errors.ImageNotFound:
            return
        except docker.errors.APIError:
            continue


@contextmanager
def no_containers_left(label: str) -> Iterator[None]:
    """Remove every container with ``label`` (``key=value``) at the end."""
    client = docker.APIClient(version="auto", timeout=60)
    try:
        yield
    finally:
        remove_containers(client, label)
        client.close()


def remove_containers(client: docker.APIClient, label: str) -> None:
    """Remove every container with ``label``, and wait for those that the engine is already removing."""

    def is_gone(container: str) -> bool:
        try:
            client.remove_container(container, force=True, v=True)
        except docker.errors.APIError as failure:
            if failure.status_code not in {HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT}:
                raise
            return failure.status_code == HTTPStatus.NOT_FOUND
        return True

    for found in client.containers(all=True, filters={"label": label}):
        eventually(partial(is_gone, found["Id"]), f"the removal of the container {found['Id']}")
