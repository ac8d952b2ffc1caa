"""Measures what a process holds, and decides whether that is level over a run."""

import os
from pathlib import Path
from statistics import median_low

# The first period is the warm-up. In two hours, each has ten minutes.
PERIODS = 12

# How far the last three periods may exceed the three after the warm-up. A single period may exceed the first of those
# by twice as much, because buffers and connections vary with the photos and outages. Anonymous memory is judged
# separately, because the kernel may evict the program's code, which would hide growth of the RSS.
TOLERANCES = {"rss_kib": 2048, "anonymous_kib": 2048, "descriptors": 2, "threads": 1}


def measure(pid: int) -> dict[str, int]:
    process = Path(f"/proc/{pid}")
    status = {words[0]: words[1:] for words in map(str.split, (process / "status").read_text().splitlines())}
    return {
        "rss_kib": int(status["VmRSS:"][0]),
        "anonymous_kib": int(status["RssAnon:"][0]) + int(status["VmSwap:"][0]),
        "peak_kib": int(status["VmHWM:"][0]),
        "descriptors": len(os.listdir(process / "fd")),
        "threads": int(status["Threads:"][0]),
    }


def judge(periods: list[list[dict[str, int]]], figure: str) -> dict[str, object]:
    if not all(periods):
        return {"ok": False, "error": "a period has no samples"}
    medians = [median_low(sample[figure] for sample in samples) for samples in periods]
    growth = median_low(medians[-3:]) - median_low(medians[1:4])
    largest_rise = max(medians[1:]) - medians[1]
    limit = TOLERANCES[figure]
    ok = growth <= limit and largest_rise <= 2 * limit
    return {"ok": ok, "growth": growth, "largest_rise": largest_rise, "limit": limit, "medians": medians}
