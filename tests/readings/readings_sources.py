"""For each type of source: the options that set it up, and how readings get there."""

import csv
import io
import json
import math
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlencode

from field_host import reserve_port
from readings_contract import logger_options, time_options
from readings_model import Feed, Line, Mistake, Reading, Transport
from readings_servers import Servers, start_mosquitto
from soak_producers import HOST, MqttProducer, NatsProducer, http_request

QUARANTINED = 422


class Source(ABC):
    def __init__(self, feed: Feed, address_options: list[str]) -> None:
        self.feed = feed
        self.options = [*address_options, *logger_options(feed), *time_options(feed)]  # of `init` or `add`

    @abstractmethod
    def send(self, readings: Sequence[Reading]) -> None:
        """Returns once holdfast, a broker or the file system has them."""

    def disconnect(self) -> None:
        """Called after a kill of the device."""

    def is_read(self, catch_up: dict[str, str]) -> bool:
        """Whether the device has stored all that it can. `catch_up` has the state of each source that fetches."""
        return catch_up.get(self.feed.name, "done") in ("done", "blocked")


class HttpSource(Source):
    def __init__(self, feed: Feed, database: str, cleanup: ExitStack) -> None:
        self.port = reserve_port(cleanup)
        self.database = database
        super().__init__(feed, ["--listen", f"{HOST}:{self.port}"])

    def send(self, readings: Sequence[Reading]) -> None:
        allow = [200, 201, 204] + [QUARANTINED] * (self.feed.mistake is Mistake.WRONG_FORMAT)
        if isinstance(readings[0].value, Line):  # as InfluxDB's clients do
            path = "/write?" + urlencode({"db": self.database, **readings[0].query})
            http_request(self.port, path, "\n".join(reading.payload() for reading in readings).encode(), allow)
            return
        for reading in readings:
            path = f"/{self.feed.name}/{reading.device}?{urlencode(reading.query)}".removesuffix("?")
            http_request(self.port, path, reading.payload().encode(), allow)


class MqttSource(Source):
    def __init__(self, feed: Feed, port: int, address_options: list[str], cleanup: ExitStack) -> None:
        super().__init__(feed, address_options)
        self.published = 0
        self.producer = MqttProducer(port)
        cleanup.callback(self.producer.close)

    def send(self, readings: Sequence[Reading]) -> None:
        messages = [(f"{self.feed.name}/{reading.device}", reading.payload().encode()) for reading in readings]
        self.producer.publish(messages, readings[0].is_retained)
        self.published += len(messages)

    def disconnect(self) -> None:
        self.producer.close()


class MqttBroker(MqttSource):
    def __init__(self, feed: Feed, directory: Path, cleanup: ExitStack) -> None:
        port = start_mosquitto(directory, cleanup)
        super().__init__(feed, port, ["--from", f"mqtt://{HOST}:{port}", "--topics", f"{feed.name}/#"], cleanup)
        self.log = directory / "log"

    def is_read(self, catch_up: dict[str, str]) -> bool:
        """Only the broker knows that it will not send a message again. A catch-up would also wait for silence."""
        log = self.log.read_text()
        return "Sending SUBACK" in log and log.count("Received PUBACK") >= self.published


class NatsSource(Source):
    def __init__(self, feed: Feed, servers: Servers, cleanup: ExitStack) -> None:
        listens = feed.transport is Transport.NATS_LISTENER
        port = reserve_port(cleanup) if listens else servers.nats()
        super().__init__(feed, ["--listen" if listens else "--from", f"nats://{HOST}:{port}", "--stream", feed.name])
        self.producer = NatsProducer(port)
        cleanup.callback(self.producer.close)
        if not listens:
            stream = {"name": feed.name, "subjects": [f"{feed.name}.>"], "storage": "memory"}
            self.producer.request(f"$JS.API.STREAM.CREATE.{feed.name}", json.dumps(stream).encode())
            cleanup.callback(self.producer.request, f"$JS.API.STREAM.DELETE.{feed.name}", b"")

    def send(self, readings: Sequence[Reading]) -> None:
        for reading in readings:
            self.producer.request(f"{self.feed.name}.{reading.device}", reading.payload().encode())

    def disconnect(self) -> None:
        self.producer.close()


class FileSource(Source):
    """A followed or blocked file grows. Any other appears whole, so a kind sends to each name once in a phase."""

    def __init__(self, feed: Feed, directory: Path) -> None:
        self.directory = directory
        self.begun: set[str] = set()
        self.follows = feed.transport is Transport.FOLLOWED
        directory.mkdir()
        split = ["--split", "csv" if feed.has_rows else "lines"]
        super().__init__(feed, ["--from", str(directory), *split, *["--follow"] * self.follows])

    def send(self, readings: Sequence[Reading]) -> None:
        for name in dict.fromkeys(reading.file for reading in readings):
            self.write(name, [reading for reading in readings if reading.file == name])

    def write(self, name: str, readings: Sequence[Reading]) -> None:
        path = self.directory / name
        is_blocked = self.feed.mistake is Mistake.WRONG_FORMAT and path.exists()
        if name in self.begun and (self.follows or is_blocked):
            with open(path, "ab") as file:
                file.write(self.text(readings, has_header=False))
            return
        self.begun.add(name)
        path.parent.mkdir(exist_ok=True)
        temporary = self.directory.with_suffix(".tmp")
        temporary.write_bytes(self.text(readings, has_header=True))
        temporary.rename(path)

    def begin_anew(self, name: str) -> None:
        """The next readings replace the file."""
        self.begun.discard(name)

    def rotate(self, name: str) -> None:
        (self.directory / name).rename(self.directory / f"{name}.1")
        self.begin_anew(name)

    def text(self, readings: Sequence[Reading], has_header: bool) -> bytes:
        if not self.feed.has_rows:
            return "".join(reading.payload() + "\n" for reading in readings).encode()
        text = io.StringIO()
        writer = csv.writer(text)
        rows = [{**reading.stamp, **reading.value} for reading in readings]
        if has_header:
            writer.writerow(rows[0])
        for row in rows:
            writer.writerow("NaN" if isinstance(cell, float) and math.isnan(cell) else cell for cell in row.values())
        return text.getvalue().encode()


def open_source(feed: Feed, database: str, servers: Servers, directory: Path, cleanup: ExitStack) -> Source:
    """`directory` does not exist yet."""
    if feed.has_files:
        return FileSource(feed, directory)
    if feed.transport is Transport.MQTT_SUBSCRIBER:
        return MqttBroker(feed, directory, cleanup)
    if feed.transport is Transport.MQTT_LISTENER:
        port = reserve_port(cleanup)
        return MqttSource(feed, port, ["--listen", f"mqtt://{HOST}:{port}"], cleanup)
    if feed.transport is Transport.HTTP:
        return HttpSource(feed, database, cleanup)
    return NatsSource(feed, servers, cleanup)
