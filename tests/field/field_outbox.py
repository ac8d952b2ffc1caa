"""Messages from the hub: each arrives under one key before its deadline, or `outbox list` says that it did not."""

import json
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from field_clock import TrueTime
from soak_producers import HOST

# From the start of an attempt to its arrival, on a loaded machine.
ATTEMPT_S = 5
INVALID = b"invalid"  # the application rejects this payload


@dataclass
class Command:
    key: str
    payload: bytes
    deadline: float
    gateway: str
    # A destructive event may have removed it from the outbox, or from the device.
    hub_forgot: bool = False
    device_forgot: bool = False
    state: str | None = None  # as last listed
    outcome: str | None = None


@dataclass
class Application:
    """The program on a device that gets the messages."""

    time: TrueTime
    commands: list[Command] = field(default_factory=list)
    arrivals: list[tuple[str, bytes, float]] = field(default_factory=list)

    def listen(self, cleanup: ExitStack) -> int:
        application = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                now = application.time.now()
                length = int(self.headers["Content-Length"])
                body = self.rfile.read(length)
                if len(body) == length and body != INVALID:
                    application.arrivals.append((self.headers["Idempotency-Key"], body, now))
                self.send_response(422 if body == INVALID else 204)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                pass

        server = ThreadingHTTPServer((HOST, 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cleanup.callback(server.server_close)
        cleanup.callback(server.shutdown)
        return server.server_port

    def note_list(self, gateway: str, output: str) -> None:
        listed = {message["key"]: message for message in json.loads(output)["messages"]}
        for command in self.commands:
            if command.gateway == gateway and command.key in listed:
                command.state = listed[command.key]["state"]
                command.outcome = listed[command.key].get("outcome")

    def wrong_values(self) -> Iterator[str]:
        sent = {command.key: command for command in self.commands}
        for key, payload, time in self.arrivals:
            if key not in sent or sent[key].payload != payload:
                yield f"nobody sent {key} with {payload!r}"
            elif time > sent[key].deadline + ATTEMPT_S:
                yield f"{key} arrived {time - sent[key].deadline:.0f} s after its deadline"

    def untrue_states(self, expired_on_device: int) -> Iterator[str]:
        """Call this when nothing waits on the device any more."""
        arrived = {key for key, _, _ in self.arrivals}
        for command in self.commands:
            has_left = command.state not in ("queued", "expired", "cancelled", "refused")
            if command.key in arrived and not has_left and not command.hub_forgot:
                yield f"{command.key} arrived, but is listed as {command.state}"
            if command.outcome == "delivered" and command.key not in arrived:
                yield f"{command.key} is listed as delivered, but did not arrive"
            if command.state is None and not command.hub_forgot:
                yield f"{command.key} is not listed"
        missing = [
            each.key
            for each in self.commands
            if each.state == "received" and each.key not in arrived and not each.device_forgot
        ]
        if len(missing) > expired_on_device:
            yield f"{missing} are listed as received, but did not arrive, and only {expired_on_device} expired"
