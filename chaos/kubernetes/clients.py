"""HTTP clients outside the cluster and in pods."""

import http.client
import threading
import time

from chaos.harness import observations
from chaos.harness.clients import request


@observations.recorded
def http_get(address, path="/", timeout=5, port=8080, host="foo.example.com", body=None):
    """Returns the response body, the status code of an HTTP error, or a description of a connection error.

    With a `body`, the request is a POST.
    """
    method = "POST" if body else "GET"
    headers = {"Connection": "close"}
    try:
        response = request(address, path, headers, method, body, host=host, port=port, source=None, timeout=timeout)
    except (OSError, http.client.HTTPException) as error:
        return f"no response: {error}"
    return response.body.decode().strip() if 200 <= response.status < 300 else str(response.status)


@observations.recorded
def curl(container, *urls):
    """Requests each URL from `container` on a new connection, and returns the results like `http_get`, as a list.

    The result of a connection error is `curl` and its exit code.
    """
    script = """for url; do curl --silent --globoff --max-time 5 --write-out "\\n%{http_code} %{exitcode}" "$url"; printf "\\0"; done"""
    results = []
    for output in container.exec(["sh", "-c", script, "sh", *urls]).split("\0")[:-1]:
        body, _, codes = output.rpartition("\n")
        status, exit_code = codes.split()
        results.append(f"curl {exit_code}" if exit_code != "0" else body.strip() if status == "200" else status)
    return results


class BackgroundTraffic:
    """Context manager that sends requests continuously and asserts on exit that each got an expected response.

    `target` is an address, or a function that sends one request.
    """

    def __init__(self, target, *expected, **request):
        self.send = target if callable(target) else lambda: http_get(target, timeout=20, **request)
        self.expected = expected or ("first",)
        self.succeeded, self.failures, self.stopping = 0, [], threading.Event()
        self.threads = [threading.Thread(target=self.send_requests) for _ in range(4)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def send_requests(self):
        while not self.stopping.is_set():
            sent_at = time.strftime("%H:%M:%S")
            response = self.send()
            if response in self.expected:
                self.succeeded += 1
            else:
                self.failures.append(f"{sent_at}: {response}")
            time.sleep(0.05)

    def __exit__(self, exception_type, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        print(
            f"  background requests: {self.succeeded} succeeded, {len(self.failures)} failed {self.failures[:3]}",
            flush=True,
        )
        if exception_type is None:
            assert self.succeeded and not self.failures
