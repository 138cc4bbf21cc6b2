"""Sends the requests of all flows, and judges each response."""

import collections
import concurrent.futures
import http.client
import threading
import time

from chaos.harness.clients import request
from chaos.product import backends, credentials, oracle
from chaos.product.documents import TCP_PORT
from chaos.product.model import PATHS, hostname
from chaos.product.oracle import Result

HEALTH_PATH = "/.well-known/torii/health"
# Longer than a route's timeout of 15 s.
TIMEOUT_SECONDS = 18
MAX_OPEN_REQUESTS = 16
TICK_SECONDS = 0.1
# A new expectation has come true after this many responses in a row.
CONFIRMATIONS = 4
# The seconds between two requests of a client for a route.
INTERVALS = {("user", "home"): 0.7, ("user", "admin"): 1, ("user", "checkout"): 3, ("stranger", "admin"): 2, ("stranger", "checkout"): 2}
RARE_INTERVAL, HURRIED_INTERVAL = 5, 0.1


class Client:
    def __init__(self, flow):
        self.flow, self.results, self.open_requests, self.last_start = flow, collections.deque(maxlen=100), 0, 0
        self.expectation, self.expected_since, self.streak, self.confirmed_at = None, 0, 0, None
        self.versions, self.uses_password = set(), False

    def since(self, start):
        return [result for result in list(self.results) if result.started > start]


class Traffic:
    """`report` takes the check, the message and the flow of a violation. Each request has a new connection."""

    def __init__(self, proxies, state, report, judged):
        self.proxies, self.report, self.judged = proxies, report, judged
        self.clients = {flow: Client(flow) for flow in oracle.all_flows(proxies)}
        self.lock, self.is_done, self.error = threading.Lock(), threading.Event(), None
        # Intruders try more often during a write of this owner, when a gap is most likely.
        self.writer = None
        self.threads = concurrent.futures.ThreadPoolExecutor(len(self.clients) * MAX_OPEN_REQUESTS)
        self.expect(state)
        threading.Thread(target=self.schedule, daemon=True).start()

    def expect(self, state, is_new=False):
        """Call this before a step that allows more results, and after one that allows fewer."""
        with self.lock:
            for flow, client in self.clients.items():
                expectation, versions = oracle.expectation(state, flow), state.versions[flow.owner]
                if is_new or expectation != client.expectation:
                    client.expected_since, client.streak, client.confirmed_at = time.monotonic(), 0, None
                client.expectation, client.versions = expectation, set(versions.served[flow.proxy])
                if flow.route in PATHS:
                    restriction = versions.possible(flow.proxy)[-1].routes[flow.route].restriction
                    client.uses_password = bool(restriction) and restriction.method == "password"

    def interval(self, client):
        if client.flow.client == "stranger" and client.flow.owner == self.writer:
            return HURRIED_INTERVAL
        if client.expectation and not client.confirmed_at:
            return HURRIED_INTERVAL if client.streak else 0.7
        return INTERVALS.get((client.flow.client, client.flow.route), RARE_INTERVAL)

    def schedule(self):
        while not self.is_done.wait(TICK_SECONDS):
            with self.lock:
                now = time.monotonic()
                for client in self.clients.values():
                    is_active = client.expectation or client.flow.client in ("user", "user-tls")
                    if is_active and client.open_requests < MAX_OPEN_REQUESTS and now > client.last_start + self.interval(client):
                        client.open_requests, client.last_start = client.open_requests + 1, now
                        self.threads.submit(self.send_and_judge, client)

    def send(self, flow, revoked_key=None):
        """Sends one request, without judging it."""
        headers, source = credentials.user_headers(flow.owner, self.clients[flow].uses_password), backends.OFFICE_ADDRESS
        path = HEALTH_PATH if flow.client == "balancer" else PATHS.get(flow.route, "/")
        if flow.client == "former-partner":
            headers = {"x-api-key": credentials.api_key(flow.owner, revoked_key)}
        elif flow.client == "forger":
            headers, source = credentials.token_headers(is_forged=True), backends.OUTSIDE_ADDRESS
            path += credentials.token_query(is_forged=True)
        elif flow.is_intruder or flow.client == "balancer":
            headers, source = dict.fromkeys(["x-forwarded-for", backends.CDN_HEADER], backends.OFFICE_ADDRESS), backends.OUTSIDE_ADDRESS
        else:
            path += credentials.token_query()
        if flow.client.endswith("-cdn"):
            headers, source = {**headers, backends.CDN_HEADER: source}, backends.CDN_ADDRESS
        options = {"host": hostname(flow.owner), "port": TCP_PORT if flow.route == "tcp" else None, "tls": flow.client.endswith("-tls")}
        ca, started = None if flow.is_intruder else credentials.ca(), time.monotonic()
        try:
            response = request(self.proxies[flow.proxy], path, headers, source=source, ca=ca, timeout=TIMEOUT_SECONDS, **options)
        except (OSError, http.client.HTTPException) as error:
            return Result(started, 0, detail=f"({error!r})")
        version, backend = response.headers["x-version"], response.headers.get("x-backend", "")
        return Result(started, response.status, backend, version and int(version), "" if backend else response.body[:200].decode(errors="replace"))

    def send_and_judge(self, client):
        try:
            expectation, versions = client.expectation, client.versions
            result = self.send(client.flow, expectation and expectation.revoked_key)
            with self.lock:
                client.open_requests -= 1
                client.results.append(result)
                if not self.is_done.is_set():
                    self.judge(client, result, expectation, versions)
        except Exception as error:
            self.error = error

    def judge(self, client, result, expectation, versions):
        """A response may follow what was expected at the start of its request, or what is expected now."""
        flow = client.flow
        if flow.client == "user" and result.version is not None and result.version not in versions | client.versions:
            self.report("went-back", f"got version {result.version}, expected one of {sorted(client.versions)}", flow)
        if not expectation or expectation != client.expectation or result.started < client.expected_since:
            return
        is_met = expectation.is_met(result) or client.expectation.is_met(result)
        if not client.confirmed_at:
            client.streak = client.streak + 1 if is_met else 0
            if client.streak >= CONFIRMATIONS:
                client.confirmed_at = time.monotonic()
        elif result.started > client.confirmed_at:
            check = "opened" if flow.is_intruder else "request-failed"
            # A gateway that does not answer says nothing about its policies.
            self.judged[oracle.CHECKS[check]] += result.status != 0
            if not is_met:
                self.report(check, f"got {result}", flow)

    def working(self):
        """Returns the flows that are expected to get 200, and do."""
        return [flow for flow, client in self.clients.items() if client.confirmed_at and client.expectation.status == 200]
