"""The programs that benchmarks compare, and the CPU time and memory of their processes."""

import collections
import contextlib
import re
import time
from pathlib import Path

import psutil

from chaos.harness.files import REPO_ROOT
from chaos.harness.wait import wait_until

PEERS_DIR = REPO_ROOT / "target/tools/peers/bin"
ROLES = {"global": "global", "zone": "zone", "dp": "agent"}
TIMEOUT_SECONDS = 1800
# Processes are idle if together they use less than this share of a core for this long.
IDLE_SHARE, IDLE_SECONDS = 0.1, 1


def sum_by_role(pid, read):
    """Adds up `read(pid)` of a process and its descendants, as `main`, `global`, `zone`, `agent` and `envoy`."""
    root = psutil.Process(pid)
    totals = collections.Counter(main=read(pid))
    for child in root.children(recursive=True):
        # A process may end meanwhile.
        with contextlib.suppress(psutil.NoSuchProcess, OSError, IndexError):
            totals[ROLES.get(child.cmdline()[1], "envoy")] += read(child.pid)
    return totals


def anonymous_mib(pid):
    return sum_by_role(pid, lambda pid: int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024)


def cpu_seconds(pid):
    # The ID is that of clock_getcpuclockid(3), which Python lacks. /proc counts in steps of 10 ms, more than a change takes.
    return sum_by_role(pid, lambda pid: time.clock_gettime(~pid << 3 | 2))


def wait_until_idle(pid):
    def is_idle():
        before = cpu_seconds(pid).total()
        time.sleep(IDLE_SECONDS)
        return cpu_seconds(pid).total() - before < IDLE_SHARE * IDLE_SECONDS

    wait_until(is_idle, TIMEOUT_SECONDS, interval=0)
