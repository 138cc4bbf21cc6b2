"""Clients that connect to a proxy's address, whatever the hostname."""

import dataclasses
import http.client
import json
import socket
import ssl

HOST = "shop.example.com"
TIMEOUT_SECONDS = 30


@dataclasses.dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def echo(self):
        """What the application received."""
        assert self.status == 200, self
        return json.loads(self.body)


def open_socket(address, port, source="127.0.0.1", preamble=b"", server_name=None, certificate=None, ca=None, timeout=TIMEOUT_SECONDS):
    """Connects, sends `preamble`, and starts TLS if there is a `server_name`. Without a `source`, the kernel chooses it.

    The server's certificate is verified only if there is a `ca`.
    """
    connection = socket.create_connection((address, port), timeout, (source, 0) if source else None)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.sendall(preamble)
    if not server_name:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca:
        context.load_verify_locations(ca.path)
    else:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate.path, certificate.key_path)
    return context.wrap_socket(connection, server_hostname=server_name)


class Connection:
    """One HTTP/1.1 connection, which is never opened again."""

    def __init__(self, address, host=HOST, tls=False, port=None, **options):
        self.host, self.http = host, http.client.HTTPConnection(address, port or 80)
        self.http.auto_open = 0
        options.setdefault("server_name", host if tls else None)
        self.http.sock = open_socket(address, port or (443 if tls else 80), **options)

    def start(self, path="/", headers=None, method="GET", body=None):
        """Sends a request, and returns the response before its body."""
        try:
            self.http.request(method, path, body, {"Host": self.host, **(headers or {})})
        except (BrokenPipeError, ConnectionResetError):
            # A refusal can come before the end of the body.
            pass
        return self.http.getresponse()

    def send(self, *arguments, **options):
        response = self.start(*arguments, **options)
        return Response(response.status, response.headers, response.read())


def request(address, path="/", headers=None, method="GET", body=None, **options):
    connection = Connection(address, **options)
    try:
        return connection.send(path, headers, method, body)
    finally:
        connection.http.close()
