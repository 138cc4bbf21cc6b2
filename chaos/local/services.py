"""The servers behind and beside the gateways, and their certificates."""

import concurrent.futures
import dataclasses
import datetime
import http.server
import json
import socket
import ssl
import threading
import time
import uuid
from pathlib import Path

import grpc
import jwt
import websockets.sync.server
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from chaos.local.deployment import DIR

# The protocol and the ports of each service.
SERVICES = {
    "app": ("http", 5001),
    "blue": ("http", 5002, 5003),
    "green": ("http", 5004, 5005),
    "authz": ("http", 5006),
    "socket": ("http", 5007),
    "rpc": ("grpc", 5008),
    "login": ("http", 4180),
}
# What proxies request from the backends that can fail over.
CHECK_PATH = "/.well-known/torii/check"
PAGE = json.dumps(list(range(5000))).encode()


@dataclasses.dataclass
class Certificate:
    path: Path
    key_path: Path
    key: ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey
    parsed: x509.Certificate

    @classmethod
    def create(cls, name, *hostnames, ca=None, validity=(datetime.timedelta(days=-1), datetime.timedelta(days=90)), key=None):
        """Creates a certificate for hostnames or URIs, or without any a CA. `ca` signs it. `validity` is relative to now."""
        key = key or ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name.from_rfc4514_string(f"CN={name}")
        start, end = (datetime.datetime.now(datetime.timezone.utc) + offset for offset in validity)
        builder = x509.CertificateBuilder(
            ca.parsed.subject if ca else subject, subject, key.public_key(), x509.random_serial_number(), start, end
        ).add_extension(x509.BasicConstraints(ca=not hostnames, path_length=None), critical=True)
        if hostnames:
            names = [(x509.UniformResourceIdentifier if "://" in own else x509.DNSName)(own) for own in hostnames]
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        created = cls(DIR / f"{name}.crt", DIR / f"{name}.key", key, builder.sign(ca.key if ca else key, hashes.SHA256()))
        pem = serialization.Encoding.PEM
        created.path.write_bytes(created.parsed.public_bytes(pem))
        created.key_path.write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
        return created


def less_common_keys():
    """Returns a key of each type that Envoy's default TLS settings refuse with some version of TLS."""
    return {
        "p384": ec.generate_private_key(ec.SECP384R1()),
        "p521": ec.generate_private_key(ec.SECP521R1()),
        "ed25519": ed25519.Ed25519PrivateKey.generate(),
    }


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        self.server.connections.add(self.connection)
        size = len(self.rfile.read(int(self.headers.get("content-length", 0))))
        while "transfer-encoding" in self.headers:
            length = int(self.rfile.readline() or "0", 16)
            size += len(self.rfile.read(length))
            if not self.rfile.readline() or not length:
                break
        status, headers, body = self.server.respond(self, size)
        if self.server.fault == "close":
            self.close_connection = True
            return
        self.send_response(status)
        parts = body if isinstance(body, list) else [body]
        for name, value in {"content-type": "application/json", "content-length": sum(map(len, parts)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        for index, part in enumerate(parts):
            if index:
                self.server.next_part.acquire(timeout=30)
            self.wfile.write(part)

    do_GET = do_PUT = do_POST = do_OPTIONS = answer

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    """The application. It returns the request as JSON, unless the last part of the path asks for something else."""

    request_queue_size = 256
    # Set it to "hang", "close" or "503" to fail all requests.
    fault = None

    def __init__(self, port, certificate=None):
        super().__init__(("0.0.0.0", port), Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate.path, certificate.key_path)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.connections, self.requests, self.next_part = set(), [], threading.Semaphore(0)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def respond(self, request, size):
        headers = {name.lower(): value for name, value in request.headers.items()}
        # `request.path` has its leading slashes merged.
        echo = {"path": request.requestline.split()[1], "method": request.command, "headers": headers, "size": size, "port": self.server_port}
        if request.path != CHECK_PATH:
            self.requests.append(echo)
        while self.fault == "hang":
            time.sleep(1)
        if self.fault == "503":
            return 503, {}, b""
        match request.path.split("/")[-1]:
            case "unavailable":
                return 503, {}, b"the backend's own"
            case "large" if "range" in headers:
                return 206, {"content-range": f"bytes 0-1999/{len(PAGE)}"}, PAGE[:2000]
            case "large":
                return 200, {}, PAGE
            case "parts":
                return 200, {}, [PAGE] * 3
            case "cached":
                return 200, {"cache-control": "max-age=600"}, b"1"
            case "open-to-all":
                return 200, {"access-control-allow-origin": "*"}, b"1"
        return 200, {}, json.dumps(echo).encode()

    def handle_error(self, *_):
        pass

    def stop(self):
        self.shutdown()
        self.server_close()
        for connection in self.connections:
            if connection.fileno() >= 0:
                connection.shutdown(socket.SHUT_RDWR)


class AuthorizationServer(Server):
    """Answers with the status in the header `Authorization`."""

    def respond(self, request, _):
        status = int(request.headers.get("authorization", 401))
        return status, {200: {"x-user": "jo"}, 302: {"location": "https://id.example.com/"}}.get(status, {}), b""


class Issuer(Server):
    """Publishes one signing key, and signs tokens with it."""

    def __init__(self, port, certificate=None):
        self.url = f"https://localhost:{port}" if certificate else f"http://127.0.0.1:{port}"
        self.rotate()
        super().__init__(port, certificate)

    def rotate(self):
        self.key, self.key_id = rsa.generate_private_key(65537, 2048), str(uuid.uuid4())

    def respond(self, request, _):
        key = {**jwt.algorithms.RSAAlgorithm.to_jwk(self.key.public_key(), as_dict=True), "kid": self.key_id}
        document = {"keys": [key]} if request.path == "/keys" else {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}
        return 200, {}, json.dumps(document).encode()

    def policy(self, **fields):
        return {"providers": [{"issuer": self.url, "audiences": ["api"]}], **fields}

    def bearer(self, scheme="Bearer", **changes):
        """Returns the header of a valid token with `changes` to its claims. None removes one."""
        claims = {"iss": self.url, "aud": "api", "sub": "jo", "exp": int(time.time()) + 3600, **changes}
        claims = {name: value for name, value in claims.items() if value is not None}
        return {"authorization": f"{scheme} {jwt.encode(claims, self.key, 'RS256', {'kid': self.key_id})}"}


def start_websocket_server(port):
    def echo(connection):
        for message in connection:
            connection.send(message)

    server = websockets.sync.server.serve(echo, "0.0.0.0", port, max_size=None, compression=None)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def start_grpc_server(port):
    """Serves a stream that returns the number of bytes, and an authorization service that needs the word `sesame`."""
    allowed, denied = b"\x0a\x00", b"\x0a\x02\x08\x07"
    count = grpc.stream_unary_rpc_method_handler(lambda messages, _: str(sum(map(len, messages))).encode())
    check = grpc.unary_unary_rpc_method_handler(lambda message, _: allowed if b"sesame" in message else denied)
    handlers = [
        grpc.method_handlers_generic_handler("shop.Upload", {"Count": count}),
        grpc.method_handlers_generic_handler("envoy.service.auth.v3.Authorization", {"Check": check}),
    ]
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), handlers)
    server.add_insecure_port(f"0.0.0.0:{port}")
    server.start()
    return server
