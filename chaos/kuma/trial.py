"""Migrates the installation of one seed as the guide does, and writes `result.json`. `run.py` starts it in new namespaces.

Whatever the check blocks is accepted, so that the answers after the move show whether its reason was true.
"""

import http.client
import json
import re
import ssl
import subprocess
import sys
import time

from chaos.harness.clients import request
from chaos.harness.files import write_results
from chaos.kuma.installation import APPLICATIONS, CERTIFICATE_SECONDS, UNSUPPORTED, Installation
from chaos.kuma.programs import DNS_PORT, Kuma, eventually, run, zone_address
from chaos.local.deployment import DIR, Deployment
from chaos.local.services import Certificate, Server

# Kuma withdraws a service whose Envoy is still starting at its first health report. The reports come every 5 s.
SETTLE_SECONDS = 15


class TlsServer(Server):
    """An application with a self-signed certificate."""

    def __init__(self, port):
        certificate = Certificate.create("archive", "archive.test")
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate.path, certificate.key_path)
        super().__init__(port)

    def get_request(self):
        connection, address = super().get_request()
        return self.context.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


def send(sent):
    """Returns the status, and what shows where the request went."""
    try:
        response = request(sent.address, sent.path, port=sent.port, source=sent.source, timeout=10)
    except (OSError, http.client.HTTPException):
        return ["no response"]
    if response.status == 200:
        return [200, response.echo["port"], response.echo["headers"]["host"], response.echo["path"]]
    return [response.status, response.headers.get("location")]


def resolve(hostname):
    result = subprocess.run(["dig", "+short", "+tries=1", "@127.0.0.1", f"-p{DNS_PORT}", hostname], capture_output=True, text=True)
    return result.stdout.split() if result.returncode == 0 else []


class Trial:
    def __init__(self, installation):
        self.installation, self.blocking, self.changes = installation, [], {}
        for name, port in APPLICATIONS.items():
            (TlsServer if name == "archive" else Server)(port)
        self.kuma = Kuma(installation)
        allowed = {"TORII_GLOBAL_KDS_UNAUTHENTICATED_ZONE": ",".join(f"{zone}@127.0.0.0/8" for zone in installation.zones)}
        self.deployment = Deployment(nodes=1, zones={}, **(allowed if installation.has_global else {}))
        self.torii, self.global_address = self.deployment.torii, self.deployment.nodes["global-1"]
        self.before = self.settled_answers(self.are_expected)
        self.kuma.save_config_dumps("kuma")

    def answers(self):
        answers = {name: send(sent) for name, sent in self.installation.requests.items()}
        return answers | {name: resolve(hostname) for name, hostname in self.installation.hostnames.items()}

    def are_expected(self, answers):
        return all(answers.values()) and all(answers[name][0] == sent.status for name, sent in self.installation.requests.items())

    def settled_answers(self, are_ready=bool):
        """Returns the answers once they are ready and no longer change."""
        last, since = None, 0

        def check():
            nonlocal last, since
            answers = self.answers()
            if answers != last:
                last, since = answers, time.monotonic()
            assert are_ready(answers) and time.monotonic() - since >= SETTLE_SECONDS, answers
            return answers

        return eventually(check)

    def compare(self, stage, answers):
        print(f"{stage}: {answers}")
        for name, answer in answers.items():
            if answer != self.before[name]:
                self.changes.setdefault(name, f"{name}: {self.before[name]} became {answer} {stage}")

    def run_comparison(self, *command):
        result = self.deployment.run(*command, "-o=json")
        print(f"torii {command}: {result.returncode}\n{result.stdout}{result.stderr}")
        # On a busy host, Kuma times out reading a config dump. Accepting that would leave the proxy unchecked.
        assert "could not be compared" not in result.stdout, result.stderr
        return result

    def check(self, *command):
        """Runs a command that compares the proxies. If it blocks, records why and runs it again with all of that accepted."""
        result = eventually(lambda: self.run_comparison(*command))
        if result.returncode == 0:
            return
        rows = json.loads(result.stdout)["report"] if result.stdout else []
        blocking = [f"{' '.join(row['names'])}: {row['detail']}" for row in rows if row["status"] == "blocking"]
        self.blocking += blocking or [result.stderr]
        identifiers = set(re.findall(r"--accept ([0-9a-f]+)", "\n".join(blocking)))
        assert identifiers, result.stderr
        accepted = eventually(lambda: self.run_comparison(*command, "--accept", ",".join(sorted(identifiers))))
        assert accepted.returncode == 0, accepted.stderr

    def wait_for_stage(self, stage, *zones):
        def check():
            status = json.loads(self.torii("migrate", "status", "-o=json"))
            assert {zone["name"] for zone in status["zones"] if zone["stage"] == stage} >= set(zones), status
            return True

        eventually(check)

    def assert_unfinished(self):
        result = self.deployment.run("migrate", "status", "--check")
        assert result.returncode == 3, result

    def start_zone(self, name, address, *flags):
        token = self.deployment.write(f"{name}.token", self.torii("generate", "zone-token", "--zone", name))
        self.deployment.start(
            *(name, "zone", "run", "--name", name, "--address", address, "--diagnostics-address", address, "--data-dir", DIR / name),
            *("--token-file", token, "--global-address", f"grpcs://{self.global_address}:5685"),
            *("--global-ca-file", DIR / "global/ca.crt", *flags),
        )
        eventually(lambda: self.torii("get", "mesh", "default", "--context", name))

    def adopt_zones(self):
        self.kuma.kds.target = (self.global_address, 5685)
        self.wait_for_stage("held", *self.kuma.zones)
        # A zone that is adopted before Torii has the ingress of the other would lose its services.
        if len(self.kuma.zones) > 1:
            eventually(lambda: json.loads(self.torii("get", "zoneingresses", "-o=json"))["items"])
        self.torii("migrate", "adopt-zone", *self.kuma.zones, "--from", self.kuma.main.url, "--accept")
        self.kuma.main.process.stop()
        self.wait_for_stage("adopted", *self.kuma.zones)
        self.torii("apply", "-f", "-", "--wait=2m", documents=[{"type": "Secret", "mesh": "default", "name": "marker", "data": "YQ=="}])
        self.compare("after the adoption", self.settled_answers())

    def take_over(self, name):
        old = self.kuma.zones[name]
        command = ("migrate", "take-over", name, "-f", self.kuma.export(name))
        self.check(*command, "--check")
        old.process.stop()
        self.start_zone(
            name, zone_address(name), "--dataplane-port", old.xds_port, "--kuma-cert-file", old.certificate, "--kuma-key-file", old.key
        )
        self.wait_for_stage("importing", name)
        self.assert_unfinished()
        self.torii(*command, "--context", name)
        self.wait_for_stage("moved", name)
        self.compare(f"after the takeover of {name}", self.settled_answers())

    def move_single_zone(self):
        """The new proxies have the addresses of the old ones, in place of a load balancer. None has a certificate from Kuma."""
        self.start_zone("main", zone_address("default"), "--name-only-dataplane-tokens")
        self.check("migrate", "--from", self.kuma.main.url, "--context", "main", "--zone", "default")
        self.assert_unfinished()
        for process in [*self.kuma.proxies.values(), self.kuma.main.process]:
            process.stop()
        self.deployment.write("egress.token", self.torii("generate", "zone-token", "--zone", "main", "--scope", "egress"))
        for index, proxy in enumerate(self.installation.proxies):
            # Torii gives kuma-dp an admin port instead of a socket.
            proxy.document["networking"]["admin"] = {"port": 9910 + index}
            self.kuma.start_proxy(proxy, 5678, DIR / "main/ca.crt")
        self.wait_for_stage("moved", "main")
        self.compare("after the move", self.settled_answers())

    def change_permission_at_global(self):
        """Lets `edge` call `billing` in place of `web`. A copy of the policy in the zone would take precedence."""
        [permission] = [resource for resource in self.installation.resources if resource["name"] == "billing"]
        self.torii("apply", "-f", "-", documents=[json.loads(json.dumps(permission).replace('"web"', '"edge"'))])
        requests = self.installation.requests
        eventually(lambda: send(requests["edge to billing"])[0] == 200 and send(requests["web to billing"])[0] != 200)

    def migrate(self):
        print(self.torii("migrate", "--from", self.kuma.main.url))
        if self.installation.has_global:
            self.adopt_zones()
            for name in self.installation.random.sample(self.installation.zones, len(self.installation.zones)):
                self.take_over(name)
            self.kuma.save_config_dumps("torii")
            self.outlast_certificates()
        else:
            self.move_single_zone()
            self.change_permission_at_global()
        self.torii("migrate", "status", "--check")

    def outlast_certificates(self):
        remaining = max(self.kuma.certificate_expiries()) - time.time()
        assert remaining <= CERTIFICATE_SECONDS, f"a certificate lasts for another {remaining} s"
        time.sleep(max(remaining, 0) + 1)
        self.compare("after the certificates expired", self.answers())
        # An open connection outlives its certificate.
        if min(self.kuma.certificate_expiries()) < time.time():
            self.changes["certificates"] = "a proxy has an expired certificate"

    def verdict(self):
        """A block excuses only the change that it names, and is true only if that change happened."""
        feature = self.installation.unsupported
        named = [row for row in self.blocking if feature and re.search(UNSUPPORTED[feature], row)]
        return {
            "false_passes": [change for name, change in self.changes.items() if not (named and name == feature)],
            "false_blocks": [row for row in self.blocking if not (row in named and feature in self.changes)],
        }


def main():
    installation = Installation(int(sys.argv[1]))
    # The paths of Unix sockets must be short.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    # Kuma's certificate has the addresses of the host.
    for address in ["10.0.0.1/8", *map(zone_address, installation.zones)]:
        run("ip", "address", "add", address, "dev", "lo")
    trial = Trial(installation)
    trial.migrate()
    assert not installation.unsupported or trial.blocking or trial.changes, f"{installation.unsupported} had no effect"
    write_results(DIR / "result.json", trial.verdict())


if __name__ == "__main__":
    main()
