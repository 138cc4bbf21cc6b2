"""A gateway with three replicas in each of two zones, and its rollouts."""

import functools
import itertools
import json

from chaos.harness.clients import Connection
from chaos.harness.wait import wait_until
from chaos.local.deployment import PROXIES, ZONES, Deployment, clear_directory, proxy_name
from chaos.local.resources import Site
from chaos.rollout.traffic import Backend, Traffic

APIS = ["HTTPRoute", "MeshGatewayRoute", "MeshHTTPRoute"]
HTTP = {"http": ("HTTP", 80, None)}
FINISHED = {"Completed", "Failed", "Aborted", "Superseded"}
PAUSE = {"pause": True}
# A busy host raises these signals. A test that cannot allow a temporary rollback expects them.
IGNORE_TIMING = "--expect=slow,silent"
NUMBERS = itertools.count(1)


def stage(zone="*", replicas=1, bake="5s"):
    return {"zones": [zone], "replicas": replicas, "bake": bake}


def wait(check):
    return wait_until(check, seconds=300, interval=0.25)


@functools.cache
def backends():
    options = {"blue": {}, "green": {}, "flaky": {"statuses": [200] * 19 + [500]}, "slow": {"seconds": 0.2}, "slower": {"seconds": 2}}
    options |= {"missing": {"statuses": [404]}, "hung": {"seconds": 3600}}
    return {name: Backend(name, port, **own) for port, (name, own) in enumerate(options.items(), 5101)}


class RolloutDeployment(Deployment):
    def __init__(self, **options):
        clear_directory()
        super().__init__(**options)
        self.add_services({name: ("http", backend.port) for name, backend in backends().items()})
        self.token = self.torii("generate", "user-token", "--name=operator", "--group=mesh-system:admin")

    def open(self, path, method="GET", zone=None, token=None):
        """Sends a REST request to a zone or to a running global node, and returns the response before its body."""
        running = (address for name, address in self.nodes.items() if self.processes[name].child.poll() is None)
        address = ZONES[zone] if zone else next(running)
        return Connection(address, address, tls=True, port=5682).start(path, {"authorization": f"Bearer {token or self.token}"}, method)

    def get(self, path, **options):
        with self.open(path, **options) as response:
            assert response.status == 200, response.read()
            return json.load(response)

    def apply(self, *documents, flags=(), zone=None):
        return self.torii("apply", "-f", "-", *flags, documents=documents, zone=zone)

    def strategy(self, *stages, **spec):
        """Stores a new RolloutStrategy, and returns its name."""
        name = f"strategy-{next(NUMBERS)}"
        self.apply({"type": "RolloutStrategy", "name": name, "spec": {"stages": stages, "baseline": "5s", "minRequests": 100, **spec}})
        return name

    def roll_out(self, documents, *stages, flags=(), **spec):
        output = self.apply(*documents, flags=[f"--rollout={self.strategy(*stages, **spec)}", "-o=json", *flags])
        return Rollout(self, json.loads(output))

    def writes(self, kind, after):
        """Returns the audit records after a revision that change a kind."""
        records = self.get(f"/torii/audit?after={after}")["records"]
        return [record for record in records if any(change["key"]["kind"] == kind for change in record["changes"])]

    def canaries(self):
        """Returns the rollout of each proxy for which `torii status` names one."""
        proxies = (proxy for zone in self.get("/torii/status")["zones"] for proxy in zone.get("proxies", []))
        return {address_of(proxy["id"]): proxy["rollout"] for proxy in proxies if "rollout" in proxy}

    def abort_all(self):
        for status in wait(lambda: self.get("/torii/rollouts"))["items"]:
            if status["phase"] not in FINISHED:
                self.torii("rollout", "abort", status["name"])

    def repair(self):
        """Undoes what the previous test did to processes, backends and rollouts."""
        for process in self.processes.values():
            if process.child.poll() is not None:
                process.start()
        for backend in backends().values():
            backend.is_down = False
        self.abort_all()
        wait(lambda: all(zone.get("connected") for zone in self.get("/torii/status")["zones"]) and not self.canaries())


def address_of(proxy):
    return "127.0.0." + proxy.rsplit("-", 1)[1]


class Rollout:
    def __init__(self, deployment, started):
        self.deployment, self.name, self.strategy = deployment, started["rollout"]["name"], started["rollout"]["strategy"]
        self.path, self.started_at_revision = f"/torii/rollouts/{self.name}", deployment.get("/torii/status")["revision"]

    def status(self, zone=None):
        """Returns what the global control plane or a zone says, with `zones` by name."""
        status = self.deployment.get(self.path, zone=zone)
        return {**status, "zones": {own["zone"]: own for own in status["zones"]}}

    def command(self, command, *flags, **options):
        return self.deployment.torii("rollout", command, self.name, *flags, **options)

    def wait_until(self, is_reached, zone=None):
        """Returns the first status for which `is_reached` holds. Fails as soon as the rollout ends without one."""

        def check():
            status = self.status(zone)
            assert is_reached(status) or status["phase"] in FINISHED, json.dumps(status)
            return status

        status = wait(check)
        assert is_reached(status), json.dumps(status)
        return status

    def wait_for(self, phase, **fields):
        return self.wait_until(lambda status: {"phase": phase, **fields}.items() <= status.items())

    def wait_in(self, zone, state, ask_zone=False):
        """Waits for a state in a zone, and returns that zone's part of the status."""
        return self.wait_until(lambda status: status["zones"].get(zone, {}).get("state") == state, zone if ask_zone else None)["zones"][zone]

    def canary(self, zone="east"):
        """Waits until one proxy of a zone serves the candidate, and returns its address."""
        [proxy] = self.wait_until(lambda status: status["zones"].get(zone, {}).get("canaries"))["zones"][zone]["canaries"]
        return address_of(proxy)

    def revisions(self, kind):
        """Returns the revisions that have changed a kind since the start."""
        return [record["revision"] for record in self.deployment.writes(kind, self.started_at_revision)]


class Replicas(Site):
    """At first, its only route sends /app to the backend `blue`."""

    def __init__(self, deployment, api):
        super().__init__(deployment, api)
        self.zones = {f"127.0.0.{PROXIES[self.proxy][1] + index}": zone for index, zone in enumerate(list(ZONES) * 3)}
        for address, zone in self.zones.items():
            if proxy_name(address) not in deployment.processes:
                deployment.add_proxy(self.proxy, zone, address)
        self.serve(self.app("blue"), flags=())
        with self.traffic(rate=10) as traffic:
            traffic.wait_for("blue", count=3)
        self.wait_for_proxies()

    def gateway(self, listeners=HTTP, secrets=None):
        return super().gateway(listeners, secrets)

    def app(self, service, path="/app"):
        return self.route("app", path, [service])

    def lost_route(self):
        """Returns a change after which /app gets 404."""
        return self.app("blue", "/moved")

    def rejected_gateway(self):
        """Returns a change that only Envoy rejects, because a backend has the port."""
        return self.gateway({**HTTP, "taken": ("HTTP", backends()["blue"].port, None)})

    def roll_out(self, documents, *stages, flags=(), **spec):
        return self.deployment.roll_out(documents, *stages, flags=["--owner=test", *flags], **spec)

    def traffic(self, **options):
        return Traffic(self.zones, **options)

    def others(self, *addresses):
        return [address for address in self.zones if address not in addresses]

    def xds_responses(self):
        """Returns the number of xDS responses that each replica's zone has sent to it."""

        def of_replica(address, zone):
            overview = self.deployment.get(f"/meshes/default/dataplanes/{proxy_name(address)}/_overview", zone=zone)
            streams = overview.get("dataplaneInsight", {}).get("subscriptions", [])
            return sum(int(own["status"]["total"].get("responsesSent", 0)) for own in streams)

        return {address: of_replica(address, zone) for address, zone in self.zones.items()}

    def wait_for_proxies(self, *zones):
        """Waits until the proxies in these zones, or in all, have acknowledged their configuration."""
        for zone in zones or ZONES:
            wait(lambda: self.acknowledged(zone) >= {address for address, own in self.zones.items() if own == zone})

    def acknowledged(self, zone):
        [own] = self.deployment.get("/torii/status", zone=zone)["zones"]
        return {address_of(proxy["id"]) for proxy in own.get("proxies", []) if proxy["state"] == "acknowledged"}
