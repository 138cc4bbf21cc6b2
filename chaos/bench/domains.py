"""Measures a gateway with many HTTPS domains, each with its own listener, certificate, route and backend.

Run it with `make bench-domains`. Each measurement replaces its entry in the output file and keeps the others, so the benchmark can
run in pieces. A ratio is null until all of its measurements exist, with the same size. It needs root and micromamba.

parts:
  race      the time to load, to add one domain and to restart, against Caddy and Traefik
  memory    the memory once each domain has had a request, against the version in TORII_BENCH_AGAINST
  cost      the instructions of a request and of a handshake, against that version
  growth    each process's CPU time for a load, a change and a restart, with four times as many of each thing
  flood     the memory, and the delay of known names, during handshakes for unknown names
  commands  the time and the output of status, get, plan and the console
"""

import argparse
import concurrent.futures
import functools
import itertools
import json
import multiprocessing
import os
import re
import resource
import statistics
import subprocess
import time
import urllib.parse
from pathlib import Path

from cryptography import x509

from chaos.bench import dimensions
from chaos.bench.dimensions import DIMENSIONS, FORMS, hostname
from chaos.bench.flood import send_unknown_names
from chaos.bench.gateways import ADDRESS, Caddy, Torii, Traefik, responds
from chaos.harness.clients import Connection, open_socket
from chaos.harness.files import write_results
from chaos.local.deployment import clear_directory
from chaos.local.instructions import counted_envoy, instructions_per_call, instructions_per_request

PEERS = ("caddy", "traefik")
GATEWAYS = {
    **{form: functools.partial(Torii, form) for form in FORMS},
    "old": lambda **environment: Torii("default", os.environ["TORII_BENCH_AGAINST"], **environment),
    "caddy": Caddy,
    "traefik": Traefik,
}
GROWTH_FACTOR = 4
# A smaller CPU time counts as this many seconds in a ratio, because it is mostly that of timers.
MIN_CPU_SECONDS = 0.02
CHANGES = 3
FLOOD_CLIENTS, FLOOD_STAGES = 4, 10
COMMANDS = ("status", "status --resources", "get httproutes", "get listenersets", "get httproute d0.shop", "describe gateway edge.shop")
PAGES = ("/gui", "/gui/gateway?mesh=default&name=edge.shop", "/gui/resources?kind=HTTPRoute", "/gui/resource?kind=Gateway&name=edge.shop", "/gui/history")


def median(rounds):
    """Returns the median of each number in nested dictionaries."""
    if isinstance(rounds[0], dict):
        return {key: median([figures[key] for figures in rounds]) for key in rounds[0]}
    return round(statistics.median(rounds), 5)


def seconds_until(gateway, action, check):
    """Checks while `action` runs, because a gateway may serve a change before it confirms the write."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        started = time.monotonic()
        running = pool.submit(action)
        gateway.wait_for(lambda: check() or (running.done() and running.exception()))
        seconds = time.monotonic() - started
        running.result()
    gateway.settle()
    return seconds


def seconds_to_add(gateway, indexes):
    return seconds_until(gateway, gateway.prepare(indexes), lambda: responds(hostname(indexes[-1])))


def race(create, size, _):
    with create() as gateway:
        figures = {"load_seconds": seconds_to_add(gateway, range(size))}
        figures["add_seconds"] = median([seconds_to_add(gateway, [size + index]) for index in range(CHANGES)])
        figures["memory_mib"] = gateway.memory_mib()
        if isinstance(gateway, Torii):
            figures |= renew_and_remove(gateway)
        gateway.process.stop()
        started = time.monotonic()
        gateway.process.start()
        gateway.wait_for(lambda: responds(hostname(size + CHANGES - 1)))
        return figures | {"restart_seconds": time.monotonic() - started}


def renew_and_remove(torii):
    def is_renewed():
        with open_socket(ADDRESS, 443, server_name=hostname(0)) as connection:
            return x509.load_der_x509_certificate(connection.getpeercert(True)) == dimensions.certificate(hostname(0), 1).parsed

    assert not is_renewed()
    renew = torii.prepare_documents([dimensions.secret("d0", hostname(0), version=1)])
    return {
        "renew_seconds": seconds_until(torii, renew, is_renewed),
        "remove_seconds": seconds_until(torii, lambda: torii.rest("/listenersets/d0.shop", "DELETE"), lambda: not responds(hostname(0))),
    }


def memory(create, size, _):
    with create() as gateway:
        gateway.load(size)
        for index in range(size):
            assert responds(hostname(index)), f"{hostname(index)} is not served"
        gateway.settle()
        used = gateway.memory_mib()
        return {"total_mib": used.total(), "memory_mib": used}


def cost(create, size, _):
    host = hostname(size - 1)
    with create(TORII_ENVOY=str(counted_envoy()), TORII_DP_CONCURRENCY="1") as torii:
        torii.load(size)
        return {
            "request_instructions": instructions_per_request(Connection(ADDRESS, host, tls=True)),
            "handshake_instructions": instructions_per_call(lambda: shake_hands(host)),
        }


def shake_hands(host):
    with open_socket(ADDRESS, 443, server_name=host) as connection:
        # Waits until Envoy has finished its part.
        connection.unwrap()
    return True


def cpu_seconds_of(torii, action):
    before = torii.cpu_seconds()
    action()
    torii.settle()
    return {role: seconds - before[role] for role, seconds in torii.cpu_seconds().items()}


def assert_served(torii, documents):
    """Configuration that is refused would be cheap."""
    for document in documents:
        if document.get("kind") in ("HTTPRoute", "ListenerSet", "AuthorizationPolicy") and not document["metadata"]["name"].startswith("other-"):
            name = "{name}.{namespace}".format_map(document["metadata"])
            states = torii.states(document["kind"], name)
            assert states == ["Served"], f"{document['kind']} {name} is {states}"


def growth(grow, create, size, _):
    figures = {}
    for name, count in (("small", size), ("large", GROWTH_FACTOR * size)):
        with create() as torii:
            torii.settle()
            load = cpu_seconds_of(torii, torii.prepare(range(count), grow))
            change = median([cpu_seconds_of(torii, torii.prepare([count + index], grow)) for index in range(CHANGES)])
            torii.process.stop()
            torii.process.start()
            torii.wait_for(lambda: responds(dimensions.BASE_HOST), max_interval=1)
            torii.settle()
            figures[name] = {"load": load, "change": change, "restart": torii.cpu_seconds(), "memory_mib": torii.memory_mib()}
            assert_served(torii, grow(0) + grow(count))
    return figures


def flood(create, size, options):
    def milliseconds_of_known_name():
        host, started = next(known), time.monotonic()
        assert responds(host), f"{host} is not served"
        return 1000 * (time.monotonic() - started)

    assert size >= 2 * FLOOD_STAGES, f"the flood needs --size {2 * FLOOD_STAGES} or more"
    # Each has had a request before the flood, so that only unknown names can add memory.
    known = itertools.cycle(map(hostname, range(size // 2)))
    per_stage = options.names // FLOOD_STAGES
    with create() as torii, multiprocessing.get_context("spawn").Pool(FLOOD_CLIENTS) as pool:
        torii.load(size)
        quiet = [milliseconds_of_known_name() for _ in range(size)][size // 2 :]
        flooded, used, cpu_before = [], {"0": torii.memory_mib()}, torii.cpu_seconds().total()
        for stage in range(FLOOD_STAGES):
            names = range(stage * per_stage, (stage + 1) * per_stage)
            sending = pool.map_async(send_unknown_names, [names[client::FLOOD_CLIENTS] for client in range(FLOOD_CLIENTS)])
            assert responds(hostname(size - 1 - stage)), "the flood keeps a domain from its first handshake"
            while not sending.ready() or not flooded:
                flooded.append(milliseconds_of_known_name())
                sending.wait(0.1)
            sending.get()
            used[str(names.stop)] = torii.memory_mib()
        return {
            "memory_mib_by_names": used,
            "clients": FLOOD_CLIENTS,
            "unknown_name_cpu_ms": 1000 * (torii.cpu_seconds().total() - cpu_before) / names.stop,
            "known_name_ms": {"quiet": median(quiet), "flooded": median(flooded), "flooded_max": max(flooded)},
        }


def commands(create, size, _):
    def timed(read):
        started = time.monotonic()
        output = read()
        return {"seconds": time.monotonic() - started, "bytes": len(output)}

    with create() as torii:
        torii.load(size)
        # Gives the plan requests to replay, and the console counters.
        assert all(responds(hostname(index)) for index in range(size))
        torii.settle()
        figures = {command: timed(lambda: torii.command(*command.split())) for command in COMMANDS}
        for command in ("plan -f -", "apply -f - --wait"):
            figures[command] = timed(lambda: torii.command(*command.split(), documents=dimensions.domain(size)))
        form = urllib.parse.urlencode({"token": torii.tokens["global"], "csrf": ""})
        login = torii.rest("/gui/login", "POST", form, headers={"content-type": "application/x-www-form-urlencoded"})
        session = {"cookie": login.headers["set-cookie"].split(";")[0], "x-csrf-token": re.search('data-csrf="(.*?)"', login.body.decode())[1]}
        return figures | {page: timed(lambda: torii.rest(page, headers=session).body) for page in PAGES}


# The function, the default size and the gateways of each part.
PARTS = {
    "race": (race, 10_000, [*FORMS, *PEERS]),
    "memory": (memory, 2000, [*FORMS, "old", *PEERS]),
    "cost": (cost, 100, [*FORMS, "old"]),
    **{f"growth/{name}": (functools.partial(growth, grow), 1000, [*FORMS]) for name, grow in DIMENSIONS.items()},
    "flood": (flood, 2000, [*FORMS]),
    "commands": (commands, 10_000, [*FORMS]),
}


def ratios(measured, form):
    def against(others, part, key):
        entries = [measured.get(part, {}).get(name) for name in (form, *others)]
        if None in entries or len({entry["size"] for entry in entries}) > 1:
            return None
        return round(entries[0][key] / min(entry[key] for entry in entries[1:]), 3)

    def worst_by_dimension(*phases):
        worst = {}
        for name in DIMENSIONS:
            if entry := measured.get(f"growth/{name}", {}).get(form):
                worst[name] = max(
                    (round(entry["large"][phase][role] / max(seconds, MIN_CPU_SECONDS), 2), phase, role)
                    for phase in phases
                    for role, seconds in entry["small"][phase].items()
                )
        return worst

    grown = worst_by_dimension("load", "restart")
    return {
        "add_domain_ratio": against(PEERS, "race", "add_seconds"),
        "restart_ratio": against(PEERS, "race", "restart_seconds"),
        "memory_ratio": against(["old"], "memory", "total_mib"),
        "worst_growth": max(grown.values())[0] if len(grown) == len(DIMENSIONS) else None,
        "request_cost_ratio": against(["old"], "cost", "request_instructions"),
        "handshake_cost_ratio": against(["old"], "cost", "handshake_instructions"),
        "growth": grown,
        "change_growth": worst_by_dimension("change"),
    }


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("output", type=Path)
    parser.add_argument("--parts", nargs="+", choices=["growth", *PARTS], default=PARTS, metavar="PART", help=f"growth, or any of {', '.join(PARTS)}")
    parser.add_argument("--gateways", nargs="+", choices=GATEWAYS, default=GATEWAYS, help="Torii's forms, its old version, and the peers")
    parser.add_argument("--size", type=int, help="the number of domains, or the smaller number for growth (default: by part)")
    parser.add_argument("--names", type=int, default=1_000_000, help="the number of unknown names (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are medians of this many rounds (default: %(default)s)")
    return parser.parse_args()


def main():
    options = parse_options()
    measured = json.loads(options.output.read_text())["measured"] if options.output.exists() else {}
    clear_directory()
    # The backend keeps a connection for each domain.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    subprocess.Popen([os.environ["TORII_BINARY"], "demo-app", "--address", f"0.0.0.0:{dimensions.BACKEND_PORT}"], stderr=subprocess.DEVNULL)
    for part, (measure, default_size, gateways) in PARTS.items():
        if part not in options.parts and part.split("/")[0] not in options.parts:
            continue
        size = options.size or default_size
        rounds = {name: [] for name in gateways if name in options.gateways}
        for _, name in itertools.product(range(options.rounds), rounds):
            rounds[name].append(measure(GATEWAYS[name], size, options))
            entry = {"size": size, "rounds": len(rounds[name]), **median(rounds[name])}
            print(part, name, json.dumps(entry), flush=True)
            measured.setdefault(part, {})[name] = entry
            write_results(options.output, {"form": "on-demand", **ratios(measured, "on-demand"), "default_form": ratios(measured, "default"), "measured": measured})
    for form in FORMS:
        print(form, json.dumps(ratios(measured, form)))


if __name__ == "__main__":
    main()
