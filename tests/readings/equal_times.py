"""Sends readings with equal times through restarts, `sync` and replays, and counts their points in a real InfluxDB.

Exits with 0 if every case has the right count, and with 77 if InfluxDB is not installed.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path

from field import BUILD, SKIPPED, existing_file
from field_host import reserve_port, wait_until
from readings_destinations import InfluxDb
from readings_hosts import Device
from readings_servers import is_installed, start_influxdb
from soak_producers import HOST, MqttProducer

STUCK_CLOCK = 1790000000
TODAY, YESTERDAY = "2026-09-21", "2026-09-20"
OWN_TIME = 'time = "field:ts"'
CSV = 'split = "csv"\ncsv = { time = "ts", time_zone = "UTC" }'
POINT_TIME = 'point = { time = "field:ts", time_zone = "UTC" }'
SENSOR_TAG = 'point = { tags = { sensor = "field:id" } }'


class Site:
    """A device with one source, and its own database."""

    def __init__(self, name: str, program: Path, directory: Path, influx_port: int, cleanup: ExitStack) -> None:
        self.database = InfluxDb(name, influx_port, cleanup)
        self.url = f"http://{HOST}:{influx_port}/write?db={name}"
        self.device = Device(program, directory / name, cleanup)
        self.port = reserve_port(cleanup)
        self.files = directory / name / "in"
        self.files.mkdir()
        self.device.run("init", ".", "--listen", f"{HOST}:{self.port}", "--to", self.url, *self.device.web_options)
        self.device.take_shortcuts()

    def configure(self, source: str, target: str = "") -> None:
        text = self.device.file.read_text()
        tables = [table for table in text.split("\n[") if not table.startswith(("[source]]", "[target]]", "[route]]"))]
        self.device.file.write_text(
            "\n[".join(tables) + f'\n[[source]]\nname = "in"\n{source}\n'
            f'[[target]]\nname = "up"\ntype = "http"\nurl = "{self.url}"\nbatch = 1000\n{target}\n'
        )

    def listen(self, source: str, target: str = "") -> None:
        self.configure(f'type = "mqtt"\nlisten = "{HOST}:{self.port}"\n{source}', target)
        self.device.start()

    def watch(self, source: str, target: str = "") -> None:
        self.configure(f'type = "directory"\ndirectory = "{self.files}"\nsubject = "m"\n{source}', target)

    def publish(self, messages: Iterable[dict[str, int]], topic: str = "m") -> None:
        producer = MqttProducer(self.port)
        all_messages = [(topic, json.dumps({"ts": STUCK_CLOCK, **message}).encode()) for message in messages]
        for first in range(0, len(all_messages), 200):
            producer.publish(all_messages[first : first + 200])
        producer.close()

    def append(self, name: str, rows: Iterable[tuple[str, int]]) -> None:
        path = self.files / name
        text = "ts,n\n" * (not path.exists()) + "".join(f"{stamp},{number}\n" for stamp, number in rows)
        with open(path, "a") as file:
            file.write(text)

    def await_intake(self) -> None:
        self.device.ask("source catch-up", {})
        wait_until(lambda: all(source["state"] == "done" for source in self.device.ask("backlog")["sources"]))

    def restart(self, kills: bool = False) -> None:
        (self.device.kill if kills else self.device.stop)()
        self.device.start()

    def sync(self) -> None:
        self.device.stop()
        self.device.run("sync")

    def select(self, expression: str, rest: str = "") -> list[int]:
        """One number for each series of the result, after all has been delivered."""
        self.sync()
        return [series["values"][0][1] for series in self.database.query(f"SELECT {expression} FROM m {rest}")]

    def points(self) -> int:
        return sum(self.select("count(n)"))


Case = Callable[[Site, int], tuple[int, int]]  # it gets the size of a large group, and returns found and expected
CASES: list[Case] = []


def case(function: Case) -> Case:
    CASES.append(function)
    return function


def send_over_five_restarts(site: Site, size: int, send: Callable[[range], None]) -> tuple[int, int]:
    for run in range(6):
        if run > 0:
            site.restart(kills=run % 2 == 0)
        send(range(size * run // 6, size * (run + 1) // 6))
    return site.points(), size


@case
def messages(site: Site, size: int) -> tuple[int, int]:
    site.listen(OWN_TIME)
    return send_over_five_restarts(site, size, lambda numbers: site.publish({"n": n} for n in numbers))


@case
def messages_with_point_time(site: Site, size: int) -> tuple[int, int]:
    site.listen("", POINT_TIME)
    return send_over_five_restarts(site, size, lambda numbers: site.publish({"n": n % 7} for n in numbers))


@case
def rows(site: Site, size: int) -> tuple[int, int]:
    def send(numbers: range) -> None:
        site.append("sales.csv", ((TODAY, n % 7) for n in numbers))
        site.await_intake()

    site.watch(f"follow = true\n{CSV}")
    site.device.start()
    return send_over_five_restarts(site, size, send)


@case
def rows_between_syncs(site: Site, size: int) -> tuple[int, int]:
    site.watch(f"follow = true\n{CSV}")
    days = [TODAY] * 23 + [YESTERDAY] + [TODAY] * 21
    for first, end in ((0, 3), (3, 25), (25, 45)):
        site.append("sales.csv", ((days[n], n) for n in range(first, end)))
        site.sync()
    return site.points(), len(days)


@case
def kept_file_that_grows(site: Site, size: int) -> tuple[int, int]:
    site.watch(f'keep_files = true\nquiet = "100ms"\n{CSV}')
    for sales in ((1, 2), (3,), (2, 3), (1, 2)):
        site.append("sales.csv", ((TODAY, n) for n in sales))
        site.sync()
    return site.points(), 7


@case
def doors_in_files(site: Site, size: int) -> tuple[int, int]:
    site.watch(f"follow = true\n{CSV}")
    for door in range(8):
        site.append(f"{door}.csv", [(f"{TODAY} 11:10:00", 10 + door), (f"{TODAY} 11:10:05", 20 + door)])
    site.sync()
    for door in range(8):
        site.append(f"{door}.csv", [(f"{TODAY} 11:10:05", 30 + door)])
    return sum(last >= 30 for last in site.select("last(n)", "GROUP BY *")), 8


@case
def doors_in_messages(site: Site, size: int) -> tuple[int, int]:
    site.listen(OWN_TIME)
    for door in range(8):
        site.publish([{"n": 20 + door}], f"m/{door}")
    site.restart()
    for door in range(8):
        site.publish([{"n": 30 + door}], f"m/{door}")
    return sum(last >= 30 for last in site.select("last(n)", "GROUP BY *")), 8


@case
def tagged_sensors_that_repeat(site: Site, size: int) -> tuple[int, int]:
    site.listen(OWN_TIME, SENSOR_TAG)
    for kills in (False, True):
        site.publish({"id": n % 3, "n": 1} for n in range(9))
        site.restart(kills)
    site.publish({"id": n % 3, "n": 1} for n in range(1, 9))
    return site.points(), 3


def replay(site: Site, choose: slice) -> None:
    """A replay knows as little of the records before its first as a delivery that continues after a restart."""
    site.sync()
    saved = sorted((site.device.directory / "copy").rglob("*.json"))
    site.device.run("replay", "--target", "up", *saved[choose])


def with_copies(site: Site, target: str) -> str:
    (copies := site.device.directory / "copy").mkdir()
    return f'{target}\n[[target]]\nname = "copy"\ntype = "file"\ndirectory = "{copies}"\nformat = "json"'


@case
def replay_of_tagged_sensors(site: Site, size: int) -> tuple[int, int]:
    site.listen(OWN_TIME, with_copies(site, SENSOR_TAG))
    site.publish({"id": n % 3, "n": n} for n in range(60))
    replay(site, slice(None))
    return site.points(), 60


@case
def repeated_rows_with_point_time(site: Site, size: int) -> tuple[int, int]:
    site.watch('ready = "renamed"\nsplit = "csv"\nown_time = "ignored"', with_copies(site, POINT_TIME))
    site.append("a.csv", ((f"{TODAY} 10:00:{n // 10:02}", n) for n in range(100)))
    replay(site, slice(None, None, 3))
    return site.points(), 100


@case
def overlapping_exports(site: Site, size: int) -> tuple[int, int]:
    site.watch(f'ready = "renamed"\nloggers = "one"\n{CSV}')
    for first in (0, 10):
        site.append(f"{first}.csv", ((TODAY, n) for n in range(first, first + 20)))
        site.sync()
    return site.points(), 30


@case
def files_that_begin_with_an_earlier_sale(site: Site, size: int) -> tuple[int, int]:
    site.watch(f'ready = "renamed"\nloggers = "one"\n{CSV}')
    for name, sales in enumerate(((1, 2, 3), (2, 4), (1, 3), (1,))):
        site.append(f"{name}.csv", ((TODAY, n) for n in sales))
        site.sync()
    return site.points(), 8


@case
def long_exports_with_point_time(site: Site, size: int) -> tuple[int, int]:
    site.watch('ready = "renamed"\nloggers = "one"\nsplit = "csv"\nown_time = "ignored"', POINT_TIME)
    for first in (0, 101):
        site.append(f"{first}.csv", ((f"{TODAY} 10:{n // 180:02}:{n // 3 % 60:02}", n) for n in range(first, 1500)))
        site.sync()
    return site.points(), 1500


@case
def subjects_of_one_series(site: Site, size: int) -> tuple[int, int]:
    """The third message is a repeat. Times with microseconds have no checksum."""
    site.listen(OWN_TIME, 'point = { tags = { site = "site" } }')
    for stamp in (STUCK_CLOCK, STUCK_CLOCK * 1_000_000 + 7):
        for topic in ("m/a", "m/b", "m/a"):
            site.publish([{"ts": stamp, "n": 1}], topic)
    return site.points(), 4


def processor_time_of_files(site: Site, dates: int) -> float:
    """In seconds, for a `sync` of 20 files with 1,000 rows each."""
    site.watch(f'ready = "renamed"\n{CSV}')
    for file in range(20):
        site.append(f"{file}.csv", ((f"2026-09-{1 + file % dates:02}", 1000 * file + n) for n in range(1000)))
    before = os.times()
    site.sync()
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/readings/equal_times.sh", description=__doc__)
    add = parser.add_argument
    add("--program", type=existing_file, default=str(BUILD / "holdfast"), help="default: the dev build")
    add("--readings", type=int, default=3000, help="in a large group; default: 3000")
    add("--processor-time", action="store_true", help="only compare files that share a date with files that do not")
    options = parser.parse_args()
    if not is_installed("influxd"):
        print("SKIP: influxd is not installed")
        return SKIPPED
    failures = 0
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-equal-times-")))
        port = start_influxdb(directory / "influxdb", cleanup)
        for run, dates in enumerate((1, 20) * 3 * options.processor_time):
            seconds = processor_time_of_files(Site(f"run{run}", options.program, directory, port, cleanup), dates)
            print(f"20 files with {dates} date{'s' * (dates > 1)}: {seconds:.2f} s")
        for one in [] if options.processor_time else CASES:
            began = time.monotonic()
            found, expected = one(Site(one.__name__, options.program, directory, port, cleanup), options.readings)
            failures += found != expected
            verdict = "passed" if found == expected else "FAILED"
            print(f"{one.__name__} {verdict}: {found} of {expected}, in {time.monotonic() - began:.1f} s", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
