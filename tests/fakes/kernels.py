"""Words that run a command as on another kernel; most need strace."""

from __future__ import annotations

import subprocess
from pathlib import Path

#: Starts a command under a filter: Landlock's three calls do not exist. With NAMESPACES, ``unshare`` is
#: refused too, as in a container.
_REFUSER = r"""
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#define FAIL(call, why) BPF_JUMP(BPF_JMP | BPF_JEQ, call, 0, 1), BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | why)
int main(int argc, char **argv) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_ABS, 0), FAIL(444, ENOSYS), FAIL(445, ENOSYS), FAIL(446, ENOSYS),
#ifdef NAMESPACES
        FAIL(SYS_unshare, EPERM),
#endif
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) || execvp(argv[1], argv + 1);
}
"""
_LANDLOCK = ("landlock_create_ruleset", "landlock_add_rule", "landlock_restrict_self")


def _inject(calls: str, how: str) -> list[str]:
    return ["strace", "-f", "-qq", "-o", "/dev/null", "-e", f"trace={calls}", "-e", f"inject={calls}:{how}"]


def refusing(directory: Path, *, namespaces: bool) -> list[str]:
    """Compile into ``directory`` what refuses Landlock, and ``namespaces`` too; signals reach the command."""
    program = str(directory / "refuser")
    words = ["cc", *(["-DNAMESPACES"] if namespaces else []), "-x", "c", "-o", program, "-"]
    subprocess.run(words, input=_REFUSER, text=True, check=True, timeout=60)
    return [program]


def without_calls(*calls: str) -> list[str]:
    """Return the words under which the kernel does not know these system calls."""
    return _inject(",".join(calls), "error=ENOSYS")


def with_landlock(version: int | None) -> list[str]:
    """Return the words under which Landlock has a version; 0 is none, and ``None`` this kernel's."""
    if version is None:
        return []
    return _inject(_LANDLOCK[0], f"retval={version}:when=1") if version else without_calls(*_LANDLOCK)
