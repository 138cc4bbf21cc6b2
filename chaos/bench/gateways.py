"""Torii, Caddy and Traefik behind one interface: each starts without state, takes HTTPS domains, and keeps them over a restart."""

import http.client
import itertools
import json
import os
import shutil
import subprocess
import sys

import yaml

from chaos.bench import dimensions, processes
from chaos.bench.dimensions import BACKEND_PORT, backend_address, hostname, pem_pair
from chaos.bench.processes import PEERS_DIR, TIMEOUT_SECONDS
from chaos.harness.clients import request
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, Process

ADDRESS = "127.0.0.1"
HOME = DIR / "home"
API_PORTS = {"global": 5682, "zone": 5692}
# A revision holds at most 8 MiB.
DOCUMENTS_PER_WRITE = 3000


def responds(host):
    """Returns whether the backend answers behind a valid certificate for `host`."""
    try:
        return request(ADDRESS, host=host, tls=True, ca=dimensions.authority()).status == 200
    except (OSError, http.client.HTTPException):
        return False


def to_stream(documents):
    return "\n---\n".join(map(json.dumps, documents))


class Gateway:
    """A context manager. `prepare(indexes)` returns a function that adds those domains, so that encoding them is not timed."""

    def __enter__(self):
        shutil.rmtree(HOME, ignore_errors=True)
        HOME.mkdir(mode=0o700)
        self.start()
        return self

    def __exit__(self, *_):
        self.process.stop()

    def launch(self, name, *command, **environment):
        self.process = Process(name, *command, HOME=str(HOME), XDG_CONFIG_HOME=str(HOME), XDG_DATA_HOME=str(HOME), **environment)

    def wait_for(self, check, max_interval=0.02):
        def passes():
            if self.process.child.poll() is not None:
                sys.exit(f"the gateway has exited: see {self.process.log}")
            return check()

        wait_until(passes, TIMEOUT_SECONDS, interval=0.002, max_interval=max_interval)

    def settle(self):
        processes.wait_until_idle(self.process.child.pid)

    def cpu_seconds(self):
        return processes.cpu_seconds(self.process.child.pid)

    def memory_mib(self):
        return processes.anonymous_mib(self.process.child.pid)

    def load(self, count):
        self.prepare(range(count))()
        self.wait_for(lambda: responds(hostname(count - 1)))
        self.settle()


class Torii(Gateway):
    def __init__(self, form, binary=os.environ["TORII_BINARY"], **environment):
        self.form, self.binary = form, binary
        self.environment = {"TORII_CONFIG": str(HOME / "context.yaml"), "TORII_DP_DRAIN_TIME": "1s", **environment}
        self.tokens = {}

    def start(self):
        self.launch("torii", self.binary, "run", "--data-dir", HOME / "run", **self.environment)
        for part in API_PORTS:
            file = HOME / "run" / part / "context.yaml"
            self.wait_for(file.exists)
            [context] = yaml.safe_load(file.read_text())["contexts"].values()
            self.tokens[part] = context["token"]
            self.wait_for(lambda: self.rest("/meshes/default", at=part))
        self.prepare_documents(dimensions.base(self.form))()
        self.wait_for(lambda: responds(dimensions.BASE_HOST))

    def rest(self, path, method="GET", body=None, at="global", headers=None):
        headers = headers or {"authorization": f"Bearer {self.tokens[at]}", "content-type": "application/yaml"}
        port = API_PORTS[at]
        response = request(ADDRESS, path, headers, method, body, host=f"{ADDRESS}:{port}", server_name=ADDRESS, port=port, timeout=TIMEOUT_SECONDS)
        assert response.status == 200, f"{method} {path}: {response.status} {response.body[:2000]}"
        return response

    def command(self, *arguments, documents=()):
        """Runs a command that must succeed, and returns its output."""
        result = subprocess.run([self.binary, *arguments], input=to_stream(documents), env=self.process.environment, capture_output=True, text=True)
        assert result.returncode == 0, f"torii {arguments}: {result.returncode}\n{result.stdout[-2000:]}{result.stderr[-2000:]}"
        return result.stdout

    def prepare(self, indexes, grow=dimensions.domain):
        return self.prepare_documents(itertools.chain.from_iterable(map(grow, indexes)))

    def prepare_documents(self, documents):
        parts = {"zone": [], "global": []}
        for document in documents:
            parts["zone" if document.get("type") == "Dataplane" else "global"].append(document)
        bodies = [
            (part, to_stream(listed[start : start + DOCUMENTS_PER_WRITE]))
            for part, listed in parts.items()
            for start in range(0, len(listed), DOCUMENTS_PER_WRITE)
        ]
        return lambda: [self.rest("/torii/resources", "PUT", body, at=part) for part, body in bodies]

    def states(self, kind, name):
        return [status["state"] for status in self.rest(f"/torii/status/resources?kind={kind}&name={name}").echo]

    def settle(self):
        """Also waits for Envoy's acknowledgment. The processes are idle too while one waits to connect again."""

        def is_served():
            Gateway.settle(self)
            return self.states("HTTPRoute", f"www.{dimensions.NAMESPACE}") == ["Served"]

        self.wait_for(is_served)


class Caddy(Gateway):
    def start(self):
        self.routes, self.certificates = [], []
        self.launch("caddy", PEERS_DIR / "caddy", "run", "--resume")
        self.wait_for(lambda: self.admin("/config/"))

    def admin(self, path, method="GET", body=None):
        response = request(ADDRESS, path, {"content-type": "application/json"}, method, body, host="localhost:2019", port=2019, timeout=TIMEOUT_SECONDS)
        assert response.status == 200, response
        return response

    def prepare(self, indexes):
        for index in indexes:
            proxy = {"handler": "reverse_proxy", "upstreams": [{"dial": f"{backend_address(index)}:{BACKEND_PORT}"}]}
            self.routes.append({"match": [{"host": [hostname(index)]}], "handle": [proxy], "terminal": True})
            self.certificates.append(dict(zip(("certificate", "key"), pem_pair(hostname(index)))))
        server = {"listen": [":443"], "routes": self.routes, "tls_connection_policies": [{}], "automatic_https": {"disable": True}}
        tls = {"certificates": {"load_pem": self.certificates}, "disable_ocsp_stapling": True, "cache": {"capacity": 2 * len(self.certificates)}}
        # Appending the certificate and the route would take two requests, and Caddy loads everything again for each.
        body = json.dumps({"apps": {"http": {"servers": {"edge": server}}, "tls": tls}})
        return lambda: self.admin("/load", "POST", body)


class Traefik(Gateway):
    def start(self):
        (HOME / "routes").mkdir()
        # Without this, Traefik generates an RSA key for every change.
        default = dict(zip(("certFile", "keyFile"), pem_pair(dimensions.BASE_HOST)))
        (HOME / "routes/default.yaml").write_text(json.dumps({"tls": {"stores": {"default": {"defaultCertificate": default}}}}))
        flags = ["--entryPoints.https.address=:443", f"--providers.file.directory={HOME}/routes", "--providers.providersThrottleDuration=1ms"]
        self.launch("traefik", PEERS_DIR / "traefik", "--global.checkNewVersion=false", *flags)
        self.wait_for(lambda: request(ADDRESS, tls=True, timeout=1))

    def prepare(self, indexes):
        routers, services, certificates = {}, {}, []
        for index in indexes:
            routers[f"d{index}"] = {"rule": f"Host(`{hostname(index)}`)", "service": f"d{index}", "tls": {}}
            services[f"d{index}"] = {"loadBalancer": {"servers": [{"url": f"http://{backend_address(index)}:{BACKEND_PORT}"}]}}
            certificates.append(dict(zip(("certFile", "keyFile"), pem_pair(hostname(index)))))
        file = HOME / f"{indexes[0]}.yaml"
        file.write_text(json.dumps({"http": {"routers": routers, "services": services}, "tls": {"certificates": certificates}}))
        return lambda: file.rename(HOME / "routes" / file.name)
