"""What the manual promises about options, keys and names. No other file of the test depends on their spelling."""

import math
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

from readings_model import Feed, Line, Mistake, Reading, Word

# Each name, and the values that are right for it. None stands for its absence.
Choices = dict[str, tuple[Any, ...]]

ZONE_OPTION = "--time-zone"
ZONE_KEY = "time_zone"
FORMAT_KEY = "time_format"
WRONG_ZONE = "Asia/Tokyo"
WRONG_FORMAT = "%m/%d/%Y %H:%M:%S"
USUAL_TIME_NAMES = ("time", "Time", "timestamp", "ts")  # of a message that has waited at a broker
LARGEST_EXACT_FLOAT = 2**53
LONGEST_CSV_INTEGER = 15  # digits
TEXT_SUFFIX = "_str"
BOOLEAN_SUFFIX = "_bool"
SWITCH_WORDS = {"ON": 1, "OFF": 0}


def time_options(feed: Feed) -> list[str]:
    """The options of `init` and `add`, with the owner's mistake."""
    timing = feed.timing
    if not timing:
        return []
    options = ["--time-column" if feed.has_rows else "--time-field", timing.name]
    if timing.style.needs_format:
        pattern = WRONG_FORMAT if feed.mistake is Mistake.WRONG_FORMAT else str(timing.style.pattern)
        options += ["--time-format", pattern]
    if timing.style.is_local and feed.mistake is not Mistake.NO_ZONE:
        options += [ZONE_OPTION, WRONG_ZONE if feed.mistake is Mistake.WRONG_ZONE else timing.zone]
    return options


def logger_options(feed: Feed) -> list[str]:
    return ["--loggers", "one"] if feed.has_one_logger else []


def corrected(configuration: str, feed: Feed) -> str:
    """The configuration without the feed's mistake."""
    assert feed.timing
    if feed.mistake is Mistake.NO_ZONE and feed.has_rows:
        return configuration.replace("\ncsv = {", f'\ncsv = {{ {ZONE_KEY} = "{feed.timing.zone}",', 1)
    if feed.mistake is Mistake.NO_ZONE:
        name = f'[[source]]\nname = "{feed.name}"\n'
        return configuration.replace(name, f'{name}{ZONE_KEY} = "{feed.timing.zone}"\n')
    if feed.mistake is Mistake.WRONG_ZONE:
        return configuration.replace(WRONG_ZONE, feed.timing.zone)
    return configuration.replace(WRONG_FORMAT, str(feed.timing.style.pattern))


def is_explained(feed: Feed, status: dict[str, Any]) -> bool:
    """Whether the device's status tells the owner what holds the feed's readings back."""
    if feed.mistake is Mistake.WRONG_FORMAT and not feed.has_rows:
        return any(alert["code"] == "quarantine" for alert in status["attention"])
    key = ZONE_KEY if feed.mistake is Mistake.NO_ZONE else FORMAT_KEY
    return any(key in alert["text"] for alert in status["attention"])


def subject(feed: Feed, reading: Reading) -> str:
    if feed.has_files:
        return f"files.{feed.name}"
    return f"{feed.name}.{reading.device.replace(' ', '%20').replace('.', '//')}"


def file_origin(feed: Feed, reading: Reading) -> dict[str, str]:
    """As a tag, a column, or a key beside the values."""
    return {"file": reading.file} if feed.has_files and not feed.has_one_logger else {}


def row_origin(site: str, feed: Feed, reading: Reading) -> dict[str, str]:
    """The columns that are not NULL. `device` has the source `{2}`."""
    device = feed.name if feed.has_files else reading.device
    query = {"query": urlencode(reading.query)} if reading.query else {}
    return {"site": site, "subject": subject(feed, reading), "device": device, **file_origin(feed, reading), **query}


ROW_ORIGIN_COLUMNS = ("site", "subject", "device", "file", "query")


def point_series(site: str, feed: Feed, reading: Reading) -> tuple[str, dict[str, str]]:
    """The measurement and the tags."""
    if isinstance(reading.value, Line):
        return reading.value.measurement, reading.value.tags
    tags = {"site": site, "subject": subject(feed, reading), **file_origin(feed, reading), **reading.query}
    return tags["subject"].partition(".")[0], tags


def value_of(feed: Feed, reading: Reading) -> Any:
    """The reading as JSON has it, in which NaN is a null. The cells of a CSV file have no types of their own."""

    def convert(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: convert(member) for name, member in value.items()}
        if isinstance(value, float) and math.isnan(value):
            return None
        is_long = isinstance(value, int) and len(str(abs(value))) > LONGEST_CSV_INTEGER
        return str(value) if feed.has_rows and is_long else value

    return convert(reading.value)


def leaves(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict | list):
        for name, member in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(member, (*path, str(name)))
    elif value is not None:
        yield "_".join(path) or "value", value


def point_fields(value: Any) -> Choices:
    if isinstance(value, Line):
        return {name: (number,) for name, number in value.fields.items()}
    fields: Choices = {}
    if isinstance(value, bool):
        fields["value"] = (int(value),)
    elif isinstance(value, Word) and value.text in SWITCH_WORDS:
        fields["value"] = (SWITCH_WORDS[value.text],)
    for name, leaf in leaves(value.text if isinstance(value, Word) else value):
        if isinstance(leaf, bool):
            fields[name + BOOLEAN_SUFFIX] = (leaf,)
        elif isinstance(leaf, str):
            fields[name + TEXT_SUFFIX] = (leaf.replace("\n", "\\n"),)
        elif isinstance(leaf, int) and abs(leaf) > LARGEST_EXACT_FLOAT:
            fields |= {name + TEXT_SUFFIX: (str(leaf),), name: (float(leaf), None)}
        else:
            fields[name + "_" * name.endswith((TEXT_SUFFIX, BOOLEAN_SUFFIX))] = (leaf,)
    return fields


def telemetry(feed: Feed, reading: Reading) -> dict[str, Any]:
    """ThingsBoard's keys and values."""
    value = value_of(feed, reading)
    return value if isinstance(value, dict) else {subject(feed, reading): value}


def states_a_time(name: str) -> bool:
    """Whether a field or key stems from a payload's time, which a point may keep or drop."""
    return name.rpartition("/")[2].removesuffix(TEXT_SUFFIX).rstrip("_") in USUAL_TIME_NAMES
