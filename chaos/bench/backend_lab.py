"""One product of `make bench-backends`, with its backends, DNS server and clients."""

import asyncio
import contextlib
import dataclasses
import random
import re
import socket
import struct
import sys
import time
from typing import NamedTuple

import grpc

from chaos.bench.backend_products import Site, spawn

RATE, DEADLINE, TTL, STREAM_SECONDS = 25, 10, 2, 55
A, B, C = THREE = ("10.9.0.1", "10.9.0.2", "10.9.0.3")
GATEWAY_PORT, CLIENT_PORT = 8080, 8081

GO, NODE = "../app {}", "node ../app.js {}"
GUNICORN = "gunicorn --chdir .. --bind {}:3000 --threads 16 app:wsgi"
UVICORN = "uvicorn --app-dir .. --host {} --port 3000 --lifespan off --no-access-log app:asgi"
APPS = {"http": GO, "tls": GO + " tls", "grpc": sys.executable + " ../app.py {}"}
REQUESTS = {
    "GET": "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n",
    "slow GET": "GET /slow HTTP/1.1\r\nHost: shop.test\r\n\r\n",
    "POST": "POST / HTTP/1.1\r\nHost: shop.test\r\nX-Number: NUMBER\r\nContent-Length: 2\r\n\r\n{}",
    "download": "GET /download HTTP/1.1\r\nHost: shop.test\r\n\r\n",
    "WebSocket": "GET /websocket HTTP/1.1\r\nHost: shop.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                 "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
}


class Failure(NamedTuple):
    second: float
    kind: str
    reason: str
    request_id: str


class Dns(asyncio.DatagramProtocol):
    def connection_made(self, transport):
        self.transport, self.records, self.is_failing, self.delay = transport, {"app": [A], "new": [B]}, False, 0

    def datagram_received(self, query, client):
        end = query.index(0, 12) + 5
        addresses = self.records.get(query[13:13 + query[12]].decode().lower())
        code = 2 if self.is_failing else 0 if addresses else 3
        addresses = addresses if code == 0 and query[end - 3] == 1 else []
        answers = b"".join(struct.pack(">HHHIH", 0xC00C, 1, 1, TTL, 4) + socket.inet_aton(address) for address in addresses)
        response = query[:2] + struct.pack(">5H", 0x8180 | code, 1, len(addresses), 0, 0) + query[12:end] + answers
        asyncio.get_running_loop().call_later(self.delay, self.transport.sendto, response, client)


class Lab:
    def __init__(self, product, dns, seed):
        self.product, self.dns, self.random = product, dns, random.Random(seed)
        self.apps, self.tasks = {}, []
        # The second in which each request started, and those requests that failed.
        self.sent, self.failures = [], []
        self.version, self.is_done, self.port, self.channel = None, False, GATEWAY_PORT, None

    async def start(self, backends, apps=None, command=None, client=None, **settings):
        """Without a `client`, which is `HTTP/1.1` or `HTTP/2`, each request opens a connection. gRPC has one channel."""
        self.site = Site(backends, has_http2=client == "HTTP/2" or settings.get("protocol") == "grpc", **settings)
        for address in apps or backends:
            await self.start_app(address, command)
        if client:
            spawn("../app", "client", client)
            self.port = CLIENT_PORT
        self.product.write(self.site)
        self.product.start()
        await self.wait_for_port("127.0.0.1", GATEWAY_PORT)
        self.channel = grpc.aio.insecure_channel(f"127.0.0.1:{GATEWAY_PORT}")
        async with asyncio.timeout(90):
            while await self.exchange("gRPC" if self.site.protocol == "grpc" else "GET", f"start-{time.monotonic()}"):
                await asyncio.sleep(0.2)
        await asyncio.sleep(2)
        self.started = time.monotonic()

    async def start_app(self, address, command=None):
        self.apps[address] = spawn(*(command or APPS[self.site.protocol]).format(address).split())
        await self.wait_for_port(address, self.site.port)

    async def wait_for_port(self, address, port):
        async with asyncio.timeout(90):
            while True:
                with contextlib.suppress(OSError):
                    _, writer = await asyncio.open_connection(address, port)
                    return writer.close()
                await asyncio.sleep(0.2)

    async def change(self, **settings):
        self.site = dataclasses.replace(self.site, version=self.site.version + 1, **settings)
        self.product.write(self.site)
        await self.product.apply()

    async def call(self, number):
        call = self.channel.unary_unary("/shop.Shop/Buy")(str(number).encode(), timeout=DEADLINE)
        try:
            await call
            self.version = int((await call.initial_metadata())["x-version"])
        except grpc.aio.AioRpcError as error:
            return error.code().name, error.trailing_metadata().get("x-request-id", "")

    async def exchange(self, kind, number):
        """Returns what went wrong and the response's request ID, or None."""
        if kind == "gRPC":
            return await self.call(number)
        is_stream, start = kind in ("WebSocket", "download"), time.monotonic()
        try:
            async with asyncio.timeout(DEADLINE + STREAM_SECONDS * is_stream):
                reader, writer = await asyncio.open_connection("127.0.0.1", GATEWAY_PORT if kind == "WebSocket" else self.port)
                with contextlib.closing(writer):
                    writer.write(REQUESTS[kind].replace("NUMBER", str(number)).encode())
                    head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
                    if head[9:12] not in ("200", "101"):
                        return head[9:12], "".join(re.findall(r"x-request-id: (\S+)", head))
                    if version := re.search(r"x-version: (\d+)", head):
                        self.version = int(version[1])
                    await reader.readexactly(2)
                    while is_stream and time.monotonic() < start + STREAM_SECONDS:
                        if not await reader.read(1 << 20):
                            return f"closed after {time.monotonic() - start:.0f} s", ""
        except (OSError, EOFError) as error:
            return type(error).__name__, ""

    def second(self):
        return round(time.monotonic() - self.started, 1)

    async def request(self, kind):
        second = self.second()
        self.sent.append(second)
        if problem := await self.exchange(kind, len(self.sent)):
            self.failures.append(Failure(second, kind, *problem))

    def method(self, posts=0.2):
        if self.site.protocol == "grpc":
            return "gRPC"
        return "POST" if self.random.random() < posts else "GET"

    async def traffic(self, posts=0.2, streams=False):
        """Starts requests at random times, whether or not earlier ones have ended."""
        async def send():
            due = time.monotonic()
            while not self.is_done:
                assert time.monotonic() < due + 3, "the host is too busy"
                while due <= time.monotonic():
                    self.tasks.append(asyncio.create_task(self.request(self.method(posts))))
                    due += self.random.expovariate(RATE)
                await asyncio.sleep(due - time.monotonic())

        self.tasks += map(asyncio.create_task, [send(), *map(self.request, ["WebSocket", "download"] * 2 * streams)])
        await asyncio.sleep(3)
