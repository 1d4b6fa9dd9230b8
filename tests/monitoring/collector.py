"""An OTLP receiver that decodes with OpenTelemetry's Python package, and so shares no code with the exporter."""

import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest


@dataclass
class Span:
    member: str
    trace: str
    id: str
    parent: str
    name: str
    links: list[tuple[str, str]]
    attributes: dict[str, Any]


def attributes(message: Any) -> dict[str, Any]:
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in message.attributes}


def decode(body: bytes) -> list[Span]:
    spans = []
    for resource in ExportTraceServiceRequest.FromString(body).resource_spans:
        process = attributes(resource.resource)
        assert process["service.name"] == "jeroboam", process
        for span in (span for scope in resource.scope_spans for span in scope.spans):
            assert len(span.trace_id) == 16 and len(span.span_id) == 8 and 0 < span.start_time_unix_nano <= span.end_time_unix_nano, span
            ids = span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex()
            links = [(link.trace_id.hex(), link.span_id.hex()) for link in span.links]
            spans.append(Span(process["jeroboam.member.name"], *ids, span.name, links, attributes(span)))
    return spans


class Collector:
    def __init__(self) -> None:
        self.spans: list[Span] = []
        received = self.spans

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                assert (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/x-protobuf")
                received.extend(decode(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def path_to(self, trace: str, name: str) -> list[Span]:
        """Returns the spans from a trace's root down to one whose name begins with `name`; empty until all of them have arrived."""
        spans = {span.id: span for span in list(self.spans) if span.trace == trace}
        path = [span for span in spans.values() if span.name.startswith(name)][:1]
        while path and path[0].parent:
            path = [spans[path[0].parent], *path] if path[0].parent in spans else []
        return path
