"""Sends the same requests through a Gateway and a plain Service, and compares the first with the Gateway's conditions."""

import concurrent.futures
import http.client
import threading
import time

from chaos.harness.clients import request
from chaos.kubernetes.api import ApiError
from chaos.kubernetes.gateway_api import GATEWAY_API, gateway_path

# Each of the four streams sends at this interval, whether or not earlier requests have ended.
INTERVAL_SECONDS, TIMEOUT_SECONDS = 0.25, 5
# The requests that a condition is compared with, and how long it may disagree with them.
WINDOW_SECONDS, MAX_WRONG_SECONDS = 15, 90


class Observer:
    """Context manager. `results` has the time, `gateway` or `plain`, and the failure or `None` of each request."""

    def __init__(self, cluster, gateway, plain):
        self.cluster, self.results, self.wrong_conditions = cluster, [], []
        self.streams = [("gateway", gateway, False), ("gateway", gateway, True), *[("plain", plain, False)] * 2]
        self.stopping = threading.Event()
        # Whether a gateway pod is in service, but cut off from the control plane. Nothing then shows whether it works.
        self.has_unseen_proxy = False
        self.threads = [threading.Thread(target=target) for target in (self.send_requests, self.check_conditions)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def send_requests(self):
        with concurrent.futures.ThreadPoolExecutor(128) as pool:
            while not self.stopping.wait(INTERVAL_SECONDS):
                for stream in self.streams:
                    pool.submit(self.send, *stream)

    def send(self, path, address, tls):
        try:
            response = request(address, "/", {"Connection": "close"}, host="foo.example.com", tls=tls, source=None, timeout=TIMEOUT_SECONDS)
            failure = None if response.status == 200 else f"{response.status} {response.body[:60].decode()}"
        except (OSError, http.client.HTTPException) as error:
            failure = type(error).__name__
        self.results.append((time.monotonic(), path, failure))

    def outcomes(self, path, since):
        """Returns the failure or `None` of each request through `path` that has ended since a time."""
        return [failure for ended, of_path, failure in self.results if ended >= since and of_path == path]

    def failures(self, path, since):
        return [failure for failure in self.outcomes(path, since) if failure]

    def is_quiet(self):
        """Returns whether both paths have had no failure lately."""
        since = time.monotonic() - WINDOW_SECONDS
        return self.results and self.results[0][0] < since and not self.failures("gateway", since) + self.failures("plain", since)

    def false_conditions(self):
        [parent] = self.cluster.api.get(f"{GATEWAY_API}/namespaces/default/httproutes/shop")["status"]["parents"]
        conditions = parent["conditions"] + self.cluster.api.get(gateway_path("edge"))["status"]["conditions"]
        claims = ("Accepted", "Programmed", "ResolvedRefs", "Served", "torii.io/Served")
        return [found for found in conditions if found["type"] in claims and found["status"] != "True"]

    def check_conditions(self):
        wrong_since = None
        while not self.stopping.wait(2):
            now = time.monotonic()
            try:
                red = self.false_conditions()
            except (OSError, ApiError):
                # Nobody can read them either.
                red = None
            outcomes = self.outcomes("gateway", now - WINDOW_SECONDS)
            share = sum(map(bool, outcomes)) / max(len(outcomes), 1)
            says_unseen = red and all((found["status"], found["reason"]) == ("Unknown", "ProxyDisconnected") for found in red)
            if red is None or (says_unseen and self.has_unseen_proxy) or (share > 0 if red else share <= 0.2):
                wrong_since = None
            elif wrong_since is None:
                wrong_since = now
            elif now - wrong_since > MAX_WRONG_SECONDS:
                self.wrong_conditions.append(f"{red or 'all are True'}, while {share:.0%} of the requests fail")
                wrong_since = float("inf")
