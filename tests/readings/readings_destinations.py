"""For each destination: the options that set it up, what it holds, and what a reading must become there.

holdfast reaches a destination through a relay that can fail. The test reads it directly.
"""

import json
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime
from io import BufferedReader
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import readings_contract as contract
from field_relay import Relay
from readings_contract import Choices
from readings_model import JAMMED, MICROSECOND, MILLISECOND, Feed, Reading, Store, instant_of
from readings_servers import Servers, start_mosquitto
from soak_producers import HOST, MqttProducer, http_request, mqtt_packet, mqtt_string


@dataclass(frozen=True)
class Entry:
    """A row, a point, or one value of a key."""

    origin: dict[str, str]
    values: dict[str, Any]  # without nulls
    time: int


@dataclass(frozen=True)
class Shape:
    """An entry that a reading must become, apart from its time."""

    origin: dict[str, str]
    values: Choices
    allowed_origin: dict[str, str] = field(default_factory=dict)  # true, but not required


class Destination(ABC):
    resolution: int  # of its times
    moves_own_times = True  # within their precision, to keep readings apart
    spreads_bursts = False  # over as many milliseconds as they have readings
    keeps_order = False  # of a subject's live messages, in their times
    merges_equal_entries = False
    # The names of the checks that can fail for a moment, because the server does not show a whole write at once.
    faults_during_writes: tuple[str, ...] = ()
    faults_after_writes: tuple[str, ...] = ()

    def __init__(self, site: str, address: int | str, cleanup: ExitStack) -> None:
        self.site = site
        self.is_behind_gateway = False
        self.last_arrived: dict[str, Entry] = {}  # by key, where the order of arrival is known
        self.link = Relay(address)
        cleanup.callback(self.link.close)

    @abstractmethod
    def options(self) -> list[str]:
        """Those of `init` or `gateway init`."""

    def configure(self, file: Path) -> None:
        """Makes the edits for which `init` has no option."""

    def prepare(self, schema: Callable[[], str]) -> None:
        """Does what the owner must do before the first delivery. `schema` runs `target schema`."""

    def repair(self) -> None:
        """Does what the owner must do before a requeue."""

    @abstractmethod
    def read(self) -> list[Entry]:
        """Everything that the destination holds for this seed."""

    @abstractmethod
    def erase(self) -> None:
        """Deletes the readings, before a refill."""

    @abstractmethod
    def shapes(self, feed: Feed, reading: Reading) -> list[Shape]:
        """What the reading must become."""


def without_times(values: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None and not contract.states_a_time(name)}


class PointStore(Destination):
    def __init__(self, site: str, port: int, cleanup: ExitStack) -> None:
        super().__init__(site, port, cleanup)
        self.port = port

    def options(self) -> list[str]:
        return ["--preset", "influxdb", "--to", f"http://{HOST}:{self.link.port}?db={self.site}"]


class InfluxDb(PointStore):
    resolution = 1
    keeps_order = True
    faults_during_writes = ("VALUES",)  # it stores a point field by field

    def __init__(self, site: str, port: int, cleanup: ExitStack) -> None:
        super().__init__(site, port, cleanup)
        self.create()
        cleanup.callback(self.query, f"DROP DATABASE {site}")

    def create(self) -> None:
        self.query(f"CREATE DATABASE {self.site} WITH SHARD DURATION 5000w")  # each shard costs time

    def query(self, statement: str) -> list[dict[str, Any]]:
        path = "/query?" + urlencode({"db": self.site, "epoch": "ns", "q": statement})
        result = json.loads(http_request(self.port, path, b""))["results"][0]
        if "error" in result:
            raise OSError(f"{statement}: {result['error']}")
        return list(result.get("series", []))

    def read(self) -> list[Entry]:
        # One query for all measurements would give a field the same type in each.
        names = [name for series in self.query("SHOW MEASUREMENTS") for (name,) in series["values"]]
        entries = []
        for name in names:
            for series in self.query(f"SELECT * FROM {json.dumps(name)} GROUP BY *"):
                tags = {tag: value for tag, value in series.get("tags", {}).items() if value}
                for instant, *cells in series["values"]:
                    numbers = [float(cell) if type(cell) is int else cell for cell in cells]
                    values = without_times(dict(zip(series["columns"][1:], numbers)))
                    entries.append(Entry({"measurement": name, **tags}, values, instant))
        return entries

    def erase(self) -> None:
        """DROP SERIES fails in InfluxDB 1.6 while a new shard is being opened."""
        self.query(f"DROP DATABASE {self.site}")
        self.create()

    def shapes(self, feed: Feed, reading: Reading) -> list[Shape]:
        measurement, tags = contract.point_series(self.site, feed, reading)
        return [Shape({"measurement": measurement, **tags}, contract.point_fields(contract.value_of(feed, reading)))]


class VictoriaMetrics(PointStore):
    """Each field is a series of numbers. It keeps all samples of one millisecond, of which equal ones count as one."""

    resolution = MILLISECOND
    merges_equal_entries = True
    faults_after_writes = ("MISSING",)  # new series become searchable within seconds

    def __init__(self, site: str, port: int, cleanup: ExitStack) -> None:
        super().__init__(site, port, cleanup)
        self.erased: Counter[tuple[str, int, float]] = Counter()

    def samples(self) -> Counter[tuple[str, int, float]]:
        http_request(self.port, "/internal/force_flush")
        path = "/api/v1/export?" + urlencode({"match[]": f'{{db="{self.site}"}}', "start": 0, "end": 2**32})
        return Counter(
            (json.dumps(series["metric"], sort_keys=True), instant, value)
            for series in map(json.loads, http_request(self.port, path).splitlines())
            for instant, value in zip(series["timestamps"], series["values"])
        )

    def read(self) -> list[Entry]:
        entries = []
        for metric, instant, value in self.samples() - self.erased:
            labels = json.loads(metric)
            del labels["db"]
            measurement, _, name = labels.pop("__name__").partition("_")
            if not name.endswith(contract.TEXT_SUFFIX) and not contract.states_a_time(name):
                entries.append(Entry({"measurement": measurement, **labels}, {name: value}, instant * MILLISECOND))
        return entries

    def erase(self) -> None:
        """A real deletion would empty the caches that all seeds share."""
        self.erased = self.samples()

    def shapes(self, feed: Feed, reading: Reading) -> list[Shape]:
        """It can store neither text nor all digits of a huge number."""
        measurement, tags = contract.point_series(self.site, feed, reading)
        return [
            Shape({"measurement": measurement, **tags}, {name: (float(choices[0]),)})
            for name, choices in contract.point_fields(contract.value_of(feed, reading)).items()
            if not name.endswith(contract.TEXT_SUFFIX) and None not in choices
        ]


class TelemetryReader(MqttProducer):
    """A subscriber of all topics."""

    client_id = "thingsboard"

    def subscribe(self) -> None:
        with self.connection() as (out, replies):
            out.sendall(mqtt_packet(0x82, b"\0\x01" + mqtt_string("#") + b"\0"))
            self.next_packet(replies)

    def messages(self) -> Iterator[tuple[bytes, bytes]]:
        """The topics and payloads that the broker has taken since the last call."""
        with self.connection() as (out, replies):
            out.sendall(mqtt_packet(0x30, mqtt_string("end")))
            while (body := self.next_packet(replies)) != mqtt_string("end"):
                end = 2 + int.from_bytes(body[:2], "big")
                yield body[2:end], body[end:]

    @staticmethod
    def next_packet(replies: BufferedReader) -> bytes:
        if not replies.read(1):
            raise OSError("Mosquitto closed the connection")
        length = shift = 0
        while (digit := replies.read(1)[0]) >= 128:
            length, shift = length | (digit - 128) << shift, shift + 7
        return replies.read(length | digit << shift)


class ThingsBoard(Destination):
    """Mosquitto, and a model of ThingsBoard's store, which has one value for each key and millisecond."""

    resolution = MILLISECOND
    spreads_bursts = True
    keeps_order = True

    def __init__(self, site: str, directory: Path, cleanup: ExitStack) -> None:
        port = start_mosquitto(directory, cleanup)
        super().__init__(site, port, cleanup)
        self.stored: dict[tuple[str, int], Entry] = {}
        self.reader = TelemetryReader(port)
        cleanup.callback(self.reader.close)
        self.reader.subscribe()

    def options(self) -> list[str]:
        return ["--preset", "thingsboard", "--to", f"mqtt://token@{HOST}:{self.link.port}"]

    def without_site(self, values: dict[str, Any]) -> dict[str, Any]:
        """Behind a gateway, all sites share the device, so each name must begin with its own."""
        prefix = f"{self.site}/" * self.is_behind_gateway
        if not all(name.startswith(prefix) for name in values):
            raise OSError(f"{values} would join the series of other sites")
        return {name.removeprefix(prefix): value for name, value in values.items()}

    def read(self) -> list[Entry]:
        for topic, payload in self.reader.messages():
            message = json.loads(payload)
            if topic != b"v1/devices/me/telemetry" or not isinstance(message, dict):
                raise OSError(f"ThingsBoard would refuse {payload!r} on {topic!r}")
            is_dated = "ts" in message and "values" in message
            instant = message["ts"] if is_dated else time.time_ns() // MILLISECOND
            values = without_times(self.without_site(message["values"] if is_dated else message))
            origin = {"file": values.pop(key) for key in list(values) if key.rpartition("/")[2] == "file"}
            for key, value in values.items():
                self.stored[key, instant] = self.last_arrived[key] = Entry(origin, {key: value}, instant * MILLISECOND)
        return list(self.stored.values())

    def erase(self) -> None:
        self.read()
        self.stored.clear()

    def shapes(self, feed: Feed, reading: Reading) -> list[Shape]:
        values = without_times(contract.telemetry(feed, reading))
        origin = contract.file_origin(feed, reading)
        if origin:
            named = values if isinstance(contract.value_of(feed, reading), dict) else {"value": [*values.values()][0]}
            values |= {f"{reading.file}/{key}": value for key, value in named.items()}
        # No feed has `plain_subject`, because the first source is renamed after `init`.
        if isinstance(contract.value_of(feed, reading), dict):
            topic = f"files/{feed.name}" if feed.has_files else f"{feed.name}/{reading.device}"
            values = {f"{topic}/{key}": value for key, value in values.items()}
        return [Shape(origin, {key: (value,)}) for key, value in values.items()]


@dataclass(frozen=True)
class Column:
    type: str
    path: tuple[str, ...]
    parse: Callable[[str], Any]


FIELD_COLUMNS = {
    "n": Column("double precision", ("n",), float),
    "temp": Column("double precision", ("temp",), float),
    "air_temp": Column("double precision", ("air", "temp"), float),
    "watts": Column("double precision", ("Max. power(W)",), float),
    "note": Column("text", ("note",), str),
    "serial_number": Column("decimal(25)", ("serial",), int),
}


class SqlTable(Destination):
    resolution = MICROSECOND
    moves_own_times = False
    url: str

    def __init__(self, site: str, feed: Feed, socket: str, cleanup: ExitStack) -> None:
        super().__init__(site, socket, cleanup)
        self.columns = FIELD_COLUMNS if feed.maps_fields else {}
        self.upserts = feed.upserts
        self.constraint = f"ALTER TABLE readings ADD CONSTRAINT moves CHECK (payload NOT LIKE '%{JAMMED}%');"
        self.constraint *= feed.upserts

    @abstractmethod
    def run(self, statement: str) -> None:
        """Runs it as the administrator."""

    def configure(self, file: Path) -> None:
        keys = 'mode = "upsert"\neffect_key = ["subject"]\n' * self.upserts
        file.write_text(file.read_text().replace("[[target.table]]\n", f"[[target.table]]\n{keys}"))

    def repair(self) -> None:
        if self.constraint:
            self.run(f"ALTER TABLE {self.site}.readings DROP CONSTRAINT moves")
        self.constraint = ""

    def erase(self) -> None:
        self.run(f"DELETE FROM {self.site}.readings")

    @abstractmethod
    def rows(self) -> list[dict[str, Any]]:
        """Each cell is text or None."""

    def options(self) -> list[str]:
        columns = [f"{name}:{column.type}=field:{'.'.join(column.path)}" for name, column in self.columns.items()]
        options = ["--to", self.url, "--table", "readings", "--column", "device:text={2}"]
        return options + [word for column in columns for word in ("--column", column)]

    def read(self) -> list[Entry]:
        entries = []
        for row in self.rows():
            cells = {name: cell for name, cell in row.items() if cell is not None}
            origin = {name: cells[name] for name in contract.ROW_ORIGIN_COLUMNS if name in cells}
            values = {name: column.parse(cells[name]) for name, column in self.columns.items() if name in cells}
            values["payload"] = cells.get("payload")
            moment = datetime.fromisoformat(cells["recorded_at"])
            entries.append(Entry(origin, values, instant_of(moment.replace(tzinfo=moment.tzinfo or UTC))))
        return entries

    def shapes(self, feed: Feed, reading: Reading) -> list[Shape]:
        value = contract.value_of(feed, reading)
        # A row of a CSV file becomes compact JSON, like the generator's messages.
        values: Choices = {"payload": (Reading(value, "", "", stamp=reading.stamp).payload(),)}
        if not feed.has_rows:
            values["payload"] = (reading.payload(),)
        for name, column in self.columns.items():
            cell = value
            for step in column.path:
                cell = cell.get(step) if cell else None
            values[name] = (None if cell is None else column.parse(cell),)
        # A hub's table has the column even for one logger.
        allowed = {"file": reading.file} if feed.has_files else {}
        return [Shape(contract.row_origin(self.site, feed, reading), values, allowed)]


class PostgresTable(SqlTable):
    """Each seed has a user, and a schema of that name."""

    def __init__(self, site: str, feed: Feed, servers: Servers, cleanup: ExitStack) -> None:
        self.server = servers.postgres()
        super().__init__(site, feed, self.server.socket, cleanup)
        self.url = f"postgres://{site}:unused@{HOST}:{self.link.port}/postgres"

    def prepare(self, schema: Callable[[], str]) -> None:
        user = f"CREATE USER {self.site}; CREATE SCHEMA {self.site}; GRANT USAGE ON SCHEMA {self.site} TO {self.site}"
        refills = f"GRANT UPDATE ON readings TO {self.site}"
        self.server.query(f"{user}; SET search_path = {self.site};\n{schema()}\n{self.constraint}{refills}")

    def rows(self) -> list[dict[str, Any]]:
        lines = self.server.query(f"SELECT to_json(readings) FROM {self.site}.readings").split("\n")[:-1]
        return [json.loads(line, parse_int=str, parse_float=str) for line in lines]

    def run(self, statement: str) -> None:
        self.server.query(statement)


class MariaDbTable(SqlTable):
    """Each seed has a user, and a database of that name."""

    def __init__(self, site: str, feed: Feed, servers: Servers, cleanup: ExitStack) -> None:
        self.server = servers.mariadb()
        super().__init__(site, feed, self.server.socket, cleanup)
        self.url = f"mysql://{site}:secret@{HOST}:{self.link.port}/{site}"

    def prepare(self, schema: Callable[[], str]) -> None:
        user = f"CREATE USER {self.site} IDENTIFIED BY 'secret'; CREATE DATABASE {self.site}; USE {self.site}"
        self.server.query(f"{user};\n{schema()}\n{self.constraint}GRANT UPDATE ON readings TO {self.site}")

    def rows(self) -> list[dict[str, Any]]:
        return self.server.query(f"SET time_zone = '+00:00'; SELECT * FROM {self.site}.readings")

    def run(self, statement: str) -> None:
        self.server.query(statement)


def open_destination(site: str, feed: Feed, servers: Servers, directory: Path, cleanup: ExitStack) -> Destination:
    """`feed` is any of the seed's. `directory` does not exist yet."""
    match feed.store:
        case Store.INFLUXDB:
            return InfluxDb(site, servers.influxdb(), cleanup)
        case Store.VICTORIA_METRICS:
            return VictoriaMetrics(site, servers.victoria_metrics(), cleanup)
        case Store.POSTGRES:
            return PostgresTable(site, feed, servers, cleanup)
        case Store.MARIADB:
            return MariaDbTable(site, feed, servers, cleanup)
        case Store.THINGSBOARD:
            return ThingsBoard(site, directory, cleanup)
