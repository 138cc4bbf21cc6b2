"""Serves what none of the installed applications does: a slow report, any upgrade, and a description of the request."""

import http.server
import json
import time

REPORT_SECONDS = 60


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path == "/report":
            time.sleep(REPORT_SECONDS)
        body = json.dumps({"path": self.path, "api_key": self.headers["api_key"], "address": self.connection.getsockname()[0]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        if "Upgrade" not in self.headers:
            self.send_error(426)
            return
        self.send_response(101)
        self.send_header("Connection", "Upgrade")
        self.send_header("Upgrade", self.headers["Upgrade"])
        self.end_headers()
        for line in self.rfile:
            self.wfile.write(line.upper())


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


if __name__ == "__main__":
    Server(("0.0.0.0", 3000), Handler).serve_forever()
