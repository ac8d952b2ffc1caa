"""Files with lines that are no readings: remarks, and rows that an upload has cut."""

import time
from collections.abc import Sequence

from readings_inputs import KINDS, RUNS, Kind, Phase, Script, Sender, kind, knows_rows_again
from readings_model import Feed, Reading, Store
from readings_sources import FileSource

REMARKS = ("SENSOR FAULT", "sensor replaced; new one is S2; checked; by hand", "Kühler\tgeputzt\tund\tgeprüft")
REMARKS_FIELD = "holdfast_remarks"


def files_of(sender: Sender) -> FileSource:
    assert isinstance(sender.source, FileSource)
    return sender.source


def upload(sender: Sender, name: str, text: bytes, whole: Sequence[Reading]) -> None:
    """`whole` are the readings that the text has completely."""
    for reading in whole:
        reading.sent_at = time.time_ns()
    sender.readings += whole
    directory = files_of(sender).directory
    temporary = directory.with_suffix(".tmp")
    temporary.write_bytes(text)
    temporary.rename(directory / name)


@kind(lambda feed: feed.has_rows and feed.mistake is None, 0)
def remarks(sender: Sender) -> Script:
    """One may lie anywhere below the header. It belongs to the next row, or to the last one of a dropped file."""
    yield sender.dice.choice(RUNS)
    source = files_of(sender)
    rows = [sender.object() for _ in sender.some()]
    lines = source.text(rows, has_header=True).splitlines(keepends=True)
    place = sender.dice.randint(0, len(rows) - source.follows)
    remark = sender.dice.choice(REMARKS)
    lines.insert(1 + place, f"{remark}\r\n".encode())
    if sender.feed.store is Store.INFLUXDB:  # the test reads that text nowhere else
        rows[min(place, len(rows) - 1)].value[REMARKS_FIELD] = remark
    upload(sender, rows[0].file, b"".join(lines), rows)


@kind(lambda feed: feed.has_files and feed.mistake is None, 0)
def cut_uploads(sender: Sender) -> Script:
    """Two daily files break off inside their last value, and are uploaded again after the restart."""
    source = files_of(sender)
    (source.directory / "sample.txt").write_bytes(b"\r\n")  # shows `init` that files end their last line
    yield Phase.FIRST_RUN
    count = sender.dice.randint(1, 3) if knows_rows_again(sender.feed) or source.follows else 1
    days = [[sender.object(device=f"2026030{day}-") for _ in range(count)] for day in (2, 3)]
    for rows in days:
        text = source.text(rows, has_header=True).rstrip()
        upload(sender, rows[0].file, text[: -sender.dice.randint(1, 2)], rows[:-1])
    yield Phase.SECOND_RUN
    for rows in days:
        sender.send(rows[-1:], repeats=rows[:-1])


def with_row_kinds(feeds: dict[Feed, list[Kind]]) -> dict[Feed, list[Kind]]:
    """Every feed that suits them gets them. They are never drawn, so a seed keeps its other choices."""
    own = [one for one in KINDS if one.name in ("remarks", "cut_uploads")]
    return {feed: kinds + [one for one in own if one.suits(feed)] for feed, kinds in feeds.items()}
