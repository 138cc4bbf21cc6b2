"""Knot as the primary server of example.com, and a webhook that updates it."""

import base64
import http.server
import json
import os
import subprocess
import tempfile
from pathlib import Path

from chaos.harness.wait import wait_until

CHALLENGE, DELEGATED = "_acme-challenge.example.com.", "shop.challenges.example.com."
# The wildcard also matches CHALLENGE while that has no record, which must not be taken for a delegation.
ZONE = f"""$TTL 1
@ SOA ns hostmaster 1 60 60 600 1
@ NS ns
ns A {{address}}
* CNAME ns
_acme-challenge.shop CNAME {DELEGATED}
challenges TXT "delegated records"
"""


class NameServer:
    """Its key may change only the TXT records of CHALLENGE and DELEGATED. `spawn` starts a command, and returns its process."""

    def __init__(self, address, spawn):
        self.address = address
        self.key = base64.b64encode(os.urandom(32)).decode()
        # The path of the control socket must be short.
        self.directory = tempfile.TemporaryDirectory()
        path = Path(self.directory.name)
        (path / "example.com.zone").write_text(ZONE.format(address=address))
        (path / "knot.conf").write_text(f"""
server:
    listen: {self.address}@53
    rundir: {path}
database:
    storage: {path}
key:
  - id: torii
    algorithm: hmac-sha256
    secret: {self.key}
acl:
  - id: challenges
    key: torii
    action: update
    update-type: TXT
    update-owner: name
    update-owner-name: [{CHALLENGE}, {DELEGATED}]
zone:
  - domain: example.com
    storage: {path}
    acl: challenges
""")
        self.process = spawn("/usr/sbin/knotd", "--config", path / "knot.conf")
        wait_until(lambda: self.texts("challenges.example.com."))

    def close(self):
        self.process.stop()
        self.directory.cleanup()

    def texts(self, name):
        output = subprocess.run(["dig", "+short", "+tcp", f"@{self.address}", name, "TXT"], capture_output=True, text=True, check=False).stdout
        return [line.strip('"') for line in output.splitlines() if line.startswith('"')]

    def update(self, action, name, value):
        script = f'server {self.address}\nzone example.com\nkey hmac-sha256:torii {self.key}\nupdate {action} {name} 1 TXT "{value}"\nsend\n'
        subprocess.run(["nsupdate", "-v"], input=script, text=True, check=True)

    def webhook(self, calls):
        """Returns an HTTP server that adds the path, name and credential of each request to `calls`."""
        update = self.update

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                calls.append((self.path, body["fqdn"], self.headers["Authorization"]))
                update({"/present": "add", "/cleanup": "delete"}[self.path], body["fqdn"], body["value"])
                self.send_response(204)
                self.end_headers()

        return http.server.HTTPServer(("127.0.0.1", 0), Handler)
