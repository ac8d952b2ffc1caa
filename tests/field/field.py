"""Runs small fleets through events that a seed draws, and judges them by what reaches the destination.

Odd seeds have only harmless events, and even seeds also destructive ones. A failing seed prints its events, and keeps
its logs and state. Exits with 0 if every seed passed, and with 77 if PostgreSQL is not installed.
"""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from field_checks import Check, Judge
from field_database import Postgres, find_postgres
from field_host import interrupted
from field_scenario import Scenario
from field_world import Programs, World
from soak_producers import PATIENCE_S

SKIPPED = 77
BUILD = Path(__file__).resolve().parents[2] / "build/dev"


@dataclass(frozen=True)
class Result:
    passed: bool
    failed_checks: list[str]
    report: str


def run_seed(seed: int, options: argparse.Namespace, server: Postgres, directory: Path) -> Result:
    directory.mkdir()
    world = World(seed, Programs(options.program, options.old_program, options.clock_library), server, directory)
    judge = Judge(world)
    problems = []
    summary = ""
    try:
        with ExitStack() as cleanup:
            world.build(cleanup)
            Scenario(world, judge, options.patience).run()
            unlisted = sorted({name for host in world.hosts for name in host.unlisted_state()})
            problems += [f"docs/reference/state.md has no row for {name}" for name in unlisted]
            produced = sum(len(device.messages) for device in world.devices)
            missing = sum(map(len, judge.missing().values()))
            summary = f"{produced} messages, {missing} missing, --complete passed {judge.claims} times, "
    except (OSError, subprocess.SubprocessError) as error:
        problems.append(f"the scenario stopped: {error}")
    except Exception:
        problems.append(f"the scenario stopped: {traceback.format_exc()}")
    problems += [f"{check.value} fails: {text}" for check, text in judge.failures.items()]
    kind = ", ".join(world.destructive_events) or "nothing destroyed"
    lines = [f"seed {seed} {'FAILED' if problems else 'passed'} ({kind}): {summary}{world.elapsed_s():.0f} s"]
    if problems or options.keep:
        lines += [f"    {line}" for line in (*world.history, *problems, f"logs and state: {directory}")]
    else:
        shutil.rmtree(directory)
    return Result(not problems, [check.name.lower() for check in judge.failures], "\n".join(lines))


def run_seeds(options: argparse.Namespace, server: Postgres, directory: Path) -> bool:
    began = time.monotonic()
    failed = []
    with ExitStack() as cleanup:
        pool = ThreadPoolExecutor(options.jobs)
        cleanup.callback(pool.shutdown, cancel_futures=True)
        cleanup.callback(interrupted.set)
        runs = {pool.submit(run_seed, seed, options, server, directory / str(seed)): seed for seed in options.seeds}
        for run in as_completed(runs):
            if interrupted.is_set():
                print(f"interrupted; logs and state: {directory}")
                return False
            result = run.result()
            print(result.report, flush=True)
            if options.must_fail in result.failed_checks:
                print(f"seed {runs[run]} has caught the mutant")
                return True
            failed += [] if result.passed else [runs[run]]
    if options.must_fail:
        print(f"no seed has failed the check '{options.must_fail}'")
        return False
    verdict = f"of {len(runs)} seeds, {sorted(failed)} failed" if failed else f"all {len(runs)} seeds passed"
    print(f"{verdict} in {time.monotonic() - began:.0f} s, with {sum(os.times()[:4]):.0f} s of processor time")
    return not failed


def seed_range(text: str) -> range:
    match = re.fullmatch(r"(\d{1,9})(?:\.\.(\d{1,9}))?", text)
    if not match or int(match[2] or match[1]) < int(match[1]):
        raise argparse.ArgumentTypeError(f"'{text}' is neither a seed nor a range such as 1..100")
    return range(int(match[1]), int(match[2] or match[1]) + 1)


def existing_file(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} does not exist; build the targets holdfast and staged_clock")
    return Path(text).resolve()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/field/run.sh", description=__doc__)
    add = parser.add_argument
    add("--seeds", type=seed_range, default="1..20", metavar="A..B", help="or one seed; default: 1..20")
    add("--program", type=existing_file, default=str(BUILD / "holdfast"), help="default: the dev build")
    add("--old-program", type=existing_file, help="release 0.4.0 or later, from which every fourth seed upgrades")
    library = str(BUILD / "tests/libstaged_clock.so")
    add("--clock-library", type=existing_file, default=library, help="default: that of the dev build")
    add("--jobs", type=int, default=3 * len(os.sched_getaffinity(0)), help="seeds at a time; default: 3 per core")
    add("--patience", type=float, default=PATIENCE_S, help=f"seconds to wait for progress; default: {PATIENCE_S}")
    add("--keep", action="store_true", help="print the events and keep the files of passing seeds too")
    checks = [check.name.lower() for check in Check]
    add("--must-fail", choices=checks, help="for a mutant: succeed as soon as a seed fails this check")
    options = parser.parse_args()
    if options.jobs <= 0 or options.patience <= 0:
        parser.error("--jobs and --patience must be positive")
    return options


def main() -> int:
    options = parse_options()
    postgres = find_postgres()
    if not postgres:
        print("SKIP: PostgreSQL is not installed")
        return SKIPPED
    if not options.old_program:
        print("SKIP: the field test's upgrades only restart the program, because no --old-program was given")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    directory = Path(tempfile.mkdtemp(prefix="holdfast-field-"))
    directory.chmod(0o711)  # for PostgreSQL's user
    with ExitStack() as cleanup:
        server = Postgres(postgres, directory / "postgres", cleanup)
        succeeded = run_seeds(options, server, directory)
    if succeeded and not options.keep:
        shutil.rmtree(directory)
    return 0 if succeeded else 1


if __name__ == "__main__":
    sys.exit(main())
