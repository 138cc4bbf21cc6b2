"""Pools of Hosts, TLS and health checks, and what status and `torii failures` say when a backend fails."""

import collections
import concurrent.futures
import datetime
import json
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time

import pytest

from chaos.harness.clients import HOST, Connection
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, DRAIN_SECONDS, proxy_name
from chaos.local.resources import GATEWAY_API, Site, ca_bundle, certificate_secrets, kubernetes, policy, secret
from chaos.local.services import PAGE, Certificate, Server, less_common_keys

pytestmark = pytest.mark.one_zone
CLOSED_PORT = 9


@pytest.fixture
def site(deployment):
    return Site(deployment, "HTTPRoute")


@pytest.fixture
def start_server():
    servers = []

    def start(certificate=None):
        servers.append(Server(0, certificate))
        return servers[-1]

    yield start
    for server in servers:
        server.fault = None
        server.stop()


def host(port, name="127.0.0.1"):
    return {"group": "torii.io", "kind": "Host", "name": name, **({"port": port} if port else {})}


def route(**backends):
    """Returns a route with a rule for each path."""
    rules = [{"matches": [{"path": {"value": f"/{path}"}}], "backendRefs": hosts} for path, hosts in backends.items()]
    return kubernetes(GATEWAY_API, "HTTPRoute", "app", spec={"parentRefs": [{"name": "edge"}], "rules": rules})


def tls_policy(*ports):
    targets = [{**host(None), "sectionName": str(port)} for port in ports]
    validation = {"hostname": HOST, "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "backends"}]}
    return kubernetes(GATEWAY_API, "BackendTLSPolicy", "app", spec={"targetRefs": targets, "validation": validation})


def look_up(site, response):
    def find():
        result = site.deployment.run("failures", response.headers["x-request-id"], "-o", "json")
        return json.loads(result.stdout)["requests"]

    [failure] = wait_until(find)
    return failure


def request_problems(site, code="RequestsFailing"):
    problems = json.loads(site.deployment.run("status", "-o", "json").stdout).get("problems", [])
    return [problem for problem in problems if problem["code"] == code]


def test_pool_with_tls_skips_dead_member(site, start_server):
    first, second = (start_server(site.deployment.wildcard) for _ in range(2))
    ports = first.server_port, second.server_port, CLOSED_PORT
    site.serve(route(pool=[host(port) for port in ports]), tls_policy(*ports), ca_bundle("backends", site.deployment.ca))
    assert {site.get("/pool", method="POST").echo["port"] for _ in range(60)} == set(ports[:2])


def test_backend_may_have_any_common_key_or_curve(site, start_server):
    ca, servers = site.deployment.ca, {}
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        for name, key in less_common_keys().items():
            server = servers[f"{name}-{version.name}"] = start_server(Certificate.create(name, HOST, ca=ca, key=key))
            server.socket.context.maximum_version = version
    # Many guides for hardening nginx allow only this curve.
    servers["one-curve"] = start_server(site.deployment.wildcard)
    servers["one-curve"].socket.context.set_ecdh_curve("secp384r1")
    ports = {name: server.server_port for name, server in servers.items()}
    site.serve(route(**{name: [host(port)] for name, port in ports.items()}), tls_policy(*ports.values()), ca_bundle("backends", ca))
    assert {name: site.status(f"/{name}") for name in ports} == dict.fromkeys(ports, 200)


def test_tls_policy_for_misspelled_host_is_not_accepted(site, start_server):
    port = start_server().server_port
    site.try_serve(route(app=[host(port)]), tls_policy(port + 1), ca_bundle("backends", site.deployment.ca))
    [problem] = wait_until(lambda: request_problems(site, "TargetNotFound"))
    assert "the policy encrypts nothing" in problem["reason"], problem
    site.serve(route(app=[host(port + 1)]), tls_policy(port + 1), ca_bundle("backends", site.deployment.ca))
    wait_until(lambda: not request_problems(site, "TargetNotFound"))


def test_health_check_avoids_member_that_answers_with_errors(site, start_server):
    good, bad = start_server(), start_server()
    check = policy("BackendTrafficPolicy", "check", site.on_route("app"), healthCheck={"path": "/healthy", "interval": "500ms"})
    site.serve(route(pool=[host(good.server_port), host(bad.server_port)]), check)
    wait_until(lambda: site.get("/pool").echo["port"] == bad.server_port)
    bad.fault = "503"
    wait_until(lambda: {site.status("/pool") for _ in range(30)} == {200})
    assert {request["headers"]["host"] for request in bad.requests if request["path"] == "/healthy"} == {"localhost"}


def test_backend_policy_ejects_limits_and_injects_faults(site, start_server):
    good, bad = start_server(), start_server()
    bad.fault = "503"
    one = [host(good.server_port)]
    routes = route(pool=[*one, host(bad.server_port)], limited=one, faulty=one)
    settings = {
        "pool": {"outlierDetection": {"consecutiveErrors": 2, "ejectionTime": "5m"}, "healthCheck": {"interval": "500ms"}},
        "limited": {"limits": {"maxRequestsPerSecond": 2}},
        "faulty": {"faultInjection": {"status": 418}},
    }
    for rule, name in zip(routes["spec"]["rules"], settings):
        rule["name"] = name
    site.serve(routes, *(policy("BackendTrafficPolicy", name, {**site.on_route("app"), "sectionName": name}, **spec) for name, spec in settings.items()))
    assert [site.status("/pool") for _ in range(60)].count(503) == 2
    ejected = time.monotonic()
    # A passed check must not end the ejection, and that has no event.
    while time.monotonic() - ejected < 2:
        assert site.status("/pool") == 200
    assert site.status("/limited") == 200
    wait_until(lambda: 429 in {site.status("/limited") for _ in range(10)})
    assert site.status("/faulty") == 418


def test_each_failure_is_listed_with_its_cause(site, start_server):
    ca, past = site.deployment.ca, (datetime.timedelta(days=-2), datetime.timedelta(days=-1))
    with_tls = {
        "CERTIFICATE_NAME": start_server(Certificate.create("other", "other.test", ca=ca)),
        "CERTIFICATE_EXPIRED": start_server(Certificate.create("expired", HOST, ca=ca, validity=past)),
        "CERTIFICATE_UNTRUSTED": start_server(Certificate.create("untrusted", HOST)),
    }
    backends = {code: [host(server.server_port)] for code, server in with_tls.items()}
    backends["CONNECTION_REFUSED"] = [host(CLOSED_PORT)]
    backends["SOCKET_MISSING"] = [host(None, "unix:/run/torii-test-missing.sock")]
    backends["LOOP"] = backends["UNAUTHENTICATED"] = [host(start_server().server_port)]
    routes = route(**backends)
    routes["spec"]["rules"][-1]["name"] = "private"
    site.serve(
        routes,
        *(tls_policy(*(server.server_port for server in with_tls.values())), ca_bundle("backends", ca), secret("keys", jo="key")),
        policy("AuthenticationPolicy", "keys", {**site.on_route("app"), "sectionName": "private"}, apiKey={"secretRef": {"name": "keys"}}),
        policy("ClientTrafficPolicy", "once", site.on_gateway(), retry={"attempts": 0}),
    )
    for index, code in enumerate(backends):
        headers = {"cdn-loop": ",".join(["torii"] * 6)} if code == "LOOP" else {}
        failure = look_up(site, site.get(f"/{code}?token=secret", headers))
        assert (failure["code"], failure["path"]) == (code, f"/{code}"), failure
        assert f"/app.shop/rule/{index}/" in failure["route"], failure
        if code in (*with_tls, "CONNECTION_REFUSED"):
            assert failure["endpoint"].endswith(f":{backends[code][0]['port']}"), failure
    assert failure["policies"] == [{"kind": "AuthenticationPolicy", "name": "keys.shop"}]


def test_connection_for_unknown_server_name_is_listed(site):
    site.serve(gateway=site.gateway({"https": ("HTTPS", 443, HOST)}))

    def find():
        with pytest.raises(OSError):
            site.get("/", tls=True, server_name="misspelled.example.com")
        requests = json.loads(site.deployment.run("failures", "--refused", "-o", "json").stdout)["requests"]
        return [request["host"] for request in requests if request["code"] == "UNKNOWN_SERVER_NAME"]

    assert set(wait_until(find)) == {"misspelled.example.com"}


def test_status_names_rule_that_hangs_beside_one_that_works(site, start_server):
    working, hanging = start_server(), start_server()
    site.serve(route(healthy=[host(working.server_port)], pages=[host(hanging.server_port)]))
    hanging.fault = "hang"

    def give_up_and_read_status():
        clients = [socket.create_connection((site.east, 80), 2.5) for _ in range(5)]
        for client in clients:
            client.sendall(f"GET /pages HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
        assert {site.status("/healthy") for _ in range(50)} == {200}
        with pytest.raises(TimeoutError):
            clients[-1].recv(1)
        for client in clients:
            client.close()
        return [problem for problem in request_problems(site) if problem["severity"] == "error"]

    [problem] = wait_until(give_up_and_read_status)
    assert problem["field"] == "spec.rules[1]" and "does not answer" in problem["reason"], problem


def test_retry_outlasts_change_of_pool(site, start_server):
    first, second, third = (start_server() for _ in range(3))
    site.serve(route(app=[host(first.server_port), host(second.server_port)]))
    first.fault = second.fault = "hang"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        status = pool.submit(site.status, "/app")
        wait_until(lambda: first.requests or second.requests)
        replaced, kept = (first, second) if first.requests else (second, first)
        kept.fault = None
        site.serve(route(app=[host(kept.server_port), host(third.server_port)]))
        replaced.connections.pop().shutdown(socket.SHUT_RDWR)
        assert status.result() == 200


def test_backend_that_drops_requests_gets_few_repeats_until_it_recovers(site, start_server):
    server = start_server()
    site.serve(route(app=[host(server.server_port)]))
    server.fault = "close"

    def deliveries_per_request(count):
        server.requests.clear()
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            assert set(pool.map(site.status, ["/app"] * count)) == {503}
        return len(server.requests) / count

    assert deliveries_per_request(2) == 6
    wait_until(lambda: deliveries_per_request(40) <= 1.2, 30)
    assert deliveries_per_request(200) <= 1.2
    server.fault = None

    def has_whole_budget():
        server.requests.clear()
        server.fault = "close"
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(site.status, ["/app"] * 2))
        server.fault = None
        return len(server.requests) == 12

    # Each trial drops requests, and frequent ones would be an overload.
    wait_until(lambda: {site.status("/app") for _ in range(300)} == {200} and has_whole_budget())


class NameServer(threading.Thread):
    """Answers every query for IPv4 with `addresses`, or with SERVFAIL while there are none."""

    def __init__(self):
        super().__init__(daemon=True)
        self.addresses, self.queries, self.socket = [], 0, socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.154", 53))
        self.start()

    def stop(self):
        self.socket.sendto(b"", self.socket.getsockname())
        self.join()
        self.socket.close()

    def run(self):
        while True:
            query, client = self.socket.recvfrom(512)
            if not query:
                return
            self.queries += 1
            end = query.index(0, 12) + 5
            addresses = self.addresses if query[end - 3] == 1 else []
            header = query[:2] + struct.pack(">5H", 0x8180 if self.addresses else 0x8182, 1, len(addresses), 0, 0)
            answers = b"".join(struct.pack(">HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(address) for address in addresses)
            self.socket.sendto(header + query[12:end] + answers, client)


@pytest.fixture
def name_server(site):
    subprocess.run(["mount", "--bind", site.deployment.write("resolv.conf", "nameserver 127.0.0.154\n"), "/etc/resolv.conf"], check=True)
    server = NameServer()
    yield server
    server.stop()
    subprocess.run(["umount", "/etc/resolv.conf"], check=True)


def test_addresses_outlast_change_reload_and_restart_while_dns_fails(site, start_server, name_server):
    name_server.addresses = ["127.0.0.1"]
    routes = route(app=[host(start_server().server_port, "app.test")])
    site.serve(routes)
    name_server.addresses = []
    warning, *_ = wait_until(lambda: request_problems(site, "BackendUnresolved"))
    assert warning["severity"] == "warning" and "keeps its last addresses" in warning["reason"], warning

    site.serve(routes, policy("BackendTrafficPolicy", "app", site.on_route("app"), timeouts={"connect": "3s"}))
    assert site.status("/app") == 200
    proxy = site.deployment.processes[proxy_name(site.east)]
    site.deployment.torii("dp", "reload", "--pid", str(proxy.child.pid))
    assert {site.status("/app") for _ in range(20)} == {200}
    proxy.stop(signal.SIGTERM)
    proxy.start()
    wait_until(lambda: site.status("/app") == 200)

    name_server.addresses = ["127.0.0.1"]
    wait_until(lambda: not request_problems(site, "BackendUnresolved"))


def test_route_keeps_old_host_while_dns_fails_for_new_one(site, start_server, name_server):
    old, new = start_server(), start_server()
    site.serve(route(app=[host(old.server_port)]))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        change = pool.submit(site.serve, route(app=[host(new.server_port, "new.test")]))
        # One lookup asks up to four times.
        while name_server.queries < 16:
            assert site.get("/app").echo["port"] == old.server_port
        name_server.addresses = ["127.0.0.1"]
        change.result()
    assert site.get("/app").echo["port"] == new.server_port


def test_reloads_reset_no_new_connection(site):
    site.serve()
    stopped = threading.Event()

    def connect_repeatedly():
        results = collections.Counter()
        while not stopped.is_set() and results.total() < 20_000:
            try:
                with socket.create_connection((site.east, 80), 30) as client:
                    client.sendall(b"GET / HTTP/1.1\r\nHost: unknown.test\r\nConnection: close\r\n\r\n")
                    results[client.recv(12)] += 1
            except OSError as error:
                results[repr(error)] += 1
        return results

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        clients = [pool.submit(connect_repeatedly) for _ in range(8)]
        try:
            for _ in range(20):
                site.deployment.torii("dp", "reload", "--pid", str(site.deployment.processes[proxy_name(site.east)].child.pid))
        finally:
            stopped.set()
    results = sum((client.result() for client in clients), collections.Counter())
    assert set(results) == {b"HTTP/1.1 404"}, results


@pytest.mark.parametrize("setting", ["accessLog", "timeouts", "tracing"])
def test_download_outlasts_new_setting_of_its_listener(site, start_server, setting):
    server, collector, log = start_server(), start_server(), DIR / "download-access.log"
    routes = route(files=[host(server.server_port)])
    # The first Envoy then has filters that its successor lacks.
    site.serve(routes, policy("CompressionPolicy", "files", site.on_route("app")))
    site.serve(routes)
    download = Connection(site.east).start("/files/parts")
    assert download.read(len(PAGE)) == PAGE

    values = {
        "accessLog": {"path": str(log)},
        "timeouts": {"connectionIdle": "5m"},
        "tracing": {"endpoint": f"http://127.0.0.1:{collector.server_port}"},
    }
    site.serve(routes, policy("ClientTrafficPolicy", "edge", site.on_gateway(), **{setting: values[setting]}))
    # The old Envoy accepts connections for a moment after the new one has the change.
    if setting == "accessLog":
        wait_until(lambda: site.status("/files") == 200 and "/files" in log.read_text())
    if setting == "tracing":
        wait_until(lambda: "traceparent" in site.get("/files").echo["headers"])
        wait_until(lambda: any(request["path"] == "/v1/traces" for request in collector.requests))
    # A second change must not end what the first has saved.
    site.serve(routes)
    # The drain time ends with no event.
    time.sleep(2 * DRAIN_SECONDS + 1)
    server.next_part.release(2)
    assert download.read() == 2 * PAGE


def test_download_outlasts_log_that_cannot_be_opened(site, start_server):
    server = start_server()
    routes = route(files=[host(server.server_port)])
    site.serve(routes)
    downloads = [Connection(site.east).start("/files/parts")]
    broken = policy("ClientTrafficPolicy", "edge", site.on_gateway(), accessLog={"path": "/missing/access.log"})
    assert site.try_serve(routes, broken).returncode != 0
    downloads.append(Connection(site.east).start("/files/parts"))
    site.serve(routes, policy("ClientTrafficPolicy", "edge", site.on_gateway(), accessLog={"path": str(DIR / "corrected-access.log")}))
    # The drain time ends with no event.
    time.sleep(2 * DRAIN_SECONDS + 1)
    server.next_part.release(4)
    assert [download.read() for download in downloads] == [3 * PAGE, 3 * PAGE]


def test_wait_does_not_pass_for_edited_route_that_still_fails(site, start_server):
    server = start_server()
    routes = route(app=[host(server.server_port)])
    site.serve(routes)
    server.fault = "503"
    edited = route(app=[host(server.server_port)], other=[host(start_server().server_port)])
    wait_until(lambda: {site.status("/app") for _ in range(5)} and request_problems(site))
    result = site.try_serve(edited, flags=("--wait=2s",))
    assert result.returncode != 0 and "before the last change" in result.stdout + result.stderr, result
    server.fault = None
    wait_until(lambda: site.status("/app") == 200 and not request_problems(site, "RequestsUnverified"))


def test_log_that_cannot_be_opened_fails_only_its_policy(site, start_server):
    server = start_server()
    routes = route(app=[host(server.server_port)])
    broken = policy("ClientTrafficPolicy", "log", site.on_gateway(), accessLog={"path": "/missing/access.log"})
    result = site.try_serve(routes, broken)
    assert result.returncode != 0 and "/missing/access.log" in result.stdout + result.stderr, result
    # The listener without the log still counts requests.
    server.fault = "503"
    wait_until(lambda: {site.status("/app") for _ in range(5)} and request_problems(site))
    server.fault = None
    wait_until(lambda: site.status("/app") == 200 and not request_problems(site))
    site.deployment.torii("delete", "httproute", "app.shop", "--wait=60s")
    assert site.status("/app") == 404
    site.serve(routes)


def test_secret_of_a_policy_is_found_as_secret(site):
    site.deployment.torii("apply", "-f", "-", documents=[secret("lookup", jo="key")])
    assert "lookup" in site.deployment.torii("get", "secret", "lookup", "-n", "shop")
    site.deployment.torii("delete", "secret", "lookup", "-n", "shop")
    assert site.deployment.run("get", "opaquesecret", "lookup", "-n", "shop").returncode != 0


def test_wait_for_only_a_certificate_needs_its_disconnected_proxy(site):
    site.serve()
    proxy = site.deployment.processes[proxy_name(site.east)]
    proxy.stop(signal.SIGKILL)
    try:
        renewed = certificate_secrets("wildcard", Certificate.create("renewed", "*.example.com", "localhost", ca=site.deployment.ca))
        result = site.deployment.run("apply", "-f", "-", "--wait=10s", documents=[one for one in renewed if one.get("kind") == "Secret"])
        assert result.returncode != 0 and proxy_name(site.east) in result.stdout + result.stderr, result
    finally:
        proxy.start()
        site.deployment.torii("apply", "-f", "-", documents=certificate_secrets("wildcard", site.deployment.wildcard))
        wait_until(lambda: site.try_serve().returncode == 0)


def test_token_for_dotted_gateway_tag_admits_its_proxy(site):
    site.serve()
    tags = {"torii.io/gateway": "edge.shop", "kuma.io/service": "edge_shop_gateway"}
    address = "127.0.0.39"
    networking = {"address": address, "gateway": {"type": "BUILTIN", "tags": tags}}
    site.deployment.start_proxy("east", {"type": "Dataplane", "mesh": "default", "name": proxy_name(address), "networking": networking})
    try:
        wait_until(lambda: Connection(address).start("/").status == 404)
    finally:
        site.deployment.remove_proxy("east", address)
