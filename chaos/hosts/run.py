"""Grows one host to three with the commands of the guide, and applies random events to random hosts.

Fails unless every target is met. The logs of the hosts are in target/hosts.
"""

import argparse
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from chaos.harness.files import REPO_ROOT, write_results
from chaos.hosts.events import EVENTS
from chaos.hosts.installation import Installation
from chaos.hosts.machines import Site, run
from chaos.hosts.services import Services

MAX_COMMANDS = 4
LOGS, RESULTS = REPO_ROOT / "target/hosts", REPO_ROOT / "target/bench/hosts.json"


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path)
    parser.add_argument("--other-package", type=Path, help="the package of another build [default: a copy with other binaries]")
    parser.add_argument("--events", nargs="*", default=["60"], help=f"their number, or some of: {', '.join(EVENTS)}")
    parser.add_argument("--seed", type=int, default=1)
    return parser.parse_args()


def repack(package, directory):
    """Returns a later version of a package. Its programs work alike, but have other sizes."""
    root = directory / "package"
    run("dpkg-deb", "--raw-extract", package, root)
    for program in (root / "usr/lib/torii/torii", root / "usr/lib/torii/envoy"):
        with program.open("ab") as file:
            file.write(bytes(1))
    run("sed", "-i", "/^Version:/s/$/+1/", root / "DEBIAN/control")
    run("dpkg-deb", "-Znone", "--build", root, directory / "other.deb", stdout=subprocess.DEVNULL)
    shutil.rmtree(root)
    return directory / "other.deb"


def choose_events(rng, wanted):
    """Every kind comes once before any is repeated."""
    if not "".join(wanted).isdigit():
        return wanted
    names = []
    while len(names) < int(wanted[0]):
        names += rng.sample(sorted(EVENTS), len(EVENTS))
    return names[: int(wanted[0])]


def run_events(hosts, names, results):
    results["commands_to_three_hosts"] = hosts.found()
    first = hosts.hosts[0]
    with hosts.traffic(first):
        results["commands_to_three_hosts"] += hosts.add(hosts.new_machine(), hosts.new_machine())
    for name in ("api-a", "api-b"):
        hosts.apply(hosts.hosts[-1], name)
    hosts.settle()
    print(f"three hosts run {hosts.notes or ''}", flush=True)
    hit_first = set()
    for name in names:
        # Each kind hits the first host once, as long as that exists.
        host = first if first in hosts.hosts and name not in hit_first else hosts.random.choice(hosts.hosts)
        hit_first.add(name)
        start, hosts.notes = time.monotonic(), []
        print(f"{name} on {host}: ", end="", flush=True)
        EVENTS[name](hosts, host)
        hosts.settle()
        results["events"].append({"event": name, "host": host.name, "seconds": round(time.monotonic() - start), "notes": hosts.notes})
        print(f"{results['events'][-1]['seconds']} s", *hosts.notes, sep="\n", flush=True)


def main():
    arguments = parse_arguments()
    if "TORII_CLUSTER_DIR" not in os.environ:
        isolate = REPO_ROOT / "chaos/kubernetes/isolate"
        os.execv(isolate, [isolate, sys.executable, *sys.orig_argv[1:]])
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    directory = Path(tempfile.mkdtemp(dir=os.environ["TORII_CLUSTER_DIR"]))
    site = Site(arguments.package, LOGS)
    hosts = Installation(site, Services(directory, LOGS), random.Random(arguments.seed))
    hosts.packages = [arguments.package, arguments.other_package or repack(arguments.package, directory)]
    results = {"seed": arguments.seed, "events": []}
    try:
        run_events(hosts, choose_events(hosts.random, arguments.events), results)
    finally:
        for machine in site.machines:
            if machine.process:
                machine.save_log()
    write_results(RESULTS, hosts.counts | results)
    print(hosts.counts | {"commands_to_three_hosts": results["commands_to_three_hosts"]})
    sys.exit(any(hosts.counts.values()) or results["commands_to_three_hosts"] > MAX_COMMANDS)


if __name__ == "__main__":
    main()
