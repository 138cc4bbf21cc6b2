"""A minimal Kubernetes API client and informer."""

import http.client
import json
import ssl
import threading
import time

from chaos.harness import observations


class ApiError(Exception):
    """The API server returned an error status."""

    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


class ApiClient:
    """An untyped JSON client that addresses objects by URL path. Each thread uses its own connection."""

    def __init__(self, host, token, ca):
        self.host, self.thread_state = host, threading.local()
        self.headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        self.tls = ssl.create_default_context(cafile=ca)

    def connect(self):
        return http.client.HTTPSConnection(self.host, 6443, timeout=30, context=self.tls)

    def request(self, method, path, body=None, content_type="application/json"):
        data = None if body is None else json.dumps(body)
        while True:
            reused = getattr(self.thread_state, "connection", None)
            connection = reused or self.connect()
            try:
                connection.request(method, path, data, {**self.headers, "Content-Type": content_type})
                response = connection.getresponse()
                text = response.read()
                self.thread_state.connection = connection
                break
            except (OSError, http.client.HTTPException) as error:
                connection.close()
                self.thread_state.connection = None
                # The server may have closed a reused connection, so retry once on a new one.
                if not reused:
                    raise ConnectionError(f"{method} {path}: {error}") from error
        if response.status >= 400:
            raise ApiError(response.status, text.decode(errors="replace"))
        return json.loads(text)

    def get(self, path):
        """Returns the object or list at `path`, or `None` if it does not exist."""
        try:
            resource = self.request("GET", path)
        except ApiError as error:
            if error.code != 404:
                raise
            resource = None
        observations.record("get", [path], resource and resource.get("status", resource))
        return resource

    def merge_patch(self, path, patch):
        return self.request("PATCH", path, patch, "application/merge-patch+json")

    def watch(self, path, resource_version):
        """Yields watch events for a collection until the API server closes the stream."""
        connection = self.connect()
        try:
            connection.timeout = 300
            query = f"{'&' if '?' in path else '?'}watch=true&resourceVersion={resource_version}"
            connection.request("GET", path + query, headers=self.headers)
            response = connection.getresponse()
            if response.status >= 400:
                raise ApiError(response.status, response.read().decode(errors="replace"))
            for line in response:
                yield json.loads(line)
        except (http.client.HTTPException, ValueError) as error:
            raise ConnectionError(f"{path}: {error}") from error
        finally:
            connection.close()


class Informer:
    """Caches a collection with list and watch, and sets the `changed` event on every update."""

    def __init__(self, api, path, changed):
        self.api, self.path, self.changed = api, path, changed
        self.cache = None
        threading.Thread(target=self.list_and_watch, daemon=True).start()

    def all(self):
        return list((self.cache or {}).values())

    def list_and_watch(self):
        while True:
            try:
                listing = self.api.request("GET", self.path)
                self.cache = {item["metadata"]["uid"]: item for item in listing["items"]}
                self.changed.set()
                for event in self.api.watch(self.path, listing["metadata"]["resourceVersion"]):
                    uid = event["object"].get("metadata", {}).get("uid")
                    if uid is None:
                        break
                    if event["type"] == "DELETED":
                        self.cache.pop(uid, None)
                    else:
                        self.cache[uid] = event["object"]
                    self.changed.set()
            except (OSError, ApiError):
                # The API server may be down. Keep the cache and retry.
                time.sleep(0.3)
