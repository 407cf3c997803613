"""Substitutes for node-driver-registrar: tells the kubelet the driver's name and socket."""

import logging
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from sidecars import csi

options = csi.options("kubelet-registration-path", "timeout", "http-endpoint", timeout="1s")
driver = csi.Driver(options.csi_address, csi.seconds(options.timeout))
socket = Path(f"/registration/{driver.name}-reg.sock")


def get_info(_request: csi.Fields, _context: object) -> csi.Message:
    return {1: "CSIPlugin", 2: driver.name, 3: options.kubelet_registration_path, 4: ["1.0.0"]}


def notify(status: csi.Fields, _context: object) -> csi.Message:
    if not csi.integer(status, 1):
        logging.error("the kubelet refused the driver: %s", csi.text(status, 2))
        os._exit(1)
    logging.info("registered %s", driver.name)
    return {}


methods = {"GetInfo": get_info, "NotifyRegistrationStatus": notify}
handlers = {name: grpc.unary_unary_rpc_method_handler(it, csi.decode, csi.encode) for name, it in methods.items()}
server = grpc.server(
    ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("pluginregistration.Registration", handlers)]
)
socket.unlink(missing_ok=True)
server.add_insecure_port(f"unix://{socket}")
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
server.start()
try:
    signal.pause()
finally:
    # The kubelet forgets the driver when its socket goes.
    socket.unlink(missing_ok=True)
