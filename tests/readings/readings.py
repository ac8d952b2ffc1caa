"""Checks that each reading is at the destination once, with its own values, time and origin.

A failing seed prints its faults, and keeps its logs and state. Exits with 0 if every seed passed, and with 77 if none
could run because servers are not installed.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from textwrap import indent

from field import BUILD, SKIPPED, existing_file, seed_range
from field_host import interrupted
from readings_checks import Check, Fault
from readings_inputs import KINDS
from readings_model import Store
from readings_plan import Plan, draw_plan
from readings_scenario import Scenario
from readings_servers import Servers, is_installed
from soak_producers import PATIENCE_S


def run_seed(plan: Plan, options: argparse.Namespace, servers: Servers, directory: Path) -> tuple[list[Fault], str]:
    """Returns the first fault of each check and kind of input, and a report."""
    directory.mkdir()
    scenario = None
    faults = []
    try:
        with ExitStack() as cleanup:
            scenario = Scenario(plan, options.program, servers, directory, options.patience, cleanup)
            scenario.run()
    except (OSError, subprocess.SubprocessError) as error:
        faults.append(Fault(Check.SETUP, "", str(error).strip()))
    except Exception:
        faults.append(Fault(Check.SETUP, "", traceback.format_exc()))
    for fault in scenario.faults if scenario else []:
        if not any((fault.check, fault.kind) == (other.check, other.kind) for other in faults):
            faults.append(fault)
    count = sum(len(sender.readings) for sender in scenario.senders) if scenario else 0
    report = f"{'FAILED' if faults else 'passed'}: {count} readings to {plan.first.store.value} {plan.way.value}"
    if not faults and not options.keep:
        shutil.rmtree(directory)
        return faults, report
    lines = [f"{feed}: {', '.join(kind.name for kind in kinds)}" for feed, kinds in plan.feeds.items()]
    lines += scenario.history if scenario else []
    lines += [f"{fault_title(fault)}:\n{indent(fault.text, '    ')}" for fault in faults]
    return faults, report + "\n" + indent("\n".join([*lines, f"logs and state: {directory}"]), "    ")


def fault_title(fault: Fault) -> str:
    return f"{fault.check.value} in {fault.kind}" if fault.kind else fault.check.value


def run_seeds(plans: dict[int, Plan], options: argparse.Namespace, directory: Path) -> bool:
    failed: defaultdict[str, list[int]] = defaultdict(list)
    failed_checks: set[str] = set()
    with ExitStack() as cleanup:
        servers = Servers(directory / "servers", cleanup)
        pool = ThreadPoolExecutor(options.jobs)
        cleanup.callback(pool.shutdown, cancel_futures=True)
        cleanup.callback(interrupted.set)
        runs = {pool.submit(run_seed, plans[seed], options, servers, directory / str(seed)): seed for seed in plans}
        for run in as_completed(runs):
            if interrupted.is_set():
                print(f"interrupted; logs and state: {directory}")
                return False
            faults, report = run.result()
            print(f"seed {runs[run]} {report}", flush=True)
            for fault in faults:
                failed_checks.add(fault.check.value)
                failed[f"{plans[runs[run]].first.store.value}: {fault_title(fault)}"].append(runs[run])
    for title, seeds in sorted(failed.items()):
        print(f"{title}: seeds {', '.join(map(str, sorted(seeds)[:8]))}{', ...' * (len(seeds) > 8)}")
    count = len({seed for seeds in failed.values() for seed in seeds})
    print(f"{count} of {len(plans)} seeds failed" if failed else f"all {len(plans)} seeds passed")
    if options.must_fail:
        is_caught = options.must_fail in failed_checks
        print(f"{'a' if is_caught else 'no'} seed has failed the check '{options.must_fail}'")
        return is_caught
    return not failed


def select_plans(options: argparse.Namespace) -> dict[int, Plan]:
    plans = {}
    absent: defaultdict[str, int] = defaultdict(int)
    for seed in options.seeds:
        plan = draw_plan(seed)
        feeds = {feed: [kind for kind in kinds if kind.name in options.kinds] for feed, kinds in plan.feeds.items()}
        if plan.first.store.value not in options.destinations or not feeds[plan.first]:
            continue
        plan = replace(plan, feeds={feed: kinds for feed, kinds in feeds.items() if kinds})
        if program := next((name for name in plan.programs() if not is_installed(name)), None):
            absent[program] += 1
        else:
            plans[seed] = plan
    for program, count in absent.items():
        print(f"SKIP: {program} is not installed, which {count} seeds of the readings test need")
    return plans


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/readings/run.sh", description=__doc__)
    add = parser.add_argument
    add("--seeds", type=seed_range, default="1..60", metavar="A..B", help="or one seed; default: 1..60")
    add("--program", type=existing_file, default=str(BUILD / "holdfast"), help="default: the dev build")
    add("--jobs", type=int, default=6 * len(os.sched_getaffinity(0)), help="seeds at a time; default: 6 per core")
    add("--patience", type=float, default=PATIENCE_S, help=f"seconds to wait for progress; default: {PATIENCE_S}")
    add("--keep", action="store_true", help="print the events and keep the files of passing seeds too")
    add("--must-fail", choices=[check.value for check in Check], help="succeed only if a seed fails this check")
    known = {"destinations": [store.value for store in Store], "kinds": [kind.name for kind in KINDS]}
    for name, names in known.items():
        text = f"leave out all others, and seeds that have none; of: {', '.join(names)}"
        add(f"--{name}", type=lambda text: text.split(","), default=names, metavar="A,B", help=text)
    options = parser.parse_args()
    if options.jobs <= 0 or options.patience <= 0:
        parser.error("--jobs and --patience must be positive")
    for name, names in known.items():
        if unknown := set(getattr(options, name)) - set(names):
            parser.error(f"--{name} has no '{min(unknown)}'; choose from {', '.join(names)}")
    return options


def main() -> int:
    options = parse_options()
    plans = select_plans(options)
    if not plans:
        print("none of these seeds can run")
        return SKIPPED
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    began = time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix="holdfast-readings-"))
    directory.chmod(0o711)  # for PostgreSQL's user
    succeeded = run_seeds(plans, options, directory)
    print(f"it took {time.monotonic() - began:.0f} s, and {sum(os.times()[:4]):.0f} s of processor time")
    if succeeded and not options.keep:
        shutil.rmtree(directory)
    return 0 if succeeded else 1


if __name__ == "__main__":
    sys.exit(main())
