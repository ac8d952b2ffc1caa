"""A TCP relay that can fail: a device's link to the hub, or the hub's link to the database."""

import select
import socket
import threading
from contextlib import suppress
from enum import Enum

from soak_producers import HOST

SLOW_DELAY_S = 0.3
TLS_HANDSHAKE_RECORD = b"\x16"
# More than the client's last handshake message, and less than any request.
TLS_FINISHED_BYTES = 150


class Condition(Enum):
    UP = "up"
    DOWN = "down"
    SLOW = "slow"
    LOSES_REPLIES = "losing replies"


class Relay:
    """Relays to a loopback port, or to the path of a Unix socket."""

    def __init__(self, destination: int | str) -> None:
        self.destination = destination
        self.condition = Condition.UP
        self.changed = threading.Condition()
        self.clients: set[socket.socket] = set()
        self.listener = socket.create_server((HOST, 0))
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.disconnect()

    def change(self, condition: Condition) -> None:
        with self.changed:
            self.condition = condition
            self.changed.notify_all()
        if condition is Condition.DOWN:
            self.disconnect()

    def redirect(self, destination: int) -> None:
        self.destination = destination
        self.disconnect()

    def disconnect(self) -> None:
        for client in self.clients.copy():
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        self.clients.add(client)
        destination = self.destination
        family = socket.AF_UNIX if isinstance(destination, str) else socket.AF_INET
        with suppress(OSError), client, socket.socket(family) as server:
            server.connect(destination if isinstance(destination, str) else (HOST, destination))
            for side in (client, server):
                if side.family == socket.AF_INET:
                    side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.copy(client, server)
        self.clients.discard(client)

    def copy(self, client: socket.socket, server: socket.socket) -> None:
        first_byte = b""  # of the client, which need not speak first
        server_has_sent = False
        sent_since = 0
        poll = select.poll()
        for side in (client, server):
            poll.register(side, select.POLLIN)
        while True:
            is_reply = poll.poll()[0][0] == server.fileno()
            data = (server if is_reply else client).recv(1 << 18)
            if not data or self.condition is Condition.DOWN:
                return
            if not is_reply:
                first_byte = first_byte or data[:1]
                sent_since += len(data) if server_has_sent else 0
                server.sendall(data)
                continue
            is_tls = first_byte == TLS_HANDSHAKE_RECORD
            if self.condition is Condition.LOSES_REPLIES and (not is_tls or sent_since > TLS_FINISHED_BYTES):
                return
            with self.changed:
                self.changed.wait_for(lambda: self.condition is not Condition.SLOW, SLOW_DELAY_S)
            server_has_sent = True
            client.sendall(data)
