#!/usr/bin/env python3
"""Runs the linters on every source file that exempt.txt does not list.

clang-tidy also reports compiler warnings as errors. It is slow, so a file that passed is skipped until it, a project
header that it includes, or the configuration changes.
"""

import argparse
import functools
import hashlib
import json
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ["appliance", "crypto", "forwarder", "packaging", "spool", "tests"]


def new_files(*suffixes: str) -> list[str]:
    exempt = set(Path("tests/lint/exempt.txt").read_text().splitlines())
    found = {str(path) for folder in FOLDERS for path in Path(folder).rglob("*") if path.suffix in suffixes}
    return sorted(found - exempt)


def passes(command: list[str], files: list[str]) -> bool:
    if not files:
        return True
    result = subprocess.run(command + files, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if result.returncode != 0:
        print(f"{command[0]} failed:\n{result.stdout}", flush=True)
    return result.returncode == 0


@functools.cache
def with_includes(file: str) -> frozenset[str]:
    included = re.findall(r'^#include "(.+)"', Path(file).read_text(), re.MULTILINE)
    return frozenset([file]).union(*map(with_includes, included))


def clang_tidy(cache: Path) -> bool:
    # clang-tidy needs a compile command for each file, and cannot read GCC's precompiled headers.
    build = "build/lint"
    plain = ["-DCMAKE_UNITY_BUILD=OFF", "-DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON"]
    subprocess.run(["cmake", "--preset", "dev", "-B", build, *plain], stdout=subprocess.DEVNULL, check=True)
    sources, headers = new_files(".cc"), set(new_files(".h"))
    unvisited = headers.difference(*map(with_includes, sources))
    version = subprocess.check_output(["clang-tidy", "--version"])

    def check(file: str) -> bool:
        inputs = with_includes(file)
        reported = json.dumps([{"name": name} for name in sorted(inputs & headers | {file})])
        options = ["--quiet", "--warnings-as-errors=*", "--header-filter=.*", f"--line-filter={reported}"]
        if file.startswith("tests/"):
            # Path analysis of GoogleTest's macros takes minutes per file.
            options.append("--checks=-clang-analyzer-*")
        digest = hashlib.sha256(version + " ".join(options).encode())
        for name in [".clang-tidy", *sorted(inputs)]:
            digest.update(Path(name).read_bytes())
        stamp = cache / digest.hexdigest()
        if not stamp.exists() and passes(["clang-tidy", "-p", build, *options], [file]):
            stamp.touch()
        return stamp.exists()

    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return all(list(pool.map(check, sources + sorted(unvisited))))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cache", type=Path, help="where to record the files that passed")
    arguments = parser.parse_args()
    cache = arguments.cache.resolve()
    cache.mkdir(parents=True, exist_ok=True)
    os.chdir(ROOT)
    # A shell starts background jobs with Ctrl-C ignored.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    results = [
        passes(["clang-format", "--dry-run", "--Werror"], new_files(".cc", ".h", ".c")),
        passes(["shellcheck", "--external-sources"], new_files(".sh")),
        passes(["mypy", "--strict", f"--cache-dir={cache}/mypy"], new_files(".py")),
        clang_tidy(cache),
    ]
    print(f"linters: {results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
