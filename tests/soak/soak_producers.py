"""One minimal producer for each source type. `send` returns once the message is acknowledged, or raises OSError."""

import json
import socket
import struct
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from io import BufferedReader
from pathlib import Path

HOST = "127.0.0.1"
PATIENCE_S = 120  # for any one operation on a heavily loaded machine


def http_request(port: int, path: str, body: bytes | None = None, allow: Collection[int] = (200, 201)) -> bytes:
    connection = HTTPConnection(HOST, port, timeout=PATIENCE_S)
    try:
        connection.request("GET" if body is None else "POST", path, body)
        response = connection.getresponse()
        content = response.read()
    except HTTPException as error:
        raise OSError(error) from error
    finally:
        connection.close()
    if response.status not in allow:
        raise OSError(f"{path}: status {response.status}: {content[:300]!r}")
    return content


class Producer(ABC):
    @abstractmethod
    def send(self, kind: str, name: str, payload: bytes) -> None:
        """`kind` is the first word of the subject, and `name` is unique."""


class HttpProducer(Producer):
    def __init__(self, port: int) -> None:
        self.port = port

    def send(self, kind: str, name: str, payload: bytes) -> None:
        http_request(self.port, f"/{kind}/http", payload)


class DirectoryProducer(Producer):
    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def send(self, kind: str, name: str, payload: bytes) -> None:
        temporary = self.directory / f"{name}.tmp"
        temporary.write_bytes(payload)
        temporary.rename(temporary.with_suffix(".jpg"))


class ConnectedProducer(Producer):
    """Keeps its connection until an error occurs."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.open: tuple[socket.socket, BufferedReader] | None = None

    @abstractmethod
    def log_in(self, out: socket.socket, replies: BufferedReader) -> None:
        """Runs the protocol's handshake."""

    @contextmanager
    def connection(self) -> Iterator[tuple[socket.socket, BufferedReader]]:
        try:
            if self.open is None:
                out = socket.create_connection((HOST, self.port), PATIENCE_S)
                self.open = out, out.makefile("rb")
                self.log_in(*self.open)
            yield self.open
        except OSError:
            self.close()
            raise

    def close(self) -> None:
        if self.open is not None:
            self.open[1].close()
            self.open[0].close()
        self.open = None


def mqtt_string(text: str) -> bytes:
    return struct.pack("!H", len(text)) + text.encode()


def mqtt_packet(first_byte: int, body: bytes) -> bytes:
    head, length = [first_byte], len(body)
    while length >= 128:
        head.append(length % 128 + 128)
        length //= 128
    return bytes([*head, length]) + body


class MqttProducer(ConnectedProducer):
    """MQTT 3.1.1 at QoS 1, with a clean session and no keep-alive."""

    client_id = "producer"

    def log_in(self, out: socket.socket, replies: BufferedReader) -> None:
        out.sendall(mqtt_packet(0x10, mqtt_string("MQTT") + b"\x04\x02\0\0" + mqtt_string(self.client_id)))
        if replies.read(4) != mqtt_packet(0x20, b"\0\0"):
            raise OSError("no CONNACK")

    def send(self, kind: str, name: str, payload: bytes) -> None:
        self.publish([(f"{kind}/mqtt", payload)])

    def publish(self, messages: Sequence[tuple[str, bytes]], retain: bool = False) -> None:
        """Sends these topics and payloads in one write, and then waits for their acknowledgements."""
        ids = [struct.pack("!H", number + 1) for number in range(len(messages))]
        bodies = [mqtt_string(topic) + packet_id + payload for packet_id, (topic, payload) in zip(ids, messages)]
        with self.connection() as (out, replies):
            out.sendall(b"".join(mqtt_packet(0x32 | retain, body) for body in bodies))
            if any(replies.read(4) != mqtt_packet(0x40, packet_id) for packet_id in ids):
                raise OSError("no PUBACK")


class NatsProducer(ConnectedProducer):
    def log_in(self, out: socket.socket, replies: BufferedReader) -> None:
        replies.readline()
        self.inbox = f"_INBOX.{out.getsockname()[1]}"  # no other client of this server has the port
        out.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox} 1\r\n'.encode())

    def request(self, subject: str, payload: bytes) -> None:
        with self.connection() as (out, replies):
            out.sendall(f"PUB {subject} {self.inbox} {len(payload)}\r\n".encode() + payload + b"\r\n")
            while not (line := replies.readline()).startswith(b"MSG"):
                if not line:
                    raise OSError("the server closed the connection")
                if line.startswith(b"PING"):
                    out.sendall(b"PONG\r\n")
            reply = json.loads(replies.read(int(line.split()[-1]) + 2))
            if "error" in reply:
                raise OSError(reply["error"])

    def send(self, kind: str, name: str, payload: bytes) -> None:
        self.request(f"{kind}.nats", payload)
