"""What devices send. To add a kind of input, write one function with the decorator `kind`.

The function sends readings, and yields the phase in which it wants to continue. Its first yield precedes all sending.
"""

import math
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum
from random import Random
from typing import Any

from readings_contract import USUAL_TIME_NAMES
from readings_model import (
    DAY,
    HOUR,
    LOCAL_ISO,
    MICROSECOND,
    MILLISECOND,
    MINUTE,
    OFFSET_MILLISECONDS,
    OFFSET_SECONDS,
    SECOND,
    UNIX_MILLISECONDS,
    Feed,
    Line,
    Mistake,
    Reading,
    Store,
    Transport,
    Word,
    instant_of,
    moment_of,
)
from readings_sources import FileSource, Source

ZONES = ("Europe/Berlin", "America/New_York", "Australia/Sydney")
TEXTS = (
    'the "north" gate',
    "motor hot\nrestarting",
    "see\nboiler pressure=99\nlater",
    "a=1,b=2 c",
    "C:\\logs\\",
    'ends with \\"',
    "Kühlraum 4 °C 温度",
    "it's'); --",
)


class Phase(Enum):
    BEFORE_START = 0
    FIRST_RUN = 1
    STOPPED = 2  # the device has been killed
    SECOND_RUN = 3
    REJECTED = 4  # whenever a rejected record waits for a good one; a kind that asks for this also causes a requeue
    # These occur only if a kind asks for them, after all earlier readings have arrived and the device has stopped.
    BEFORE_SYNC = 5  # each time, `sync` follows
    RESTARTED = 6


RUNS = (Phase.FIRST_RUN, Phase.SECOND_RUN)
Script = Iterator[Phase]


class Sender:
    """One sensor or logger. It has its own subject, file and days, unless its kind says otherwise."""

    def __init__(self, kind: str, number: int, source: Source, dice: Random) -> None:
        self.kind = kind
        self.number = number
        self.source = source
        self.feed = source.feed
        self.dice = dice
        self.readings: list[Reading] = []  # each must arrive once
        self.count = 0
        self.clock = instant_of(datetime(2024, 1, 1, tzinfo=UTC)) + 2 * DAY * number

    def tick(self) -> int:
        """Advances the sender's own clock, and returns a time that has all digits of the feed's style."""
        precision = self.feed.timing.style.precision if self.feed.timing else SECOND
        self.clock += self.dice.randint(2, 600) * SECOND
        fraction = self.dice.randint(1, 999) * MILLISECOND + self.dice.randint(1, 999) * MICROSECOND
        return self.clock + fraction // precision * precision

    def measure(self) -> float:
        """No other call in this seed returns the same number."""
        self.count += 1
        return 1000 * (self.number + 1) + self.count + self.dice.randint(1, 7) / 8

    def bare(self, value: Any, device: str = "") -> Reading:
        suffix = "csv" if self.feed.has_rows else "log"
        return Reading(value, f"{device or 'pump'}{self.number}", f"{device or 'logger'}{self.number}.{suffix}")

    def object(self, fields: dict[str, Any] | None = None, device: str = "", at: int | None = None) -> Reading:
        """A message or row with these fields and a unique `n`. `at` is its time, if the feed has own times."""
        fields = {"n": self.measure(), **(fields or {"temp": self.dice.randint(-200, 400) / 8})}
        if self.feed.store is Store.THINGSBOARD and self.feed.has_files:  # its loggers share the keys without FILE/
            fields = {f"{name}{device}{self.number}": value for name, value in fields.items()}
        reading = self.bare(fields, device)
        if timing := self.feed.timing:
            reading.own_time = self.tick() if at is None else at
            reading.precision = timing.style.precision
            reading.stamp = {timing.name: timing.style.write(reading.own_time, timing.zone)}
        return reading

    def send(self, readings: Sequence[Reading], repeats: Sequence[Reading] = ()) -> None:
        """Sends both at once. The repeats come first, and must add nothing at the destination."""
        now = time.time_ns()
        for reading in readings:
            reading.sent_at = now
        self.readings += readings
        self.source.send([*repeats, *readings])

    def some(self, most: int = 4) -> range:
        return range(self.dice.randint(2, most))


@dataclass(frozen=True)
class Kind:
    name: str
    suits: Callable[[Feed], bool]
    script: Callable[[Sender], Script]
    weight: int


KINDS: list[Kind] = []


def kind(suits: Callable[[Feed], bool], weight: int = 1) -> Callable[[Callable[[Sender], Script]], None]:
    """A kind that suits few feeds needs a higher weight, to be drawn as often as the others."""
    return lambda script: KINDS.append(Kind(script.__name__, suits, script, weight))


def always(feed: Feed) -> bool:
    return True


def takes_bare_values(feed: Feed) -> bool:
    return not (feed.timing or feed.has_rows or feed.maps_fields)


def takes_lines(feed: Feed) -> bool:
    return takes_bare_values(feed) and feed.store.has_points


def has_coarse_times(feed: Feed) -> bool:
    return feed.timing is not None and feed.timing.style.precision > MICROSECOND


def knows_rows_again(feed: Feed) -> bool:
    return feed.has_files and feed.timing is not None


def is_plain_subscriber(feed: Feed) -> bool:
    return feed.transport is Transport.MQTT_SUBSCRIBER and not feed.timing


def now_in_milliseconds() -> int:
    """Returns once the next millisecond has begun, so that the result lies after all that has happened."""
    instant = (time.time_ns() // MILLISECOND + 1) * MILLISECOND
    while time.time_ns() < instant:
        pass
    return instant


def change_of_clock(zone: str, year: int, forward: bool) -> int:
    start = instant_of(datetime(year, 1, 1, tzinfo=UTC))

    def shift(begin: int, end: int) -> int:
        before, after = (moment_of(instant, zone).utcoffset() for instant in (begin, end))
        assert before is not None and after is not None
        return (after > before) - (after < before)

    wanted = 1 if forward else -1
    day = next(day for day in range(start, start + 365 * DAY, DAY) if shift(day, day + DAY) == wanted)
    return next(hour for hour in range(day, day + DAY, HOUR) if shift(hour, hour + HOUR)) + HOUR


@kind(always)
def steady(sender: Sender) -> Script:
    for phase in RUNS:
        yield phase
        sender.send([sender.object()])


@kind(always, 2)
def burst(sender: Sender) -> Script:
    for phase in RUNS:
        yield phase
        sender.send([sender.object() for _ in sender.some(15)])


@kind(takes_bare_values)
def bare_numbers(sender: Sender) -> Script:
    for phase in RUNS:
        yield phase
        sender.send([sender.bare(sender.measure(), sender.dice.choice(["temp", "hum"])) for _ in sender.some()])


@kind(lambda feed: takes_bare_values(feed) and feed.store is not Store.THINGSBOARD, 2)
def words(sender: Sender) -> Script:
    choices = [Word("ON"), Word("OFF"), Word("ON"), Word("OFF"), Word("online"), Word("door open"), True, False, "idle"]
    for phase in RUNS:
        yield phase
        sender.send([sender.bare(sender.dice.choice(choices)) for _ in sender.some(6)])


@kind(always)
def changing_types(sender: Sender) -> Script:
    """Two sensors share a measurement, and disagree about a field's type."""
    states = [1.5, "--", "restore", 7] + ([] if sender.feed.has_rows else [True, False, "12", None])
    for phase in RUNS:
        yield phase
        for device in ("plug", "lamp"):
            sender.send([sender.object({"state": state}, device) for state in sender.dice.sample(states, 2)])


@kind(lambda feed: not feed.has_rows)
def nested_names(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    sender.send([sender.object({"air": {"temp": sender.measure()}, "cells": [3.25, 3.5]}) for _ in sender.some()])


@kind(always)
def odd_names(sender: Sender) -> Script:
    names = ("Max. power(W)", "a,b=c", "count_str", "open_bool")
    yield sender.dice.choice(RUNS)
    sender.send([sender.object({name: sender.measure() for name in names}) for _ in sender.some()])


@kind(always)
def texts(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    sender.send([sender.object({"note": text, "temp": sender.measure()}) for text in sender.dice.sample(TEXTS, 4)])


# VictoriaMetrics stores no text, and rounds all samples of a series to the digits of its largest.
@kind(lambda feed: feed.store is not Store.VICTORIA_METRICS)
def huge_numbers(sender: Sender) -> Script:
    serials = [8944501234567890123, 2**53 + 1, -(2**53) - 3, 2**64 + 5, 123456789012]
    yield sender.dice.choice(RUNS)
    sender.send([sender.object({"serial": serial}) for serial in sender.dice.sample(serials, 3)])


@kind(lambda feed: feed.has_rows or feed.store is not Store.THINGSBOARD)
def not_a_number(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    sender.send([sender.object({"temp": temp, "battery": 60}) for temp in (21.5, math.nan, 22.5)])


@kind(lambda feed: feed.is_mqtt)
def spelled_topics(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    sender.send([sender.object(device=device) for device in ("Living Room ", "Tank 1.")])


@kind(lambda feed: feed.transport is Transport.HTTP and feed.store is not Store.THINGSBOARD, 4)
def queries(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    choices: tuple[dict[str, str], ...] = ({"sensor": "7"}, {"sensor": "8", "room": "cold store"}, {})
    sender.send([replace(sender.object(), query=query) for query in choices])


@kind(has_coarse_times, 3)
def equal_times(sender: Sender) -> Script:
    """A radio receiver reports all its sensors under one subject. One time continues through every kind of restart."""
    feed = sender.feed
    late, instant = sender.tick(), sender.tick()
    for phase in (*RUNS, *[Phase.BEFORE_SYNC] * 2 * feed.has_files, Phase.RESTARTED):
        yield phase
        if phase not in RUNS and feed.mistake:
            late, instant = sender.tick(), sender.tick()  # a correction of the time keys begins new groups
        times = [instant for _ in sender.some()] + [late, instant] * sender.dice.randint(0, 1)
        readings = [sender.object(at=at) for at in times]
        if feed.transport is Transport.FOLLOWED and not feed.mistake:  # an equal row is another reading
            readings.append(replace((sender.readings or readings)[0]))
        may_repeat = phase is Phase.RESTARTED and not (feed.has_files or feed.store.is_sql or feed.mistake)
        sender.send(readings, repeats=sender.readings[-1:] * may_repeat)


@kind(lambda feed: feed.timing is not None and not feed.has_files and not feed.store.is_sql, 2)
def repeated_message(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    first = sender.object()
    sender.send([first])
    sender.send([sender.object()], repeats=[first])


@kind(lambda feed: feed.has_local_times, 2)
def spring(sender: Sender) -> Script:
    assert sender.feed.timing
    change = change_of_clock(sender.feed.timing.zone, 2025, forward=True) + sender.number * SECOND
    yield sender.dice.choice(RUNS)
    sender.send([sender.object(at=change + minutes * MINUTE) for minutes in (-61, -1, 0, 59, 61)])


@kind(lambda feed: feed.has_local_times and feed.has_rows, 4)
def autumn_rows(sender: Sender) -> Script:
    """The order of the rows tells the two passes of the repeated hour apart."""
    assert sender.feed.timing
    change = change_of_clock(sender.feed.timing.zone, 2025, forward=False) + sender.number * SECOND
    rows = [sender.object(at=change + minutes * MINUTE) for minutes in range(-80, 81, 20)]
    cut = sender.dice.randint(2, len(rows)) if sender.feed.transport is Transport.FOLLOWED else len(rows)
    for phase, part in zip(RUNS, (rows[:cut], rows[cut:])):
        yield phase
        sender.send(part)


@kind(lambda feed: feed.has_local_times and not feed.has_files, 2)
def autumn_messages(sender: Sender) -> Script:
    """The times around the repeated hour are certain. One within it would be quarantined, so far from its receipt."""
    assert sender.feed.timing
    is_coming = sender.dice.random() < 0.5 and sender.feed.store is not Store.VICTORIA_METRICS  # it drops the future
    year = datetime.now(UTC).year + 1 if is_coming else 2025
    change = change_of_clock(sender.feed.timing.zone, year, forward=False) + sender.number * SECOND
    yield sender.dice.choice(RUNS)
    sender.send([sender.object(at=change + minutes * MINUTE) for minutes in (-62, -61, 60)])


@kind(lambda feed: feed.has_local_times and feed.mistake is not Mistake.WRONG_FORMAT, 2)
def no_clock(sender: Sender) -> Script:
    """A plug restarts twice without NTP, and counts from its local midnight of 1970 each time."""
    timing = sender.feed.timing
    assert timing
    for phase in RUNS:
        yield phase
        stamp = {timing.name: timing.style.write(3 * SECOND, "UTC")}
        sender.send([replace(sender.object(), own_time=None, stamp=stamp), sender.object()])


@kind(takes_lines, 2)
def untimed_lines(sender: Sender) -> Script:
    query = {"precision": sender.dice.choice(["s", "ms", "u", "ns"])} if sender.dice.random() < 0.5 else {}
    for phase in RUNS:
        yield phase
        lines = [Line("level", {"well": str(sender.number)}, {"m": sender.measure()}) for _ in sender.some(10)]
        sender.send([replace(sender.bare(line), query=query) for line in lines])


@kind(lambda feed: takes_lines(feed) and feed.store is Store.INFLUXDB and feed.is_mqtt, 4)
def half_refused_lines(sender: Sender) -> Script:
    """InfluxDB stores a message's good line, and rejects the message. It is quarantined once another is accepted."""

    def line(ending: str = "") -> Reading:
        return sender.bare(Line("level", {"well": str(sender.number)}, {"m": sender.measure()}, ending=ending))

    yield Phase.SECOND_RUN
    sender.send([line("\nlevel m=broken")])
    while True:
        yield Phase.REJECTED
        sender.send([line()])


@kind(takes_lines)
def timed_lines(sender: Sender) -> Script:
    yield sender.dice.choice(RUNS)
    times = [sender.tick() + sender.dice.randrange(SECOND) for _ in sender.some()]
    lines = [Line("flow", {"pipe": str(sender.number)}, {"l": sender.measure(), "bar": 2.5}, at) for at in times]
    sender.send([replace(sender.bare(line), own_time=line.timestamp, precision=1) for line in lines])


@kind(lambda feed: feed.has_files and not feed.has_one_logger and feed.store is not Store.THINGSBOARD, 3)
def two_loggers(sender: Sender) -> Script:
    """Only their files' names tell them apart, and they agree on one row."""
    for phase in RUNS:
        yield phase
        north = [sender.object(device="north") for _ in range(2)]
        south = [sender.object(device="south", at=row.own_time) for row in north]
        south[1].value = north[1].value
        sender.send(north)
        sender.send([replace(row, file=f"field/{row.file}") for row in south])


@kind(lambda feed: feed.transport is Transport.FOLLOWED and feed.mistake is not Mistake.WRONG_FORMAT, 2)
def rotation(sender: Sender) -> Script:
    """Rows that are read from the rotated file still have its first name."""
    assert isinstance(sender.source, FileSource)
    yield Phase.FIRST_RUN
    sender.send([sender.object() for _ in sender.some()])
    yield Phase.STOPPED
    sender.send([sender.object() for _ in sender.some()])
    sender.source.rotate(sender.readings[0].file)
    sender.send([sender.object() for _ in sender.some()])


@kind(knows_rows_again, 4)
def overlapping_exports(sender: Sender) -> Script:
    """Each export has the earlier rows, or the latest ones. Those of a single logger may have a new name."""
    assert isinstance(sender.source, FileSource)
    renames = sender.feed.has_one_logger
    for phase in RUNS:
        yield phase
        times = [sender.tick() for _ in sender.some()]
        times += times[-1:] if has_coarse_times(sender.feed) else []
        rows = [sender.object(at=instant) for instant in times]
        name = f"export{phase.value}-" * renames + rows[0].file
        sender.source.begin_anew(name)
        earlier = [replace(row, file=name) for row in sender.readings[sender.dice.randint(0, 1) :]]
        sender.send([replace(row, file=name) for row in rows], repeats=earlier)


@kind(is_plain_subscriber, 6)
def waited_at_broker(sender: Sender) -> Script:
    """A message that has waited keeps a time from holdfast's absence, if that time needs no zone."""
    yield Phase.STOPPED
    for _ in sender.some():
        style = sender.dice.choice([OFFSET_MILLISECONDS, UNIX_MILLISECONDS])
        instant = now_in_milliseconds()
        stamp = {sender.dice.choice(USUAL_TIME_NAMES): style.write(instant, sender.dice.choice(ZONES))}
        sender.send([replace(sender.object(), own_time=instant, precision=style.precision, stamp=stamp)])
    for useless in (OFFSET_SECONDS.write(3 * SECOND, "UTC"), LOCAL_ISO.write(time.time_ns() - SECOND, "UTC")):
        sender.send([replace(sender.object(device="plug"), stamp={"Time": useless})])


@kind(is_plain_subscriber, 3)
def retained(sender: Sender) -> Script:
    yield Phase.BEFORE_START
    instant = now_in_milliseconds() - HOUR
    stamp = {"time": OFFSET_MILLISECONDS.write(instant, "UTC")}
    sender.send([replace(sender.object(), own_time=instant, precision=MILLISECOND, stamp=stamp, is_retained=True)])


@kind(lambda feed: not feed.timing and not feed.has_files)
def live_with_wrong_clock(sender: Sender) -> Script:
    """The time of receipt is better than a clock that the owner has not named."""
    for phase in RUNS:
        yield phase
        wrong = time.time_ns() + sender.dice.choice([-3, 3]) * HOUR
        sender.send([replace(sender.object(), stamp={"time": OFFSET_SECONDS.write(wrong, "UTC")})])


@kind(lambda feed: not feed.timing and not feed.has_files and feed.store is Store.THINGSBOARD, 2)
def ts_without_values(sender: Sender) -> Script:
    """ThingsBoard ignores such a `ts`, and would date the message by its delivery."""
    yield sender.dice.choice(RUNS)
    readings = [replace(sender.object(), own_time=sender.tick(), may_have_receipt=True) for _ in sender.some(6)]
    sender.send([replace(one, stamp={"ts": (one.own_time or 0) // MILLISECOND}) for one in readings])
