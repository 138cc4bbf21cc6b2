"""Receives OTLP on HOST, over gRPC on port 4317 and over HTTP on port 4318, with OpenTelemetry's own messages.

    receiver.py HOST

Prints one line of JSON for each span and each log record.
"""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import grpc
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2, logs_service_pb2_grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

OUTPUT = threading.Lock()


def emit(resource, item, **fields):
    attributes = {entry.key: entry.value.string_value for entry in [*resource.attributes, *item.attributes]}
    with OUTPUT:
        print(json.dumps({**attributes, **fields}), flush=True)


def print_spans(request, transport):
    for group in request.resource_spans:
        for span in (span for scope in group.scope_spans for span in scope.spans):
            emit(group.resource, span, signal="span", transport=transport, trace=span.trace_id.hex())


def print_logs(request, transport):
    for group in request.resource_logs:
        for record in (record for scope in group.scope_logs for record in scope.log_records):
            emit(group.resource, record, signal="log", transport=transport, body=record.body.string_value)


class Traces(trace_service_pb2_grpc.TraceServiceServicer):
    def Export(self, request, context):
        print_spans(request, "grpc")
        return trace_service_pb2.ExportTraceServiceResponse()


class Logs(logs_service_pb2_grpc.LogsServiceServicer):
    def Export(self, request, context):
        print_logs(request, "grpc")
        return logs_service_pb2.ExportLogsServiceResponse()


class Http(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.read_chunks()
        if self.path == "/otlp/v1/traces":
            print_spans(trace_service_pb2.ExportTraceServiceRequest.FromString(body), "http")
        elif self.path == "/otlp/v1/logs":
            print_logs(logs_service_pb2.ExportLogsServiceRequest.FromString(body), "http")
        self.send_response(200 if self.path.startswith("/otlp/") else 404)
        self.send_header("content-length", "0")
        self.end_headers()

    def read_chunks(self):
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def log_message(self, *arguments):
        pass


host = sys.argv[1]
server = grpc.server(ThreadPoolExecutor(2))
trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Traces(), server)
logs_service_pb2_grpc.add_LogsServiceServicer_to_server(Logs(), server)
server.add_insecure_port(f"{host}:4317")
server.start()
ThreadingHTTPServer((host, 4318), Http).serve_forever()
