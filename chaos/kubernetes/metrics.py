"""A fake external metrics adapter that serves one value to HorizontalPodAutoscalers through API aggregation."""

import http.server
import json
import ssl
import threading
import time

from chaos.kubernetes.network import HttpServer

GROUP = "external.metrics.k8s.io"


class MetricsAdapter:
    port = 6444

    def __init__(self, cluster):
        self.value, self.cluster = 0, cluster

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(handler):
                # Discovery can return an empty list, because autoscalers request metrics by name.
                response = {
                    "kind": "APIResourceList",
                    "apiVersion": "v1",
                    "groupVersion": f"{GROUP}/v1beta1",
                    "resources": [],
                }
                if "/namespaces/" in handler.path:
                    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
                    item = {"metricName": "clients", "metricLabels": {}, "timestamp": now, "value": str(self.value)}
                    response = {
                        "kind": "ExternalMetricValueList",
                        "apiVersion": f"{GROUP}/v1beta1",
                        "metadata": {},
                        "items": [item],
                    }
                body = json.dumps(response).encode()
                handler.send_response(200)
                handler.send_header("Content-Type", "application/json")
                handler.send_header("Content-Length", str(len(body)))
                handler.end_headers()
                handler.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = HttpServer((cluster.network.router_ip, self.port), Handler)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(cluster.dir / "apiserver.crt", cluster.dir / "apiserver.key")
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        # The API server accepts an IPv4 address as an `externalName`.
        service = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "metrics", "namespace": "default"},
            "spec": {"type": "ExternalName", "externalName": cluster.network.router_ip},
        }
        service_ref = {"name": "metrics", "namespace": "default", "port": self.port}
        api_service = {
            "apiVersion": "apiregistration.k8s.io/v1",
            "kind": "APIService",
            "metadata": {"name": f"v1beta1.{GROUP}"},
            "spec": {
                "group": GROUP,
                "version": "v1beta1",
                "service": service_ref,
                "insecureSkipTLSVerify": True,
                "groupPriorityMinimum": 100,
                "versionPriority": 100,
            },
        }
        self.objects = f"{json.dumps(service)}\n---\n{json.dumps(api_service)}"
        cluster.kubectl("apply -f -", self.objects)
        cluster.wait_until(
            "the external metrics API is available",
            lambda: (
                cluster.condition(f"/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.{GROUP}", "Available")[0]
                == "True"
            ),
        )

    def stop(self):
        self.cluster.kubectl("delete -f -", self.objects)
        self.server.shutdown()
        self.server.server_close()
