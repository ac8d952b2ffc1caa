"""Compares what a destination holds with what was sent."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

from readings_contract import subject
from readings_destinations import Destination, Entry, Shape
from readings_inputs import Sender
from readings_model import MICROSECOND, MILLISECOND, Reading, time_text

FILE_CLOCK_LAG = 50 * MILLISECOND  # the kernel dates files by its last tick, which is late on a busy machine


class Check(Enum):
    MISSING = "missing"
    REPEATED = "repeated"
    INVENTED = "invented"
    VALUES = "values"
    TIME = "time"
    ORIGIN = "origin"
    ORDER = "order"
    STATE = "state"  # a subject does not end with its newest reading
    ALERT = "alert"  # readings are held back, and the status does not say why
    STUCK = "stuck"
    SETUP = "setup"  # a command has failed, or should have


# The ways in which an entry can differ from a reading and still be taken for it, the most likely first.
NEAR_MISSES = ([Check.TIME], [Check.ORIGIN], [Check.TIME, Check.ORIGIN], [Check.VALUES], [Check.VALUES, Check.ORIGIN])


@dataclass(frozen=True)
class Fault:
    check: Check
    kind: str  # of the input, if one is to blame
    text: str


@dataclass
class Expected:
    sender: Sender
    reading: Reading
    shape: Shape
    spans: list[range]  # of the right times
    found: Entry | None = None

    def differences(self, entry: Entry) -> list[Check]:
        choices = self.shape.values
        has_values = all(
            any(is_same(entry.values.get(name), right) for right in choices.get(name, [None]))
            for name in {*choices, *entry.values}
        )
        aspects = {
            Check.VALUES: has_values,
            Check.TIME: any(entry.time in span for span in self.spans),
            Check.ORIGIN: entry.origin in (self.shape.origin, self.shape.origin | self.shape.allowed_origin),
        }
        return [check for check, is_right in aspects.items() if not is_right]

    def fault(self, check: Check, entry: Entry | None = None) -> Fault:
        values = {name: right[0] for name, right in self.shape.values.items() if right[0] is not None}
        times = " or ".join(f"{time_text(span[0])} to {time_text(span[-1])}" for span in self.spans)
        text = f"sent {self.reading.payload()!r} by {self.sender.feed.name}\n"
        text += f"expected {self.shape.origin} {values} at {times}"
        return Fault(check, self.sender.kind, f"{text}\nfound {entry_text(entry)}" if entry else text)


def is_same(found: Any, right: Any) -> bool:
    return bool(found == right) and isinstance(found, bool) == isinstance(right, bool)


def entry_text(entry: Entry) -> str:
    return f"{entry.origin} {entry.values} at {time_text(entry.time)}"


def right_times(destination: Destination, reading: Reading, sender: Sender, neighbours: list[Reading]) -> list[range]:
    """`neighbours` are all readings of its source."""
    spans = []
    spread = MILLISECOND if destination.spreads_bursts else 0  # for each further reading of a burst
    if reading.own_time is not None:
        may_move = destination.moves_own_times and reading.precision > max(MICROSECOND, destination.resolution)
        others = sum(other.own_time == reading.own_time for other in neighbours) - 1
        reach = max(reading.precision - 1 if may_move else 0, others * spread)
        spans.append((reading.own_time - reach, reading.own_time + reach))
    if reading.own_time is None or reading.may_have_receipt:
        early = FILE_CLOCK_LAG if sender.feed.has_files else MILLISECOND
        spans.append((reading.sent_at - early, reading.stored_by + MILLISECOND + len(neighbours) * spread))
    return [range(first - first % destination.resolution, last + 1) for first, last in spans]


def expectations(destination: Destination, senders: Sequence[Sender]) -> Iterator[Expected]:
    by_source: dict[str, list[Reading]] = {}
    for sender in senders:
        for reading in sender.readings:
            by_source.setdefault(sender.feed.name, []).append(reading)
    for sender in senders:
        for reading in sender.readings:
            spans = right_times(destination, reading, sender, by_source[sender.feed.name])
            yield from (Expected(sender, reading, shape, spans) for shape in destination.shapes(sender.feed, reading))


def disorder(expected: list[Expected]) -> Iterator[Fault]:
    """Of two live messages with one subject and the same own time, or none, the later must have the later time."""
    latest: dict[tuple[str, int | None], Expected] = {}
    for one in expected:
        if one.found is None or one.sender.feed.has_files:
            continue
        group = subject(one.sender.feed, one.reading), one.reading.own_time
        previous = latest.get(group)
        if previous and previous.found and previous.reading is not one.reading:
            if previous.found.time >= one.found.time:
                fault = one.fault(Check.ORDER, one.found)
                yield Fault(fault.check, fault.kind, f"{fault.text}\nits predecessor is {entry_text(previous.found)}")
        latest[group] = one


def newest_of_each_subject(expected: list[Expected]) -> list[Expected]:
    """A stable sort keeps the order of readings that were sent together."""
    in_order = sorted(expected, key=lambda one: one.reading.sent_at)
    newest = {subject(one.sender.feed, one.reading): one.reading for one in in_order}
    return [one for one in expected if newest[subject(one.sender.feed, one.reading)] is one.reading]


def stale_states(destination: Destination, expected: list[Expected]) -> Iterator[Fault]:
    for one in newest_of_each_subject([one for one in expected if one.sender.kind == "states"]):
        for key in one.shape.values:
            if (last := destination.last_arrived.get(key)) and one.differences(last):
                yield one.fault(Check.STATE, last)


def judge(destination: Destination, senders: Sequence[Sender], may_be_held: bool = False) -> list[Fault]:
    """With `may_be_held`, readings may be missing, but whatever has arrived must be right."""
    entries = sorted(destination.read(), key=lambda entry: entry.time)
    expected = list(expectations(destination, senders))
    if any(sender.feed.upserts for sender in senders):
        expected = newest_of_each_subject(expected)
    spare = entries.copy()

    def take(one: Expected, wrong: list[Check]) -> Entry | None:
        place = next((place for place, entry in enumerate(spare) if one.differences(entry) == wrong), None)
        return None if place is None else spare.pop(place)

    for one in expected:
        one.found = take(one, [])
        if not one.found and destination.merges_equal_entries:
            one.found = next((entry for entry in entries if not one.differences(entry)), None)
    faults = list(disorder(expected)) if destination.keeps_order else []
    faults += stale_states(destination, expected)
    # Whatever is left is a fault. The rest only chooses its name.
    unmatched = [one for one in expected if not one.found]
    for wrong in NEAR_MISSES:
        for one in unmatched.copy():
            if entry := take(one, wrong):
                faults += [one.fault(check, entry) for check in wrong]
                unmatched = [other for other in unmatched if other is not one]
    faults += [] if may_be_held else [one.fault(Check.MISSING) for one in unmatched]
    for entry in spare:
        twin = next((one for one in expected if Check.VALUES not in one.differences(entry)), None)
        faults.append(twin.fault(Check.REPEATED, entry) if twin else Fault(Check.INVENTED, "", entry_text(entry)))
    return faults
