"""Substitutes for livenessprobe: answers /healthz with the result of the driver's Probe."""

import logging
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import grpc
from sidecars import csi

options = csi.options("http-endpoint", "probe-timeout", probe_timeout="1s")
driver = csi.Driver(options.csi_address, csi.seconds(options.probe_timeout))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        try:
            status = 404 if self.path != "/healthz" else 200 if driver.is_ready() else 500
        except grpc.RpcError as error:
            logging.error("the probe failed: %s", error.details())
            status = 500
        self.send_response_only(status)
        self.end_headers()


host, port = options.http_endpoint.rsplit(":", 1)
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
