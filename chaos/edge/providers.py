"""Two real OpenID Connect providers, and the switches for the behaviors in which providers differ."""

import dataclasses
import functools
import http.server
import itertools
import json
import ssl
import sys
import threading
import time
from pathlib import Path
from urllib.parse import parse_qsl

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from chaos.harness.clients import HOST, Response, request
from chaos.harness.wait import wait_until
from chaos.local.deployment import Process

COMMANDS = {
    "oidc_provider": ("node", Path(__file__).with_name("provider.js")),
    "django": (sys.executable, Path(__file__).with_name("django_provider.py")),
}
PORTS = itertools.count(9500)
BASIC, POST = "client_secret_basic", "client_secret_post"
DISCOVERY_PATH = "/.well-known/openid-configuration"


@functools.cache
def signing_key(name):
    """Returns a private key as PEM, which is the same for the same name."""
    key = rsa.generate_private_key(65537, 2048)
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()


@dataclasses.dataclass(frozen=True)
class Settings:
    """The switches of a provider. In addition, the scope `large` gives ID tokens of 11 kB."""

    issuer: str
    callback_url: str = f"https://{HOST}/oauth2/callback"
    client_secret: str = "a secret+with/symbols"
    # Both providers accept either method regardless, so a test must check which one the gateway used.
    client_authentication: tuple = (BASIC, POST)
    lists_client_authentication: bool = True
    access_token_seconds: int = 600
    id_token_seconds: int = 600
    refreshes_id_token: bool = True
    # A second use of a refresh token then revokes its successors too.
    rotates_refresh_tokens: bool = False
    # Only in oidc-provider, where it is the default: a refresh token needs `offline_access` and `prompt=consent`.
    refresh_needs_consent: bool = False
    # The published keys. The first one signs.
    keys: tuple = (signing_key("old"),)
    # Repeats the first key set, as a stale cache would.
    caches_key_set: bool = False
    has_logout: bool = True
    post_logout_urls: tuple = ()


@dataclasses.dataclass
class Exchange:
    """A request to a provider, and its response. `seconds` is the monotonic time."""

    seconds: float
    path: str
    form: dict
    has_authorization: bool
    response: Response

    @property
    def tokens(self):
        assert self.response.status == 200, self.response.body
        return json.loads(self.response.body)


class Program(Process):
    """A program of COMMANDS. It serves one `Provider` at a time."""

    def __init__(self, name):
        self.port = next(PORTS)
        super().__init__(f"{name}-{self.port}", *COMMANDS[name], self.port)


class Handler(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True
    protocol_version = "HTTP/1.1"

    def answer(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        response = self.server.forward(self.command, self.path, self.headers, body)
        form = dict(parse_qsl(body.decode()))
        self.server.exchanges.append(Exchange(time.monotonic(), self.path.partition("?")[0], form, "authorization" in self.headers, response))
        self.send_response_only(response.status)
        for name, value in response.headers.items():
            if name.lower() not in ("connection", "content-length", "keep-alive", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("content-length", len(response.body))
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_POST = answer


class Provider(http.server.ThreadingHTTPServer):
    """A reverse proxy that terminates TLS for a `Program` and records its exchanges. Each has a new issuer, which no zone knows yet."""

    request_queue_size = 64

    def __init__(self, program, certificate, port=None, **settings):
        super().__init__(("127.0.0.1", port or next(PORTS)), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate.path, certificate.key_path)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.program = program
        self.exchanges = []
        self.settings = Settings(f"https://localhost:{self.server_port}")
        self.switch(**settings)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def switch(self, **changes):
        """Changes fields of `Settings`. Sessions and tokens stay valid."""
        self.settings = dataclasses.replace(self.settings, **changes)
        body = json.dumps(dataclasses.asdict(self.settings))
        response = wait_until(lambda: request("127.0.0.1", "/settings", method="PUT", body=body, port=self.program.port))
        assert response.status == 200, f"see {self.program.log}"

    def forward(self, method, path, headers, body):
        fetches = self.key_fetches()
        if self.settings.caches_key_set and fetches and path == fetches[0].path:
            return fetches[0].response
        forwarded = {name.lower(): value for name, value in headers.items() if name.lower() != "host"} | {"x-forwarded-proto": "https"}
        response = request("127.0.0.1", path, forwarded, method, body or None, host=headers["host"], port=self.program.port)
        if path == DISCOVERY_PATH and not self.settings.lists_client_authentication:
            document = json.loads(response.body)
            del document["token_endpoint_auth_methods_supported"]
            response.body = json.dumps(document).encode()
        return response

    def key_fetches(self):
        return [exchange for exchange in self.exchanges if exchange.path in ("/jwks", "/.well-known/jwks.json")]

    def prompts(self):
        """Returns the exchanges in which a user would have entered a password."""
        return [exchange for exchange in self.exchanges if exchange.path.startswith("/interaction/")]

    def logins(self):
        return [exchange for exchange in self.exchanges if exchange.form.get("grant_type") == "authorization_code"]

    def refreshes(self):
        return [exchange for exchange in self.exchanges if exchange.form.get("grant_type") == "refresh_token"]

    def handle_error(self, *arguments):
        # Chromium opens connections in advance, and drops them.
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(*arguments)

    def stop(self):
        self.shutdown()
        self.server_close()
