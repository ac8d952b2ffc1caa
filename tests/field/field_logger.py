"""A data logger's CSV file, and what loggers and log rotation do to it."""

import gzip
import shutil
from collections.abc import Callable
from pathlib import Path

from field_host import Json

ROWS_KEPT_BY_A_RING = 3


class Logger:
    def __init__(self, directory: Path) -> None:
        self.file = directory / "level.csv"
        self.columns = ["id", "time", "value"]
        self.rows: list[Json] = []  # those in the file
        self.rotations = 0
        self.write_whole_file()

    def header(self) -> str:
        return ",".join(self.columns) + "\n"

    def line(self, row: Json) -> str:
        return ",".join(str(row[column]) for column in self.columns) + "\n"

    def write_whole_file(self) -> None:
        self.file.write_text(self.header() + "".join(map(self.line, self.rows)))

    def append(self, text: str) -> None:
        with open(self.file, "a") as file:
            file.write(text)

    def log(self, row: Json) -> None:
        self.rows.append(row)
        self.append(self.line(row))

    def swap_columns(self) -> None:
        """Continues the file as a logger does after a change of its program."""
        if not self.rows:
            return  # two different headers without a row between them need `header_line`
        self.columns.reverse()
        self.append("# the logger has restarted\n" + self.header())

    def rotate(self, by_copy: bool, compress: bool) -> None:
        self.rotations += 1
        rotated = self.file.with_name(f"{self.file.name}-{20260100 + self.rotations}")
        if by_copy:
            shutil.copy(self.file, rotated)
        else:
            self.file.rename(rotated)
        self.rows.clear()
        self.write_whole_file()
        if compress:
            rotated.with_name(rotated.name + ".gz").write_bytes(gzip.compress(rotated.read_bytes()))
            rotated.unlink()

    def drop_oldest_rows(self, is_stored: Callable[[Json], bool]) -> None:
        """Rewrites the file as a ring that is large enough to keep every row until it has been read."""
        stored = [row for row in self.rows if is_stored(row)]
        dropped = stored[:-ROWS_KEPT_BY_A_RING]
        self.rows = [row for row in self.rows if row not in dropped]
        self.write_whole_file()
