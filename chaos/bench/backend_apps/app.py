"""The Python applications of `make bench-backends`. Each answers after 50 ms, and records the POSTs that it receives."""

import asyncio
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor


def record(request):
    with open("posts", "a") as posts:
        posts.write(request + "\n")


def wsgi(environ, start):
    environ["wsgi.input"].read()
    if environ["REQUEST_METHOD"] == "POST":
        record(environ["HTTP_X_NUMBER"])
    time.sleep(0.05)
    start("200 OK", [("content-length", "2")])
    return [b"ok"]


async def asgi(scope, receive, send):
    await receive()
    if scope["method"] == "POST":
        record(dict(scope["headers"])[b"x-number"].decode())
    await asyncio.sleep(0.05)
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"2")]})
    await send({"type": "http.response.body", "body": b"ok"})


def serve_grpc(address):
    import grpc

    def call(request, context):
        record(request.decode())
        time.sleep(0.05)
        return b"ok"

    server = grpc.server(ThreadPoolExecutor(16))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("shop.Shop", {"Buy": grpc.unary_unary_rpc_method_handler(call)})])
    server.add_insecure_port(f"{address}:3000")
    signal.signal(signal.SIGTERM, lambda *_: server.stop(grace=5))
    server.start()
    server.wait_for_termination()


if __name__ == "__main__":
    serve_grpc(sys.argv[1])
