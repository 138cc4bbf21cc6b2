"""The products of `make bench-backends`, each with its shortest ordinary configuration. Torii has its defaults."""

import asyncio
import dataclasses
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

# The application's self-signed certificate, which is for app.test.
CERTIFICATE = Path("../app.crt")


def binary(name):
    return os.environ["TORII_BINARY"] if name == "torii" else shutil.which(name)


def spawn(*command):
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, start_new_session=True)


async def finished(process):
    while process.poll() is None:
        await asyncio.sleep(0.05)
    return process.returncode


@dataclasses.dataclass(frozen=True)
class Site:
    """What the user configures. Responses carry `version`, which shows that a change took effect."""

    backends: tuple
    version: int = 0
    # That of the backends: `http`, `tls` or `grpc`.
    protocol: str = "http"
    server_name: str = "app.test"
    # Whether clients use HTTP/2, for which Caddy and nginx need a setting without TLS.
    has_http2: bool = False
    is_service: bool = False
    backend_timeout: bool = False
    client_timeout: bool = False
    address_rule: bool = False
    access_log: bool = False

    @property
    def has_name(self):
        return self.backends[0].endswith(".test")

    @property
    def port(self):
        return 3443 if self.protocol == "tls" else 3000


class Torii:
    def write(self, site):
        def resource(group, kind, **spec):
            return {"apiVersion": group, "kind": kind, "metadata": {"name": "edge", "namespace": "default"}, "spec": spec}

        def policy(kind, **spec):
            return resource("torii.io/v1alpha1", kind, targetRefs=[{"kind": "Gateway", "name": "edge"}], **spec)

        header = {"set": [{"name": "x-version", "value": str(site.version)}]}
        rule = {"backendRefs": [{"group": "torii.io", "kind": "Host", "name": name, "port": site.port} for name in site.backends],
                "filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": header}]}
        api, client = "gateway.networking.k8s.io/v1", {}
        documents = [resource(api, "Gateway", gatewayClassName="torii-global", listeners=[{"name": "http", "protocol": "HTTP", "port": 8080}]),
                     resource(api, "GRPCRoute" if site.protocol == "grpc" else "HTTPRoute", parentRefs=[{"name": "edge"}], rules=[rule])]
        if site.is_service:
            rule["backendRefs"] = [{"name": "app", "port": 80}]
            endpoints = [{"address": address, "port": 3000} for address in site.backends]
            documents.append({"type": "BackendService", "name": "app.default", "spec": {"ports": [{"port": 80, "endpoints": endpoints}]}})
        if site.backend_timeout:
            documents.append(policy("BackendTrafficPolicy", timeouts={"connect": "4s"}))
        if site.protocol == "tls":
            hosts = [{"group": "torii.io", "kind": "Host", "name": name} for name in site.backends]
            ca = [{"group": "", "kind": "ConfigMap", "name": "edge"}]
            documents.append(resource(api, "BackendTLSPolicy", targetRefs=hosts, validation={"hostname": site.server_name, "caCertificateRefs": ca}))
            metadata = {"name": "edge", "namespace": "default"}
            documents.append({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"ca.crt": CERTIFICATE.read_text()}})
        if site.address_rule:
            documents.append(policy("AuthorizationPolicy", sourceIPs={"deny": ["192.0.2.0/24"]}))
        if site.client_timeout:
            client["timeouts"] = {"connectionIdle": "2m"}
        if site.access_log:
            client["accessLog"] = {"path": os.path.abspath("access.log")}
        if client:
            documents.append(policy("ClientTrafficPolicy", **client))
        Path("resources").mkdir(exist_ok=True)
        Path("next").write_text("\n---\n".join(map(json.dumps, documents)))
        os.rename("next", "resources/site.yaml")

    def start(self):
        self.process = spawn(binary("torii"), "run", "-f", "resources")

    async def apply(self):
        """`torii run` watches its files."""

    async def reload(self):
        agent = min(int(path.parent.name) for path in Path("/proc").glob("[0-9]*/cmdline") if b"\0dp\0run\0" in path.read_bytes())
        assert await finished(spawn(binary("torii"), "dp", "reload", "--pid", str(agent))) == 0


class Caddy:
    def write(self, site):
        scheme = "h2c://" * (site.protocol == "grpc")
        lines = [
            "{\nservers {\ntimeouts {\nidle 2m\n}\n}\n}" * site.client_timeout,
            "{\nservers {\nprotocols h1 h2c\n}\n}" * site.has_http2,
            ":8080 {",
            f"header x-version {site.version}",
            "@denied remote_ip 192.0.2.0/24\nrespond @denied 403" * site.address_rule,
            "log" * site.access_log,
            "reverse_proxy " + " ".join(f"{scheme}{name}:{site.port}" for name in site.backends) + " {",
            "transport http {\ndial_timeout 4s\n}" * site.backend_timeout,
            f"transport http {{\ntls_server_name {site.server_name}\ntls_trust_pool file {CERTIFICATE}\n}}" * (site.protocol == "tls"),
            "}",
            "}",
        ]
        Path("Caddyfile").write_text("\n".join(lines))

    def start(self):
        self.process = spawn(binary("caddy"), "run")

    async def reload(self):
        await finished(spawn(binary("caddy"), "reload", "--force"))

    apply = reload


class Nginx:
    def write(self, site):
        verify = f"proxy_ssl_verify on; proxy_ssl_name {site.server_name}; proxy_ssl_trusted_certificate {CERTIFICATE.resolve()};"
        action = {"http": "proxy_pass http://app;", "tls": f"proxy_pass https://app; {verify}", "grpc": "grpc_pass app;"}[site.protocol]
        Path("nginx.conf").write_text(f"""daemon off; user root; pid nginx.pid; worker_processes auto; events {{ worker_connections 4096; }}
            http {{
              {" ".join(f"{kind}_temp_path tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))}
              access_log {"access.log" if site.access_log else "off"};
              {"keepalive_timeout 2m;" * site.client_timeout} {"proxy_connect_timeout 4s;" * site.backend_timeout}
              upstream app {{
                {"zone app 64k; resolver 127.0.0.1;" * site.has_name}
                {" ".join(f"server {name}:{site.port}{' resolve' * site.has_name};" for name in site.backends)}
              }}
              server {{
                listen 8080; add_header x-version {site.version}; proxy_http_version 1.1; {"deny 192.0.2.0/24;" * site.address_rule}
                {"http2 on;" * site.has_http2}
                location / {{ {action} }}
                location /websocket {{ proxy_pass http://app; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }}
              }}
            }}""")

    def start(self):
        self.process = spawn(binary("nginx"), "-p", os.getcwd(), "-c", "nginx.conf", "-e", "stderr")

    async def reload(self):
        self.process.send_signal(signal.SIGHUP)

    apply = reload


class HAProxy:
    def write(self, site):
        verify = f"ssl verify required ca-file {CERTIFICATE} verifyhost {site.server_name}"
        options = {"http": "", "tls": verify, "grpc": "proto h2"}[site.protocol]
        lines = ["global", "maxconn 2000", "resolvers dns\nparse-resolv-conf" * site.has_name, "listen app", "mode http", "bind :8080",
                 f"timeout connect {4 if site.backend_timeout else 5}s", "timeout client 50s", "timeout server 50s", "balance roundrobin",
                 "timeout http-keep-alive 2m" * site.client_timeout, "log stdout local0" * site.access_log,
                 "http-request deny if { src 192.0.2.0/24 }" * site.address_rule, f"http-response set-header x-version {site.version}",
                 *(f"server {name} {name}:{site.port} {options} check{' resolvers dns' * site.has_name}" for name in site.backends)]
        Path("haproxy.cfg").write_text("\n".join(lines) + "\n")

    def start(self):
        self.process = spawn(binary("haproxy"), "-W", "-f", "haproxy.cfg")

    async def reload(self):
        self.process.send_signal(signal.SIGUSR2)

    apply = reload


PRODUCTS = {"torii": Torii, "caddy": Caddy, "nginx": Nginx, "haproxy": HAProxy}
