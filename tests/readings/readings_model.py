"""The terms that the generator, the sources and the checks share. Times are in nanoseconds since 1970."""

import json
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import Enum
from typing import Any
from zoneinfo import ZoneInfo

MICROSECOND = 10**3
MILLISECOND = 10**6
SECOND = 10**9
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
EPOCH = datetime.fromtimestamp(0, UTC)
JAMMED = "jammed"  # a table that upserts rejects a payload with this word, until its owner repairs it


def instant_of(moment: datetime) -> int:
    return (moment - EPOCH) // timedelta(microseconds=1) * MICROSECOND


def moment_of(instant: int, zone: str = "UTC") -> datetime:
    return (EPOCH + timedelta(microseconds=instant // MICROSECOND)).astimezone(ZoneInfo(zone))


def time_text(instant: int) -> str:
    return f"{moment_of(instant):%F %T}.{instant % SECOND:09}Z"


@dataclass(frozen=True)
class TimeStyle:
    """How a sender writes its own time."""

    name: str
    precision: int
    pattern: str | None = None  # for strftime; otherwise it is a Unix time, or ISO 8601 with an offset
    is_unix: bool = False
    needs_format: bool = False

    @property
    def is_local(self) -> bool:
        return self.pattern is not None

    def write(self, instant: int, zone: str) -> str | int:
        if self.is_unix:
            return instant // self.precision
        moment = moment_of(instant, zone)
        if self.pattern:
            return moment.strftime(self.pattern)
        digits = {SECOND: "seconds", MILLISECOND: "milliseconds", MICROSECOND: "microseconds"}
        return moment.isoformat(timespec=digits[self.precision])


LOCAL_ISO = TimeStyle("local ISO 8601", SECOND, "%Y-%m-%dT%H:%M:%S")
LOCAL_SPACED = TimeStyle("local with a space", SECOND, "%Y-%m-%d %H:%M:%S")
LOCAL_DOTTED = TimeStyle("local with dots", SECOND, "%d.%m.%Y %H:%M:%S", needs_format=True)
OFFSET_SECONDS = TimeStyle("seconds with an offset", SECOND)
OFFSET_MILLISECONDS = TimeStyle("milliseconds with an offset", MILLISECOND)
OFFSET_MICROSECONDS = TimeStyle("microseconds with an offset", MICROSECOND)
UNIX_SECONDS = TimeStyle("Unix seconds", SECOND, is_unix=True)
UNIX_MILLISECONDS = TimeStyle("Unix milliseconds", MILLISECOND, is_unix=True)


class Mistake(Enum):
    """What the owner gets wrong at first, and corrects later."""

    NO_ZONE = "no zone"
    WRONG_ZONE = "a wrong zone"
    WRONG_FORMAT = "a wrong format"


@dataclass(frozen=True)
class Timing:
    """The field or column with a source's own times."""

    name: str
    style: TimeStyle
    zone: str
    mistake: Mistake | None


class Transport(Enum):
    HTTP = "HTTP"
    MQTT_LISTENER = "MQTT listener"
    MQTT_SUBSCRIBER = "MQTT subscriber"
    NATS_LISTENER = "NATS listener"
    NATS_STREAM = "NATS stream"
    DROPPED = "dropped files"
    FOLLOWED = "followed files"


class Store(Enum):
    INFLUXDB = "influxdb"
    VICTORIA_METRICS = "victoriametrics"
    POSTGRES = "postgres"
    MARIADB = "mariadb"
    THINGSBOARD = "thingsboard"

    @property
    def has_points(self) -> bool:
        return self in (Store.INFLUXDB, Store.VICTORIA_METRICS)

    @property
    def is_sql(self) -> bool:
        return self in (Store.POSTGRES, Store.MARIADB)


@dataclass(frozen=True)
class Feed:
    """One source of the device, and what becomes of its readings."""

    name: str  # of the source, and the first word of its messages' subjects; no other seed has it
    transport: Transport
    timing: Timing | None
    has_rows: bool  # CSV files, as opposed to lines or messages
    has_one_logger: bool
    store: Store
    maps_fields: bool  # a SQL table has columns for fields, so every payload must be JSON
    upserts: bool = False  # it has one row for each subject

    @property
    def has_files(self) -> bool:
        return self.transport in (Transport.DROPPED, Transport.FOLLOWED)

    @property
    def is_mqtt(self) -> bool:
        return self.transport in (Transport.MQTT_LISTENER, Transport.MQTT_SUBSCRIBER)

    @property
    def has_local_times(self) -> bool:
        return self.timing is not None and self.timing.style.is_local

    @property
    def mistake(self) -> Mistake | None:
        return self.timing.mistake if self.timing else None

    def __str__(self) -> str:
        parts = [self.transport.value]
        parts += ["CSV" if self.has_rows else "lines"] if self.has_files else []
        parts += ["one logger"] if self.has_one_logger else []
        parts += [f"{self.timing.style.name} in {self.timing.zone}"] if self.timing else []
        parts += ["upserts"] if self.upserts else []
        parts += [self.mistake.value] if self.mistake else []
        return f"{self.name} ({', '.join(parts)})"


@dataclass(frozen=True)
class Word:
    """A payload that is text without quotes."""

    text: str


@dataclass(frozen=True)
class Line:
    """A producer's own line protocol. Its names need no escapes."""

    measurement: str
    tags: dict[str, str]
    fields: dict[str, float]
    timestamp: int | None = None
    ending: str = ""  # further text, which is no reading


@dataclass
class Reading:
    """What a sensor has measured, and so what its owner must find."""

    value: Any  # a JSON value, a Word or a Line
    device: str  # the second word of its topic
    file: str
    own_time: int | None = None  # without it, the reading has its time of receipt
    precision: int = SECOND
    may_have_receipt: bool = False  # instead of its own time
    stamp: dict[str, str | int] = field(default_factory=dict)  # the members or cells that state a time
    query: dict[str, str] = field(default_factory=dict)
    is_retained: bool = False
    # It was received between these times.
    sent_at: int = 0
    stored_by: int = 0

    def payload(self) -> str:
        match self.value:
            case Word(text):
                return text
            case Line(measurement, tags, fields, timestamp, ending):
                series = ",".join([measurement, *(f"{name}={value}" for name, value in tags.items())])
                values = ",".join(f"{name}={value}" for name, value in fields.items())
                return f"{series} {values}{'' if timestamp is None else f' {timestamp}'}{ending}"
        value = {**self.stamp, **self.value} if self.stamp else self.value
        return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
