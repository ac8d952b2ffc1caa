"""A TCP link with a round trip time, which counts its bytes and round trips."""

import queue
import socket
import threading
import time
from contextlib import suppress

from soak_producers import HOST


class Link:
    """Relays to a loopback port, or to the path of a Unix socket."""

    def __init__(self, destination: int | str, round_trip_s: float) -> None:
        self.destination = destination
        self.one_way_s = round_trip_s / 2
        self.lock = threading.Lock()
        self.bytes = self.round_trips = 0
        self.listener = socket.create_server((HOST, 0), backlog=256)
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        is_local = isinstance(self.destination, str)
        with suppress(OSError), client, socket.socket(socket.AF_UNIX if is_local else socket.AF_INET) as server:
            server.connect(self.destination if isinstance(self.destination, str) else (HOST, self.destination))
            for side in [client] if is_local else [client, server]:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            awaits_reply = threading.Event()
            replies = threading.Thread(target=self.copy, args=(server, client, awaits_reply, True), daemon=True)
            replies.start()
            self.copy(client, server, awaits_reply, False)
            replies.join()

    def copy(self, source: socket.socket, sink: socket.socket, awaits_reply: threading.Event, is_reply: bool) -> None:
        in_flight: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def hand_over() -> None:
            with suppress(OSError):
                while (chunk := in_flight.get())[1]:
                    time.sleep(max(0, chunk[0] - time.monotonic()))
                    sink.sendall(chunk[1])
                sink.shutdown(socket.SHUT_WR)

        receiver = threading.Thread(target=hand_over, daemon=True)
        receiver.start()
        with suppress(OSError):
            while data := source.recv(1 << 20):
                with self.lock:
                    self.bytes += len(data)
                    self.round_trips += is_reply and awaits_reply.is_set()
                    awaits_reply.clear() if is_reply else awaits_reply.set()
                in_flight.put((time.monotonic() + self.one_way_s, data))
        in_flight.put((0, b""))
        receiver.join()
