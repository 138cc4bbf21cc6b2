"""Runs shell commands as the steps of a CI run, and reports the result and the duration of each."""

import concurrent.futures
import contextlib
import dataclasses
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path
from xml.etree import ElementTree

from .host import ROOT, missing_prerequisites

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
POLL_SECONDS = 0.05
# The time that a stopped step has to remove its clusters and mounts, before it is killed.
CLEANUP_SECONDS = 60


@dataclasses.dataclass
class Result:
    """The outcome of a step: `passed`, `FAILED` or `SKIPPED`. `detail` says why it did not pass.

    `cpu_seconds` is the user and system time of the command, and of the descendants that their parents waited for.
    """

    command: str
    outcome: str
    seconds: float = 0
    cpu_seconds: float = 0
    detail: str = ""
    failed_tests: str = ""


class Steps:
    """The steps of one run. A failed step does not stop the later ones, so that one run shows every failure.

    With `skip_fails`, a skipped step fails the run. A step that has not ended after `limit_seconds` of the run fails.
    """

    def __init__(self, skip_fails=False, limit_seconds=math.inf):
        self.start = time.monotonic()
        self.deadline = self.start + limit_seconds
        self.skip_fails = skip_fails
        self.results = []
        self.output_lock = threading.Lock()
        # Unwind, so that the running steps are stopped.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    def run(self, command, needs=(), timeout=math.inf, buffered=False):
        """Runs `command` unless the host lacks one of `needs`, for at most `timeout` seconds. Returns its result.

        With `buffered`, prints its output only when it has ended.
        """
        if missing := missing_prerequisites(needs):
            return self.skip(command, missing)
        start = time.monotonic()
        if start >= self.deadline:
            return self.record(Result(command, "FAILED", detail="not started, because the run has no time left"))
        with self.output_lock:
            print(f"== {command}", flush=True)
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            output = {"stdout": log, "stderr": subprocess.STDOUT} if buffered else {}
            with process_group(command, **output) as process:
                failure, cpu_seconds = self.wait(process, timeout)
            seconds = time.monotonic() - start
            tests = failed_tests(since=time.time() - seconds) if failure else ""
            log.seek(0)
            return self.record(Result(command, "FAILED" if failure else "passed", seconds, cpu_seconds, failure, tests), log.read())

    def wait(self, process, timeout):
        """Waits for a process. Returns why it failed, or an empty string, and its CPU time in seconds."""
        start = time.monotonic()
        while True:
            pid, status, usage = os.wait4(process.pid, os.WNOHANG)
            if pid:
                code = process.returncode = os.waitstatus_to_exitcode(status)
                return f"exit code {code}" if code else "", usage.ru_utime + usage.ru_stime
            if time.monotonic() >= start + timeout:
                return f"stopped after {timeout} s", 0
            if time.monotonic() >= self.deadline:
                return "stopped, because the run has no time left", 0
            time.sleep(POLL_SECONDS)

    def in_parallel(self, functions):
        """Calls functions that run steps, each in its own thread, and waits for them."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                for future in [pool.submit(function) for function in functions]:
                    future.result()
            except BaseException:
                # Only this thread gets signals. The others stop their steps at the deadline.
                self.deadline = -math.inf
                raise

    def skip(self, command, reason):
        return self.record(Result(command, "SKIPPED", detail=reason))

    def record(self, result, output=""):
        self.results.append(result)
        free = shutil.disk_usage(".").free // 2**30
        with self.output_lock:
            print(f"{output}== {result.outcome} after {result.seconds:.0f} s, {free} GiB of disk left: {result.command}", flush=True)
        return result

    def finish(self, summary=""):
        """Prints `summary` and the table of steps, and exits with 1 if the run has failed."""
        print(f"\n{summary}\n\n{'TIME':>7} {'CPU':>7}  {'RESULT':7}  STEP")
        for result in self.results:
            detail = f": {result.detail}" if result.detail else ""
            print(f"{minutes(result.seconds)} {minutes(result.cpu_seconds)}  {result.outcome:7}  {result.command}{detail}")
        cpu_seconds = sum(result.cpu_seconds for result in self.results)
        print(f"{minutes(time.monotonic() - self.start)} {minutes(cpu_seconds)}  in total; the time includes the preparation of the host")
        # Last, because a report of a failed run may hold only the end of its output.
        print("".join(result.failed_tests for result in self.results), end="")
        outcomes = {result.outcome for result in self.results}
        failed = "FAILED" in outcomes or (self.skip_fails and "SKIPPED" in outcomes)
        print("FAILED" if failed else "PASSED", flush=True)
        sys.exit(1 if failed else 0)


@contextlib.contextmanager
def process_group(command, **options):
    """Starts a shell command. Unless it has succeeded at the end of the block, stops it with all its processes."""
    # Descendants inherit this variable even if they leave the process group.
    marker = f"CI_STEP_{uuid.uuid4().hex}"
    environment = {**os.environ, marker: "1"}
    process = subprocess.Popen(command, shell=True, stdin=subprocess.DEVNULL, start_new_session=True, env=environment, **options)
    try:
        yield process
    finally:
        if process.returncode is None:
            # Signaling the group fails once its last process has exited.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
                deadline = time.monotonic() + CLEANUP_SECONDS
                while time.monotonic() < deadline:
                    time.sleep(POLL_SECONDS)
                    process.poll()
                    os.killpg(process.pid, 0)
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        if process.returncode != 0:
            signal_marked(marker, signal.SIGTERM)
            deadline = time.monotonic() + CLEANUP_SECONDS
            while signal_marked(marker, 0) and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
            signal_marked(marker, signal.SIGKILL)


def signal_marked(marker, signal_number):
    """Signals the processes that have the environment variable `marker`, and returns whether there were any."""
    found = False
    for pid in filter(str.isdigit, os.listdir("/proc")):
        # The process may have exited, or belong to another user.
        with contextlib.suppress(OSError):
            if f"{marker}=1".encode() in Path("/proc", pid, "environ").read_bytes().split(b"\0"):
                os.kill(int(pid), signal_number)
                found = True
    return found


def minutes(seconds):
    return "{:4}:{:02}".format(*divmod(round(seconds), 60))


def failed_tests(since):
    """Returns the name and the start of the message of each failed test in nextest's reports after a Unix time."""
    reports = [report for report in TARGET.glob("nextest/*/junit.xml") if report.stat().st_mtime >= since]
    text = ""
    for test in (test for report in reports for test in ElementTree.parse(report).iter("testcase")):
        for failure in [*test.findall("failure"), *test.findall("error")]:
            message = (failure.text or failure.get("type", "")).splitlines()[:8]
            text += f"\nFailed: {test.get('classname')} {test.get('name')}\n" + "".join(f"  {line[:400]}\n" for line in message)
    return text


def slowest_tests(junit_report, count):
    """Returns a table of the `count` slowest tests of a JUnit report, or an empty string if there is no report."""
    if not junit_report.exists():
        return ""
    tests = ElementTree.parse(junit_report).iter("testcase")
    durations = [(float(test.get("time", 0)), test.get("classname"), test.get("name")) for test in tests]
    rows = [f"{minutes(seconds)}  {binary} {name}" for seconds, binary, name in sorted(durations, reverse=True)[:count]]
    return "\n".join([f"\nThe {count} slowest tests:", *rows])
