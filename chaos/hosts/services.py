"""What runs beside the hosts: an application, Pebble behind a load balancer, and Prometheus with Torii's alerts."""

import asyncio
import contextlib
import json
import subprocess
import threading

import yaml
from aiohttp import web

from chaos.harness.clients import request
from chaos.harness.files import REPO_ROOT
from chaos.harness.wait import wait_until
from chaos.hosts.machines import ROUTER, run

ACME_HOST, ACME_DIRECTORY, CERTIFICATE_SECONDS = "renewed.example.com", f"https://{ROUTER}:14000/dir", 30


async def application(incoming):
    socket = web.WebSocketResponse()
    if not socket.can_prepare(incoming):
        return web.Response(text="hello")
    await socket.prepare(incoming)
    async for message in socket:
        await socket.send_str(message.data)
    return socket


def create_certificate(directory, name, subject):
    options = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90", "-subj", f"/CN={name}"]
    extensions = ["-addext", f"subjectAltName={subject}", "-addext", "basicConstraints=critical,CA:FALSE"]
    files = ["-keyout", directory / f"{name}.key", "-out", directory / f"{name}.crt"]
    run("openssl", "req", "-x509", *options, *extensions, *files, capture_output=True)


class Services:
    """They end with the test's PID namespace. The CA's requests go to port 8080 of the address `balanced`."""

    def __init__(self, directory, logs):
        self.dir, self.logs, self.balanced = directory, logs, None
        threading.Thread(target=lambda: asyncio.run(self.serve()), daemon=True).start()
        self.start_pebble()
        self.start_prometheus()

    async def serve(self):
        runner = web.ServerRunner(web.Server(application))
        await runner.setup()
        await web.TCPSite(runner, ROUTER, 3000).start()
        await (await asyncio.start_server(self.forward, ROUTER, 80)).serve_forever()

    async def forward(self, reader, writer):
        async def copy(source, target):
            with contextlib.closing(target):
                while data := await source.read(65536):
                    target.write(data)

        with contextlib.suppress(OSError), contextlib.closing(writer):
            from_host, to_host = await asyncio.open_connection(self.balanced, 8080)
            await asyncio.gather(copy(reader, to_host), copy(from_host, writer))

    def spawn(self, *command):
        with (self.logs / f"{command[0]}.log").open("w") as log:
            subprocess.Popen(["env", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0", *command], cwd=self.dir, stdout=log, stderr=log)

    def start_pebble(self):
        (self.dir / "hosts").write_text(f"127.0.0.1 localhost\n{ROUTER} {ACME_HOST}\n")
        run("mount", "--bind", self.dir / "hosts", "/etc/hosts")
        create_certificate(self.dir, "pebble", f"IP:{ROUTER}")
        settings = {
            **{"listenAddress": f"{ROUTER}:14000", "httpPort": 80, "tlsPort": 443, "certificate": "pebble.crt", "privateKey": "pebble.key"},
            "profiles": {"default": {"description": "The only profile", "validityPeriod": CERTIFICATE_SECONDS}},
        }
        (self.dir / "pebble.json").write_text(json.dumps({"pebble": settings}))
        self.spawn("pebble", "-config", "pebble.json")

    def start_prometheus(self):
        job = {"job_name": "torii", "file_sd_configs": [{"files": ["targets.json"]}]}
        intervals = {"scrape_interval": "3s", "evaluation_interval": "3s"}
        settings = {"global": intervals, "rule_files": [str(REPO_ROOT / "deploy/alerts/torii.yaml")], "scrape_configs": [job]}
        (self.dir / "prometheus.yml").write_text(yaml.safe_dump(settings))
        self.monitor([])
        self.spawn("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=metrics", "--web.listen-address=127.0.0.1:9090")
        wait_until(lambda: self.alerts() is not None)

    def monitor(self, targets):
        (self.dir / "targets.next").write_text(json.dumps([{"targets": targets}]))
        (self.dir / "targets.next").rename(self.dir / "targets.json")

    def alerts(self):
        """Returns the name and start of each alert whose condition holds. Most fire only minutes later."""
        found = request("127.0.0.1", "/api/v1/alerts", port=9090).echo["data"]["alerts"]
        return {(alert["labels"]["alertname"], alert["activeAt"]) for alert in found}
