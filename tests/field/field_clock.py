"""The true time of a scenario, and the staged clocks of its hosts (see tests/support/staged_clock.c)."""

import mmap
import time
import uuid
from pathlib import Path

WALL_SHIFT, BOOT_SHIFT, IS_SYNCHRONISED = range(3)
UPTIME_AT_BOOT_S = 10


def nanoseconds(seconds: float) -> int:
    return round(seconds * 1e9)


class TrueTime:
    """The machine's time, plus what the scenario has skipped. Times are in seconds since 1970."""

    def __init__(self) -> None:
        self.skipped_s = 0.0

    def now(self) -> float:
        return time.time() + self.skipped_s


class HostClock:
    """A change applies at once to running programs."""

    def __init__(self, true_time: TrueTime, library: Path, directory: Path) -> None:
        self.true_time = true_time
        self.boot_id = directory / "boot_id"
        shared = directory / "clock"
        shared.write_bytes(bytes(24))
        with open(shared, "r+b") as file:
            self.numbers = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self.environment = {
            "LD_PRELOAD": str(library),
            "STAGED_CLOCK": str(shared),
            "STAGED_BOOT_ID": str(self.boot_id),
            "ASAN_OPTIONS": "verify_asan_link_order=0",
        }

    def now(self) -> float:
        return time.time() + self.numbers[WALL_SHIFT] / 1e9

    def boot(self, shown: float = UPTIME_AT_BOOT_S) -> None:
        """Begins a boot with an unsynchronised clock that shows this time."""
        self.boot_id.write_text(f"{uuid.uuid4()}\n")
        self.numbers[IS_SYNCHRONISED] = 0
        self.numbers[BOOT_SHIFT] = nanoseconds(UPTIME_AT_BOOT_S - time.clock_gettime(time.CLOCK_BOOTTIME))
        self.numbers[WALL_SHIFT] = nanoseconds(shown - time.time())

    def run_for(self, seconds: float) -> None:
        """The machine has stayed on while the scenario skipped this time."""
        self.numbers[BOOT_SHIFT] += nanoseconds(seconds)
        self.numbers[WALL_SHIFT] += nanoseconds(seconds)

    def synchronise(self) -> None:
        self.numbers[WALL_SHIFT] = nanoseconds(self.true_time.skipped_s)
        self.numbers[IS_SYNCHRONISED] = 1
