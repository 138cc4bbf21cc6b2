"""Counts the requests that fail during everyday backend events, for Torii, Caddy, nginx and HAProxy.

Each pair of an event and a product runs in namespaces of its own, with its own backends and DNS server, so this needs root.
Clients wait 10 s. Unless the event's name says otherwise, they open a connection for each request and never retry.
A cell shows the failed requests of all seeds, and how many of those were not GETs.

Run it with `make bench-backends`. One seed takes about 15 minutes. It exits with 2 if something could not be measured.
"""

import argparse
import asyncio
import collections
import concurrent.futures
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from chaos.bench.backend_events import CAUSES, EVENTS, OUTAGES
from chaos.bench.backend_lab import THREE, Dns, Lab
from chaos.bench.backend_products import PRODUCTS, binary
from chaos.harness.files import REPO_ROOT, write_results

# So many failed requests above those of the best peer count as chance.
MARGIN = 2
OUTAGE_SECONDS = 30


async def torii(*arguments):
    """Returns the JSON that a command prints. Whether it fails shows in that."""
    command = [binary("torii"), *arguments, "-o", "json"]
    result = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
    return json.loads(result.stdout)


async def watch_status(lab, named):
    """Adds the seconds to `named` in which status has a problem of the route's rule."""
    while not lab.is_done:
        await asyncio.sleep(5)
        if len(lab.failures) > 20 and not named:
            status = await torii("status")
            for problem in status.get("problems", []):
                if problem["resource"]["kind"].endswith("Route") and problem["field"].startswith("spec.rules[0]"):
                    named.append(lab.second())


def has_outage(lab):
    """Returns whether a fifth of the requests failed in each 5 s of some 30 s."""
    sent = collections.Counter(second // 5 for second in lab.sent)
    failed = collections.Counter(failure.second // 5 for failure in lab.failures)
    bad = {period for period in failed if failed[period] * 5 >= sent[period]}
    return any(all(first + step in bad for step in range(OUTAGE_SECONDS // 5)) for first in bad)


async def unexplained(event, lab):
    """Returns the kinds of failure for which `torii failures` has no cause, or a wrong one."""
    right = next((codes for word, codes in CAUSES.items() if f"-{word}" in f"-{event}"), set())
    listed = (await torii("failures", "--limit=1000"))["requests"]
    by_reason = collections.defaultdict(list)
    for failure in lab.failures:
        by_reason[failure.reason.partition(" after ")[0]].append(failure.request_id)
    wrong = []
    for reason, ids in by_reason.items():
        # A client without a response has no ID to look for.
        codes = {request["code"] for request in listed if request["requestId"] in ids or (not any(ids) and request["status"] in (0, 200))}
        if not codes or not codes <= right:
            wrong.append(f"{reason}: {', '.join(sorted(codes)) or 'not listed'}")
    return wrong


async def measure(event, product, seed):
    """Runs as the first process of its PID namespace, so its exit ends all others."""
    Path("resolv.conf").write_text("nameserver 127.0.0.1\n")
    Path("posts").touch()
    commands = ["ip link set lo up", *(f"ip address add {address} dev lo" for address in THREE), "mount --bind resolv.conf /etc/resolv.conf"]
    subprocess.run(" && ".join(commands), shell=True, check=True)
    _, dns = await asyncio.get_running_loop().create_datagram_endpoint(Dns, ("127.0.0.1", 53))
    lab, named = Lab(PRODUCTS[product](), dns, seed), []
    if product == "torii":
        lab.tasks.append(asyncio.create_task(watch_status(lab, named)))
    await (EVENTS | OUTAGES)[event](lab)
    lab.is_done = True
    await asyncio.gather(*lab.tasks)
    assert event in OUTAGES or lab.version == lab.site.version, "the change did not take effect"
    assert event not in OUTAGES or has_outage(lab), "the outage did not happen"
    posts = Path("posts").read_text().split()
    result = {"sent": len(lab.sent), "failures": sorted(lab.failures), "repeated_unsafe": len(posts) - len(set(posts))}
    if product == "torii":
        # The agent reports once per second.
        await asyncio.sleep(3)
        result |= {"is_silent": has_outage(lab) and not named, "unexplained": await unexplained(event, lab)}
    print(json.dumps(result), flush=True)
    # gRPC's threads would delay an ordinary exit.
    os._exit(0)


def run_isolated(root, event, product, seed):
    home = tempfile.mkdtemp(dir=root)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("XDG_") and not name.lower().endswith("_proxy")}
    environment |= {"HOME": home, "TMPDIR": home, "PYTHONPATH": str(REPO_ROOT)}
    command = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-m", "chaos.bench.backends", "-", event]
    command += [f"--inside={product}", f"--seeds={seed}"]
    result = subprocess.run(command, cwd=home, env=environment, text=True, capture_output=True, start_new_session=True)
    if result.returncode != 0:
        print(f"{event} of {product} with seed {seed} was not measured:\n{result.stderr[-1500:]}", file=sys.stderr)
        return None
    return json.loads(result.stdout)


def cell(runs, is_verbose):
    if None in runs:
        return "?"
    failures = [failure for run in runs for failure in run["failures"]]
    kinds = collections.Counter(f"{kind} {reason}" if is_verbose else kind for _, kind, reason, _ in failures)
    notes = [f"{count} {kind}" for kind, count in sorted(kinds.items()) if not kind.endswith("GET")]
    if is_verbose and failures:
        notes.append(f"{min(failures)[0]}-{max(failures)[0]} s")
    return str(len(failures)) + f" ({', '.join(notes)})" * bool(notes)


def summarize(results):
    """Returns the figures. `results` has the run of each seed, by event and product. Failed requests are means of the seeds."""
    failed = {}
    for event in results.keys() & EVENTS.keys():
        failed[event] = {product: sum(len(run["failures"]) for run in runs) / len(runs) for product, runs in results[event].items()}
    totals, lost = collections.Counter(), []
    for event, counts in sorted(failed.items()):
        totals.update(counts)
        peers = [count for product, count in counts.items() if product != "torii"]
        if peers and counts["torii"] > min(peers) + MARGIN:
            lost.append(event)
    fewest = min((count for product, count in totals.items() if product != "torii"), default=0)
    of_torii = [(event, run) for event, products in results.items() for run in products["torii"]]
    silent = sorted({event for event, run in of_torii if run["is_silent"]})
    wrong = sorted({f"{event}: {kind}" for event, run in of_torii for kind in run["unexplained"]})
    return {
        "events_lost": len(lost),
        "failed_ratio": round(totals["torii"] / fewest, 2) if fewest else None,
        "repeated_unsafe": sum(run["repeated_unsafe"] for _, run in of_torii),
        "silent_outages": len(silent),
        "unexplained_failures": len(wrong),
        "details": {"lost": lost, "silent": silent, "unexplained": wrong, "totals": totals, "failed": dict(sorted(failed.items()))},
    }


def prepare(root):
    shutil.copytree(REPO_ROOT / "chaos/bench/backend_apps", root, dirs_exist_ok=True)
    subprocess.run(["go", "build", "app.go"], cwd=root, check=True)
    certificate = "openssl req -x509 -newkey rsa:2048 -nodes -keyout app.key -out app.crt -subj /CN=app.test -addext subjectAltName=DNS:app.test"
    subprocess.run(certificate.split(), cwd=root, check=True, capture_output=True)


def compare(args):
    products, events = ["torii", *args.peers], args.events or [*EVENTS, *OUTAGES]
    results = {}
    with tempfile.TemporaryDirectory() as root, concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        prepare(root)
        jobs = collections.defaultdict(dict)
        for event in events:
            for product in products if event in EVENTS else ["torii"]:
                jobs[event][product] = [pool.submit(run_isolated, root, event, product, seed) for seed in args.seeds]
        print(f"| Event | {' | '.join(products)} |\n|{' --- |' * (len(products) + 1)}")
        for event in events:
            results[event] = {product: [job.result() for job in runs] for product, runs in jobs[event].items()}
            print(f"| {event} | {' | '.join(cell(runs, args.verbose) for runs in results[event].values())} |", flush=True)
    unmeasured = [event for event in events if any(None in runs for runs in results[event].values())]
    figures = summarize({event: results[event] for event in events if event not in unmeasured})
    figures["details"] |= {"seeds": args.seeds, "unmeasured": unmeasured}
    write_results(args.results, figures)
    del figures["details"]["failed"]
    print(json.dumps(figures, indent=2))
    return 2 if unmeasured else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("results", help="the file for the figures")
    parser.add_argument("events", nargs="*", metavar="EVENT", help=f"by default all: {', '.join([*EVENTS, *OUTAGES])}")
    parser.add_argument("--peers", nargs="*", default=list(PRODUCTS)[1:], choices=list(PRODUCTS)[1:])
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3])
    parser.add_argument("--jobs", type=int, default=8, help="pairs of an event and a product that run at once; over 5 for each core overloads the TLS and gRPC events")
    parser.add_argument("--verbose", action="store_true", help="show how and when requests failed")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if unknown := set(args.events) - {*EVENTS, *OUTAGES}:
        parser.error(f"unknown events: {', '.join(unknown)}")
    if args.inside:
        asyncio.run(measure(args.events[0], args.inside, args.seeds[0]))
    sys.exit(compare(args))


if __name__ == "__main__":
    main()
