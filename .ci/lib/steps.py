"""Runs shell commands as the steps of a CI run, and reports the result and the duration of each."""

import contextlib
import dataclasses
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from xml.etree import ElementTree

from .host import ROOT, missing_prerequisites

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")


@dataclasses.dataclass
class Result:
    """The outcome of a step: `passed`, `FAILED` or `SKIPPED`. `detail` says why it did not pass."""

    command: str
    outcome: str
    seconds: float = 0
    detail: str = ""
    failed_tests: str = ""


class Steps:
    """The steps of one run. A failed step does not stop the later ones, so that one run shows every failure."""

    def __init__(self):
        self.start = time.monotonic()
        self.results = []
        # Unwind, so that the running steps are stopped.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    def run(self, command, needs=(), timeout=None):
        """Runs `command` unless the host lacks one of `needs`, for at most `timeout` seconds. Returns its result."""
        if missing := missing_prerequisites(needs):
            return self.record(Result(command, "SKIPPED", detail=missing))
        print(f"== {command}", flush=True)
        start = time.monotonic()
        with process_group(command) as process:
            try:
                code = process.wait(timeout)
                failure = f"exit code {code}" if code else ""
            except subprocess.TimeoutExpired:
                failure = f"stopped after {timeout} s"
        seconds = time.monotonic() - start
        tests = failed_tests(since=time.time() - seconds) if failure else ""
        return self.record(Result(command, "FAILED" if failure else "passed", seconds, failure, tests))

    @contextlib.contextmanager
    def in_background(self, command):
        """Runs `command` at the lowest priority beside the steps of the block, then waits for it and prints its output.

        The reported duration is the wait after the block, which is what the command adds to the run.
        """
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            with process_group(command, niceness=19, stdout=log, stderr=subprocess.STDOUT) as process:
                yield
                print(f"== waiting for {command}", flush=True)
                start = time.monotonic()
                code = process.wait()
            log.seek(0)
            shutil.copyfileobj(log, sys.stdout)
        outcome, detail = ("FAILED", f"exit code {code}") if code else ("passed", "")
        self.record(Result(f"{command} (in the background)", outcome, time.monotonic() - start, detail))

    def record(self, result):
        self.results.append(result)
        free = shutil.disk_usage(".").free // 2**30
        print(f"== {result.outcome} after {result.seconds:.0f} s, {free} GiB of disk left: {result.command}", flush=True)
        return result

    def finish(self):
        """Prints the table of steps, and exits with 1 if any of them failed."""
        print("\nSteps:")
        for result in self.results:
            detail = f": {result.detail}" if result.detail else ""
            print(f"{minutes(result.seconds)}  {result.outcome:7}  {result.command}{detail}")
        print(f"{minutes(time.monotonic() - self.start)}  in total, with the preparation of the host")
        # Last, because a report of a failed run may hold only the end of its output.
        print("".join(result.failed_tests for result in self.results), end="")
        failed = any(result.outcome == "FAILED" for result in self.results)
        print("FAILED" if failed else "PASSED", flush=True)
        sys.exit(1 if failed else 0)


@contextlib.contextmanager
def process_group(command, niceness=0, **options):
    """Starts a shell command. If it is still running at the end of the block, stops it with all its processes."""

    def set_up():
        # Not a new session: Linux can schedule each session as a group, and would then ignore the niceness.
        os.setpgid(0, 0)
        os.nice(niceness)

    process = subprocess.Popen(command, shell=True, stdin=subprocess.DEVNULL, preexec_fn=set_up, **options)
    try:
        yield process
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGTERM)
            process.wait()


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
