"""Signals reach the event loop, whichever thread they interrupt."""

import subprocess
import sys

PROGRAM = """
import asyncio, signal, threading
from swarmlet import signals

async def main():
    loop = asyncio.get_running_loop()
    stopped = loop.create_future()
    def interrupt():
        for number in signal.SIGUSR1, signal.SIGTERM:
            signal.pthread_kill(threading.get_ident(), number)
    with signals.handled(loop, signals.reactions(stopped.set_result)):
        threading.Timer(0.1, interrupt).start()
        print(await stopped)
    print(signal.getsignal(signal.SIGTERM).name, signal.set_wakeup_fd(-1))

asyncio.run(main())
"""


def test_a_signal_to_another_thread_wakes_a_loop_that_waits_for_nothing_else():
    words = [sys.executable, "-W", "error", "-c", PROGRAM]
    done = subprocess.run(words, capture_output=True, text=True, check=True, timeout=30)
    assert done.stdout.split() == ["15", "SIG_DFL", "-1"]
    assert done.stderr == "SIGUSR1 means nothing to this program; it continues\n"
