"""What containers say, and what `kubectl logs` asks a node for."""

import datetime
import http.server
import ssl
import threading
import time
import urllib.parse

from place import Server


class Log:
    """The lines of a container, each with the time at which it came. The file is for people, when a scene has failed."""

    def __init__(self, file):
        self.file, self.lines = file, []

    def follow(self, output):
        threading.Thread(target=self.take, args=(output, open(self.file, "ab", buffering=0)), daemon=True).start()

    def take(self, output, file):
        with output, file:
            for line in output:
                self.lines.append((time.time(), line))
                file.write(line)

    def asked(self, query):
        """The lines that a request of the API server wants."""
        since = 0
        if "sinceTime" in query:
            since = datetime.datetime.strptime(query["sinceTime"], "%Y-%m-%dT%H:%M:%S%z").timestamp()
        if "sinceSeconds" in query:
            since = time.time() - int(query["sinceSeconds"])
        lines = [line for at, line in self.lines if at >= since]
        return lines[max(0, len(lines) - int(query.get("tailLines", len(lines)))):]


class LogServer:
    port = 10250

    def __init__(self, node):
        class Answer(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                try:
                    _, what, namespace, pod, container = url.path.split("/")
                    lines = node.pod(namespace, pod).container(container).log.asked(dict(urllib.parse.parse_qsl(url.query)))
                except (LookupError, StopIteration, ValueError) as error:
                    return self.send_error(404, str(error))
                self.send_response(200)
                self.send_header("Content-Type", "text/plain")
                self.end_headers()
                self.wfile.writelines(lines)

            def log_message(self, *_):
                pass

        server = Server((node.place.here, self.port), Answer)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(node.folder / "apiserver.crt", node.folder / "apiserver.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
