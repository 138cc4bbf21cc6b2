"""Counts the instructions of Envoy's worker thread with Callgrind. Other work on the host does not change them."""

import os
import re
import subprocess

from chaos.local.deployment import DIR

REQUESTS = 300
VGDB_PREFIX = f"--vgdb-prefix={DIR}/vgdb"


def counted_envoy():
    """Returns a program that runs Envoy under Callgrind."""
    envoy = os.environ["TORII_ENVOY"]
    options = f"--tool=callgrind --instr-atstart=no --separate-threads=yes --callgrind-out-file={DIR}/callgrind {VGDB_PREFIX}"
    script = f'#!/bin/sh\n[ "$1" != --version ] || exec {envoy} "$@"\necho $$ >{DIR}/envoy.pid\nexec valgrind {options} {envoy} "$@"\n'
    wrapper = DIR / "valgrind-envoy"
    wrapper.write_text(script)
    wrapper.chmod(0o700)
    return wrapper


def start_counted_proxy(deployment, kind, zone, address):
    deployment.add_proxy(kind, zone, address, "--envoy", counted_envoy())


def instructions_per_request(connection, headers=None):
    """Measures requests for `/` on a connection to the counted Envoy that started last."""
    return instructions_per_call(lambda: connection.send("/", headers).status == 200)


def instructions_per_call(succeeds):
    """Measures what a call of `succeeds` costs the counted Envoy that started last."""

    def control(*command):
        subprocess.run(["vgdb", VGDB_PREFIX, f"--pid={(DIR / 'envoy.pid').read_text().strip()}", *command], check=True, capture_output=True)

    control("instrumentation", "on")
    for count in (50, REQUESTS):
        control("zero")
        assert all(succeeds() for _ in range(count))
    for old in DIR.glob("callgrind*"):
        old.unlink()
    control("dump")
    dumps = [file.read_text(errors="replace") for file in DIR.glob("callgrind.*")]
    return max(int(re.search(r"(?m)^summary: (\d+)", dump)[1]) for dump in dumps if "\nthread: 1\n" not in dump) / REQUESTS
