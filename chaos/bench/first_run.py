"""Measures a first start, prints the figures, and writes them to the file in the first argument.

Puts HTTPS with a given certificate and a redirect from port 80 in front of one application, with Caddy, Traefik and Torii in
turn. Measures the time from a start without state to the first response, and the anonymous memory of all processes when idle.
Run it with `make bench-first-run`. It needs root and micromamba.
"""

import os
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from chaos.bench.processes import PEERS_DIR, anonymous_mib
from chaos.harness.files import write_results
from chaos.harness.wait import wait_until

HOST, ROUNDS, IDLE_SECONDS = "shop.example.com", 5, 3

CONFIGURATION = {
    "caddy": {"Caddyfile": f"{HOST} {{\n\ttls shop.crt shop.key\n\treverse_proxy localhost:3000\n}}\n"},
    "traefik": {
        "traefik.yaml": """\
entryPoints:
  http: {address: ":80", http: {redirections: {entryPoint: {to: https}}}}
  https: {address: ":443"}
providers: {file: {filename: routes.yaml}}
""",
        "routes.yaml": f"""\
http:
  routers:
    app: {{rule: "Host(`{HOST}`)", service: app, tls: {{}}}}
  services:
    app: {{loadBalancer: {{servers: [{{url: "http://localhost:3000"}}]}}}}
tls: {{certificates: [{{certFile: shop.crt, keyFile: shop.key}}]}}
""",
    },
    "torii": {},
    "torii -f": {
        "torii/edge.yaml": f"""\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: edge}}
spec:
  gatewayClassName: torii-global
  listeners:
    - {{name: http, protocol: HTTP, port: 80}}
    - {{name: https, protocol: HTTPS, port: 443, hostname: {HOST}, tls: {{certificateRefs: [{{name: shop}}]}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: app}}
spec:
  parentRefs: [{{name: edge, sectionName: https}}]
  rules: [{{backendRefs: [{{group: torii.io, kind: Host, name: localhost, port: 3000}}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: redirect}}
spec:
  parentRefs: [{{name: edge, sectionName: http}}]
  rules: [{{filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https}}}}]}}]
"""
    },
}


def first_response(process):
    context = ssl.create_default_context(cafile="shop.crt")

    def responds():
        if process.poll() is not None:
            sys.exit(f"{process.args} exited:\n{Path('log').read_text()}")
        with context.wrap_socket(socket.create_connection(("127.0.0.1", 443), 5), server_hostname=HOST) as connection:
            connection.sendall(f"GET / HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
            return connection.recv(4096).startswith(b"HTTP/1.1 200")

    try:
        wait_until(responds, interval=0.005)
    except AssertionError:
        sys.exit(f"{process.args} did not respond:\n{Path('log').read_text()}")


def measure(command):
    """Returns the seconds to the first response, and the memory of each process in MiB."""
    with tempfile.TemporaryDirectory() as home, open("log", "w") as log:
        started = time.monotonic()
        process = subprocess.Popen(command, stdout=log, stderr=log, env={**os.environ, "HOME": home})
        first_response(process)
        seconds = time.monotonic() - started
        time.sleep(IDLE_SECONDS)
        memory = anonymous_mib(process.pid)
        process.terminate()
        process.wait()
        return seconds, memory


def main(torii, output):
    request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={HOST} -addext subjectAltName=DNS:{HOST}"
    subprocess.run(["openssl", *request.split(), "-keyout", "shop.key", "-out", "shop.crt"], check=True, capture_output=True)
    Path("torii").mkdir()
    secret = "create secret tls shop --cert shop.crt --key shop.key --dry-run -o yaml"
    Path("torii/secret.yaml").write_bytes(subprocess.check_output([torii, *secret.split()]))
    for files in CONFIGURATION.values():
        for name, text in files.items():
            Path(name).write_text(text)
    subprocess.Popen([torii, "demo-app", "--address", "127.0.0.1:3000"], stderr=subprocess.DEVNULL)
    commands = {
        "caddy": [PEERS_DIR / "caddy", "run"],
        "traefik": [PEERS_DIR / "traefik", "--configFile=traefik.yaml"],
        "torii": [torii, "run", "--from", HOST, "--to", "localhost:3000", "--cert", "shop.crt", "--key", "shop.key"],
        "torii -f": [torii, "run", "-f", "torii"],
    }
    rounds = [{name: measure(command) for name, command in commands.items()} for _ in range(ROUNDS)]
    texts = {name: "".join(files.values()) for name, files in CONFIGURATION.items()}
    products = {
        name: {
            "first_response_seconds": round(statistics.median(own[name][0] for own in rounds), 3),
            "idle_memory_mib": round(statistics.median(own[name][1].total() for own in rounds), 1),
            "last_round_memory_mib": {role: round(mib, 1) for role, mib in rounds[-1][name][1].items()},
            "config_lines": len(texts[name].splitlines()),
        }
        for name in commands
    }
    own, traefik = products["torii"], products["traefik"]
    results = {
        "commands": 1,
        "config_lines": products["torii -f"]["config_lines"],
        "first_response_ratio": round(own["first_response_seconds"] / traefik["first_response_seconds"], 2),
        "idle_memory_ratio": round(own["idle_memory_mib"] / traefik["idle_memory_mib"], 2),
        "products": products,
        "binary": torii,
    }
    write_results(output, results)
    print(output.read_text())


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    output = Path(sys.argv[1]).absolute()
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        main(os.environ["TORII_BINARY"], output)
