"""An OTLP receiver on the official message classes, for gRPC and HTTP. It prints its ports, and then each span as a line of JSON.

The header `x-script` lists the responses to the first requests that have it: `retry`, `reject` or `partial`.
Over HTTP, `page` responds with a web page, and `stall` accepts the request but never sends the body of its response.
With a folder of certificates as its argument, it also serves gRPC with mutual TLS.
"""

import http.server
import json
import pathlib
import sys
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2_grpc as service
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest, ExportTraceServiceResponse

LOCK = threading.Lock()
SCRIPTS: dict[tuple[str, str], Iterator[str]] = {}


def attributes(pairs: Iterable[Any]) -> dict[str, object]:
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in pairs}


def receive(request: ExportTraceServiceRequest, protocol: str, script: str) -> tuple[str, ExportTraceServiceResponse]:
    size = request.ByteSize()
    request.DiscardUnknownFields()
    assert request.ByteSize() == size, "the request has unknown fields"
    with LOCK:
        step = next(SCRIPTS.setdefault((protocol, script), iter(script.split())), "accept")
        for group in request.resource_spans:
            for span in (span for scope in group.scope_spans for span in scope.spans):
                print(json.dumps({
                    "name": span.name, "trace": span.trace_id.hex(), "id": span.span_id.hex(), "parent": span.parent_span_id.hex(),
                    "state": span.trace_state, "kind": span.kind, "start": span.start_time_unix_nano, "end": span.end_time_unix_nano,
                    "status": span.status.code, "protocol": protocol, "step": step, "whole": str(span),
                    **attributes(group.resource.attributes), **attributes(span.attributes)}), flush=True)
    return step, ExportTraceServiceResponse(partial_success={"rejected_spans": 1} if step == "partial" else None)


class GRPCReceiver(service.TraceServiceServicer):
    def Export(self, request: ExportTraceServiceRequest, context: grpc.ServicerContext) -> ExportTraceServiceResponse:
        step, response = receive(request, "grpc", dict(context.invocation_metadata()).get("x-script", ""))
        if code := {"retry": grpc.StatusCode.UNAVAILABLE, "reject": grpc.StatusCode.INVALID_ARGUMENT}.get(step):
            context.abort(code, step)
        return response


class HTTPReceiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert (self.path, self.headers["content-type"]) == ("/v1/traces", "application/x-protobuf")
        request = ExportTraceServiceRequest.FromString(self.rfile.read(int(self.headers["content-length"])))
        step, response = receive(request, "http/protobuf", self.headers.get("x-script", ""))
        self.send_response_only({"retry": 503, "reject": 400}.get(step, 200))
        body = b"<html></html>" if step == "page" else response.SerializeToString()
        self.send_header("content-type", "text/html" if step == "page" else "application/x-protobuf")
        self.send_header("content-length", str(1 if step == "stall" else len(body)))
        self.end_headers()
        self.wfile.write(body)
        if step == "stall":
            self.rfile.read()


def main() -> None:
    server, web = grpc.server(ThreadPoolExecutor(2)), http.server.ThreadingHTTPServer(("127.0.0.1", 0), HTTPReceiver)
    service.add_TraceServiceServicer_to_server(GRPCReceiver(), server)
    ports = {"grpc": server.add_insecure_port("127.0.0.1:0"), "http/protobuf": web.server_port}
    if sys.argv[1:]:
        key, chain, ca = (pathlib.Path(sys.argv[1], f"{name}.pem").read_bytes() for name in ("server_key", "server_cert", "ca_cert"))
        ports["tls"] = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, chain)], ca, require_client_auth=True))
    server.start()
    print(json.dumps(ports), flush=True)
    web.serve_forever()


if __name__ == "__main__":
    main()
