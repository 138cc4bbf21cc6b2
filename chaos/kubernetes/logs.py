"""Captures container output and serves the kubelet endpoint behind `kubectl logs`."""

import datetime
import http.server
import ssl
import threading
import time
import urllib.parse

from network import HttpServer


class ContainerLog:
    """Keeps a container's output in memory with timestamps, and copies it to a file for debugging failures."""

    def __init__(self, file):
        self.file, self.lines = file, []

    def capture(self, output):
        threading.Thread(target=self.copy_lines, args=(output, open(self.file, "ab", buffering=0)), daemon=True).start()

    def copy_lines(self, output, file):
        with output, file:
            for line in output:
                self.lines.append((time.time(), line))
                file.write(line)

    def select(self, query):
        """Returns the lines that match the `sinceTime`, `sinceSeconds` and `tailLines` query parameters."""
        since = 0
        if "sinceTime" in query:
            since = datetime.datetime.strptime(query["sinceTime"], "%Y-%m-%dT%H:%M:%S%z").timestamp()
        if "sinceSeconds" in query:
            since = time.time() - int(query["sinceSeconds"])
        lines = [line for timestamp, line in self.lines if timestamp >= since]
        return lines[max(0, len(lines) - int(query.get("tailLines", len(lines)))) :]


class LogServer:
    port = 10250

    def __init__(self, node):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                try:
                    _, _endpoint, namespace, pod, container = url.path.split("/")
                    lines = (
                        node.pod(namespace, pod)
                        .container(container)
                        .log.select(dict(urllib.parse.parse_qsl(url.query)))
                    )
                except (LookupError, StopIteration, ValueError) as error:
                    return self.send_error(404, str(error))
                self.send_response(200)
                self.send_header("Content-Type", "text/plain")
                self.end_headers()
                self.wfile.writelines(lines)

            def log_message(self, *_):
                pass

        server = HttpServer((node.network.node_ip, self.port), Handler)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(node.dir / "apiserver.crt", node.dir / "apiserver.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
