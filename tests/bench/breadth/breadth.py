"""Runs each feature through its command or protocol, beside a plain baseline, and prints a line of JSON for each.

`ours` and `limit` are the median seconds of holdfast and of the baseline. `cpu_us` is holdfast's CPU time for each
item. Behind a link, `bytes` is the traffic for each item, and `round_trips` counts how often a server's reply followed
a client's data. A run fails unless every item has arrived.
"""

import argparse
import json
import os
import random
import shutil
import statistics
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from breadth_cases import CASES, Case
from breadth_run import Figures, MissingProgram, Run
from readings_servers import Servers


def medians(runs: list[Figures], items: int) -> dict[str, Any]:
    figures = {
        "seconds": round(statistics.median(run.seconds for run in runs), 4),
        "cpu_us": round(statistics.median(run.cpu_seconds for run in runs) / items * 1e6, 1),
    }
    if runs[0].link_bytes:
        figures["bytes"] = round(statistics.median(run.link_bytes for run in runs) / items)
        figures["round_trips"] = statistics.median(run.round_trips for run in runs)
    return figures


def measure(case: Case, items: int, delay_ms: int, options: argparse.Namespace, servers: Servers) -> dict[str, Any]:
    def once(work: Callable[[Run], None], program: Path) -> Figures:
        with ExitStack() as cleanup:
            directory = Path(tempfile.mkdtemp(dir=servers.directory))
            cleanup.callback(shutil.rmtree, directory)
            run = Run(program, directory, servers, cleanup, random.Random(options.seed), items, delay_ms / 1000)
            work(run)
        return run.figures

    sides = {"ours": (case.ours, options.program), "limit": (case.baseline, options.program)}
    if options.against and not case.is_new:
        sides["against"] = (case.ours, options.against)
    rounds = [{name: once(*side) for name, side in sides.items()} for _ in range(options.runs)]
    found = {name: medians([one[name] for one in rounds], items) for name in sides}
    ours, limit = found["ours"].pop("seconds"), found["limit"]["seconds"]
    line = {"name": f"breadth/{case.name}/{items}/{delay_ms}ms", "ours": ours, "limit": limit}
    line |= {"ratio": round(ours / limit, 2), "unit": "s", **found.pop("ours"), "baseline": found.pop("limit")}
    return line | found


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/bench/breadth/run.sh", description=__doc__)
    parser.add_argument("--program", type=lambda text: Path(text).resolve(), required=True)
    parser.add_argument("--against", type=lambda text: Path(text).resolve(), help="another holdfast to compare")
    parser.add_argument("--dir", type=Path, default=Path("/var/tmp"), help="its file system is measured")
    parser.add_argument("--seed", type=int, default=1, help="chooses the shapes and values of the inputs")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--size", choices=["small", "large"], action="append")
    parser.add_argument("--delay", type=int, action="append", metavar="MS", help="round trip time; default: 0 and 100")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=", ".join(case.name for case in CASES))
    options = parser.parse_args()
    if unknown := set(options.cases) - {case.name for case in CASES}:
        parser.error(f"there is no case {', '.join(sorted(unknown))}")
    with ExitStack() as cleanup:
        servers = Servers(options.dir.resolve() / f"holdfast-breadth-{os.getpid()}", cleanup)
        for case in CASES:
            if options.cases and case.name not in options.cases:
                continue
            try:
                for size in options.size or ["small", "large"]:
                    for delay_ms in options.delay or [0, 100]:
                        if case.has_link or delay_ms == 0:
                            items = case.small if size == "small" else case.large
                            print(json.dumps(measure(case, items, delay_ms, options, servers)), flush=True)
            except MissingProgram as missing:
                print(f"{case.name} is skipped, because {missing} is not installed", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
