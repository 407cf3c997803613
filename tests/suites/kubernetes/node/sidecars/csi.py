"""Calls the CSI driver. A message is a dictionary from the numbers of its fields in csi.proto to their values."""

import argparse
import logging
import time
from collections import defaultdict
from typing import Any, Optional

import grpc

Message = dict[int, Any]
Fields = dict[int, list[Any]]
# ControllerServiceCapability.RPC.Type
CREATE_DELETE_VOLUME, CREATE_DELETE_SNAPSHOT, CLONE_VOLUME, EXPAND_VOLUME, SINGLE_NODE_MULTI_WRITER = 1, 5, 7, 9, 13


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message: Message) -> bytes:
    """A value is a number, a text, a message, or a list of these for a repeated field."""
    out = b""
    for field, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(field << 3) + varint(value)
            else:
                data = value.encode() if isinstance(value, str) else encode(value)
                out += varint(field << 3 | 2) + varint(len(data)) + data
    return out


def decode(data: bytes) -> Fields:
    """Gives each field a list of numbers or bytes. CSI has no fields of fixed width."""
    fields, position = defaultdict(list), 0

    def number() -> int:
        nonlocal position
        position += 1
        byte = data[position - 1]
        return byte if byte < 128 else byte & 127 | number() << 7

    while position < len(data):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, position = data[position : position + value], position + value
        fields[tag >> 3].append(value)
    return fields


def integer(fields: Fields, field: int) -> int:
    return fields[field][-1] if fields[field] else 0


def text(fields: Fields, field: int) -> str:
    return fields[field][-1].decode() if fields[field] else ""


def nested(fields: Fields, field: int) -> Fields:
    return decode(b"".join(fields[field]))


def mapping(fields: Fields, field: int) -> dict[str, str]:
    return {text(entry, 1): text(entry, 2) for entry in map(decode, fields[field])}


def entries(parameters: dict[str, str]) -> list[Message]:
    """The sidecars keep the parameters with their prefix for themselves."""
    return [{1: key, 2: value} for key, value in parameters.items() if not key.startswith("csi.storage.k8s.io/")]


def seconds(duration: str) -> float:
    return float(duration.removesuffix("s"))


def options(*texts: str, flags: tuple[str, ...] = (), **defaults: Any) -> argparse.Namespace:
    """Parses a sidecar's arguments. An unknown one ends it, as it would end the real one."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    parser = argparse.ArgumentParser(allow_abbrev=False)
    for name in ("csi-address", "v", *texts):
        parser.add_argument(f"--{name}")
    for name in flags:
        parser.add_argument(f"--{name}", nargs="?", const="true")
    parser.set_defaults(**defaults)
    return parser.parse_args()


class Driver:
    def __init__(self, socket: str, timeout: float):
        # The real sidecars try to connect every second.
        backoff = [("grpc.max_reconnect_backoff_ms", 1000), ("grpc.default_authority", "localhost")]
        self._channel = grpc.insecure_channel(f"unix://{socket.removeprefix('unix://')}", backoff)
        self._timeout = timeout
        self.name = text(self.call("Identity/GetPluginInfo", {}, timeout=30, wait=True), 1)

    def call(self, method: str, request: Message, timeout: Optional[float] = None, wait: bool = False) -> Fields:
        stub = self._channel.unary_unary(f"/csi.v1.{method}", encode, decode)
        return stub(request, timeout=timeout or self._timeout, wait_for_ready=wait)

    def is_ready(self) -> bool:
        answer = self.call("Identity/Probe", {})
        return not answer[1] or bool(integer(nested(answer, 1), 1))

    def wait_for_controller(self, needed: int) -> None:
        while not self.is_ready():
            time.sleep(1)
        answer = self.call("Controller/ControllerGetCapabilities", {})
        self.capabilities = {integer(nested(decode(entry), 1), 1) for entry in answer[1]}
        self.require(needed)

    def require(self, capability: int) -> None:
        if capability not in self.capabilities:
            raise ValueError(f"the driver lacks the controller capability {capability}")

    def volume_capability(self, modes: list[str], volume_mode: Optional[str], flags: list[str]) -> Message:
        is_precise = SINGLE_NODE_MULTI_WRITER in self.capabilities
        if "ReadWriteMany" in modes:
            mode = 5
        elif "ReadOnlyMany" in modes and "ReadWriteOnce" in modes:
            raise ValueError("CSI does not support ReadOnlyMany and ReadWriteOnce on the same PersistentVolume")
        elif "ReadOnlyMany" in modes:
            mode = 3
        elif is_precise:
            mode = 6 if "ReadWriteOncePod" in modes else 7
        else:
            mode = 1
        return {**({1: {}} if volume_mode == "Block" else {2: {2: flags}}), 3: {1: mode}}
