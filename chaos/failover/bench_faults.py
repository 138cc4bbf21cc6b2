"""Measures failover from backends that hang, answer 503 or drop packets, and from a zone whose port drops packets.

Each pair of a fault and a kind of request has its own Service, and all fail at once. `make bench-failover` includes this.
"""

import contextlib
import http.client
import itertools
import os
import socketserver
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import h2.config
import h2.connection
import h2.events

from chaos.failover.shop import FAILOVER_PORT, GATEWAYS, Load, Shop, get
from chaos.harness.clients import HOST
from chaos.harness.wait import wait_until
from chaos.local.services import Server

WATCH_SECONDS = float(os.environ.get("TORII_BENCH_WATCH_SECONDS", 300))
# A case that has not failed over by then is reported with the duration of the whole run.
FAILOVER_SECONDS = 20
CLIENT_TIMEOUT_SECONDS = 5
PAUSE_SECONDS = 0.5
# A shorter series of successes is only an interruption of the outage.
STABLE_REQUESTS = 10
UPLOAD = bytes(3_000_000)
FAILOVER = {"eu-1": ["eu-2"], "us-1": ["eu-1", "eu-2"]}


class GrpcHandler(socketserver.BaseRequestHandler):
    """Answers each call with the port. A server of grpcio can neither send an HTTP status nor stop reading frames."""

    def handle(self):
        connection = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        connection.initiate_connection()
        while data := self.request.recv(65536):
            if self.server.fault == "hang":
                continue
            for event in connection.receive_data(data):
                if isinstance(event, h2.events.DataReceived):
                    connection.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, h2.events.StreamEnded):
                    self.answer(connection, event.stream_id)
            self.request.sendall(connection.data_to_send())

    def answer(self, connection, stream):
        if self.server.fault == "503":
            connection.send_headers(stream, [(":status", "503")], end_stream=True)
            return
        message = str(self.server.server_port).encode()
        connection.send_headers(stream, [(":status", "200"), ("content-type", "application/grpc")])
        connection.send_data(stream, len(message).to_bytes(5, "big") + message)
        connection.send_headers(stream, [("grpc-status", "0")], end_stream=True)


class Case:
    """A Service with a pod in eu-1, which fails or becomes unreachable, and one in eu-2."""

    def __init__(self, kind, fault, port):
        self.kind, self.fault, self.name = kind, fault, f"{kind}-{fault}"
        self.zone = "us-1" if fault == "link" else "eu-1"
        self.first, self.second = Server(port), Server(port + 1)
        if kind == "grpc":
            self.first.RequestHandlerClass = self.second.RequestHandlerClass = GrpcHandler
            self.channel = grpc.insecure_channel(f"{GATEWAYS[self.zone]}:80", [("grpc.default_authority", HOST)])
        # The start and the end of each request, and whether the second pod has answered it.
        self.results = []

    def service(self, shop, zone):
        pods = {"eu-1": [self.first], "eu-2": [self.second], "us-1": []}[zone]
        service = shop.service(self.name, *({"port": pod.server_port} for pod in pods))
        if self.kind == "grpc":
            service["spec"]["ports"][0]["appProtocol"] = "kubernetes.io/h2c"
        return service

    def send(self):
        """Returns the port of the pod that has answered, or None."""
        path = f"/{self.name}/Call"
        try:
            if self.kind == "grpc":
                return int(self.channel.unary_unary(path)(b"", timeout=CLIENT_TIMEOUT_SECONDS))
            options = {"method": "POST", "body": UPLOAD} if self.kind == "upload" else {}
            response = get(self.zone, path, timeout=CLIENT_TIMEOUT_SECONDS, **options)
        except (OSError, http.client.HTTPException, grpc.RpcError):
            return None
        return response.echo["port"] if response.status == 200 else None

    def record(self):
        start = time.monotonic()
        port = self.send()
        self.results.append((start, time.monotonic(), port == self.second.server_port))

    def figures(self, start):
        """Returns the seconds until requests succeeded, and the number of failures after that."""
        times, ends, successes = zip(*sorted(self.results))
        for index in range(len(times) - STABLE_REQUESTS):
            if times[index] - start <= FAILOVER_SECONDS and all(successes[index : index + STABLE_REQUESTS]):
                return ends[index] - start, successes[index:].count(False)
        return times[-1] - start, successes.count(False)


@contextlib.contextmanager
def dropping(ports):
    """Drops the packets to these ports and to the failover port of eu-1. They are dropped on arrival, or the sender's kernel would know."""
    rule = f"tcp dport {{ {', '.join(map(str, ports))} }} drop; ip daddr {GATEWAYS['eu-1']} tcp dport {FAILOVER_PORT} drop"
    subprocess.run(["nft", f"table ip lost {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"], check=True)
    try:
        yield
    finally:
        subprocess.run(["nft", "delete table ip lost"], check=True)


def measure_faults(shop):
    """Returns the figures by their keys."""
    pairs = itertools.product(["http", "grpc", "upload"], ["hang", "503", "drop", "link"])
    cases = [Case(kind, fault, 5200 + 2 * index) for index, (kind, fault) in enumerate(pairs)]
    for zone in GATEWAYS:
        shop.torii("apply", "-f", "-", documents=[case.service(shop, zone) for case in cases], zone=zone)
    routes = [shop.route(case.name, f"/{case.name}", case.name) for case in cases]
    shop.site.serve(*shop.routes(), *routes, shop.policy(FAILOVER), flags=())
    for case in cases:
        wait_until(lambda: len(shop.priorities(case.name, case.zone)) == 2 and case.send() == case.first.server_port)

    start = time.monotonic()
    for case in cases:
        case.first.fault = case.fault
    with (
        dropping(case.first.server_port for case in cases if case.fault == "drop"),
        # A request that hangs must not delay the next one.
        ThreadPoolExecutor(256) as pool,
        Load(*(lambda case=case: pool.submit(case.record) for case in cases), pause=PAUSE_SECONDS) as load,
    ):
        time.sleep(FAILOVER_SECONDS + WATCH_SECONDS)
    for request in load.history:
        request.result()
    figures = [case.figures(start) for case in cases]
    for case, (seconds, failed) in zip(cases, figures):
        case.first.fault = None
        print(f"{case.name}: {seconds:.1f} s, then {failed} failed", flush=True)
    return {"worst_failover_s": max(seconds for seconds, _ in figures), "failed_after_failover": sum(failed for _, failed in figures)}


def main():
    shop = Shop()
    print(measure_faults(shop))
    shop.stop()


if __name__ == "__main__":
    main()
