#!/usr/bin/env bash
# grpcio 1.86.1: a server that is stopped with a grace period accepts the streams that arrive before its
# final GOAWAY, and ends some of them with HTTP status 200 and grpc-status 1 (CANCELLED). Their handlers
# never ran. A proxy cannot know that, so it must not repeat them, and an access log shows a response of
# the backend. CANCELLED otherwise means that the client gave up.
#
# Expected: such a call completes, or gets REFUSED_STREAM or UNAVAILABLE, which clients repeat.
# Output: "status 200 with CANCELLED: True, handler ran for those: False".
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, Python 3.10 or newer with venv, and PyPI. Traffic stays on 127.0.0.1.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir"
"$dir/bin/pip" install --quiet --disable-pip-version-check grpcio==1.86.1 h2==4.3.0

cat >"$dir/demo.py" <<'PYTHON'
"""Starts one call just after the server has begun to stop, before the client has read the GOAWAY."""
import concurrent.futures, socket, sys, time

import grpc, h2.connection, h2.events

handled = []


def buy(request, _):
    handled.append(request)
    return b""


server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("shop.Shop", {"Buy": grpc.unary_unary_rpc_method_handler(buy)})])
port = server.add_insecure_port("127.0.0.1:0")
server.start()
client, session = socket.create_connection(("127.0.0.1", port), 10), h2.connection.H2Connection()
session.initiate_connection()


def call(stream, body):
    """Returns the headers and trailers of the response."""
    headers = {":method": "POST", ":scheme": "http", ":authority": "shop", ":path": "/shop.Shop/Buy"}
    session.send_headers(stream, [*headers.items(), ("content-type", "application/grpc"), ("te", "trailers")])
    session.send_data(stream, b"\0" + len(body).to_bytes(4, "big") + body, end_stream=True)
    client.sendall(session.data_to_send())
    received = {}
    while b"grpc-status" not in received:
        head = client.recv(9, socket.MSG_WAITALL)
        assert len(head) == 9, "the connection was closed"
        length = int.from_bytes(head[:3], "big")
        frame = head + (client.recv(length, socket.MSG_WAITALL) if length else b"")
        # h2 refuses all frames after a GOAWAY, even after the announcement of one.
        for event in session.receive_data(frame) if head[3] != 7 else []:
            if isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)):
                received.update(event.headers)
    return received


assert call(1, b"first")[b"grpc-status"] == b"0"
client.sendall(session.data_to_send())
server.stop(grace=5)
time.sleep(0.2)
late = call(3, b"late")
is_cancelled = (late[b":status"], late[b"grpc-status"]) == (b"200", b"1")
print(f"status 200 with CANCELLED: {is_cancelled}, handler ran for those: {b'late' in handled}")
sys.exit(0 if is_cancelled and b"late" not in handled else "grpcio no longer behaves as described at the top of this script.")
PYTHON
"$dir/bin/python" "$dir/demo.py"
