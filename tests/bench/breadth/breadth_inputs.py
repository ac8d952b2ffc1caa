"""The inputs. The seed chooses their shapes as well as their values."""

import json
import random
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path

PHOTO_BYTES = 3_000_000
START = datetime(2026, 3, 1)


def make_sensor(chance: random.Random) -> Callable[[], float]:
    level, spread, digits = chance.choice([1, 20, 1000]), chance.choice([0.1, 5]), chance.randint(1, 3)
    return lambda: round(chance.gauss(level, spread), digits)


def column_names(count: int) -> list[str]:
    return ["time"] + [f"channel_{number}" for number in range(1, count)]


def csv_text(chance: random.Random, rows: int, columns: int) -> str:
    sensors = [make_sensor(chance) for _ in range(columns - 1)]
    step = timedelta(seconds=chance.choice([1, 10, 60]))
    lines = [",".join(column_names(columns))]
    lines += [",".join([str(START + row * step), *(str(read()) for read in sensors)]) for row in range(rows)]
    return "\n".join(lines) + "\n"


def readings(chance: random.Random, count: int, words: int = 0) -> list[str]:
    """JSON messages of five devices. `words` of them have a word for their voltage."""
    voltage = make_sensor(chance)
    others = {
        name: make_sensor(chance) for name in chance.sample(["temp", "rssi", "flow", "level"], chance.randint(1, 4))
    }
    broken = set(chance.sample(range(count), words))
    messages = []
    for number in range(count):
        fields = {"device": f"pump-{number % 5}", "number": number, "voltage": "ERR" if number in broken else voltage()}
        messages.append(json.dumps(fields | {name: read() for name, read in others.items()}, separators=(",", ":")))
    return messages


def log_lines(chance: random.Random, count: int) -> list[str]:
    words = ["pump", "valve", "opened", "closed", "pressure", "retry", "timeout", "modbus", "ok", "slave"]
    length = chance.randint(6, 14)
    return [
        f"{START + timedelta(seconds=number)} INFO [{number}] {' '.join(chance.choices(words, k=length))}"
        for number in range(count)
    ]


def write_photos(chance: random.Random, directory: Path, count: int) -> None:
    directory.mkdir()
    for number in range(count):
        (directory / f"IMG_{number:04}.JPG").write_bytes(
            chance.randbytes(round(PHOTO_BYTES * chance.uniform(0.8, 1.2)))
        )
