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
import shlex
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path("build/lint")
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


def batches(sources: list[str]) -> list[list[str]]:
    """Groups files as the unity build does: most of clang-tidy's time goes to the library headers that they share."""
    separate = re.split(r"[()]", Path("cmake/unity.cmake").read_text().partition("holdfast_separate_sources")[2])[0]
    groups: dict[Path, list[str]] = {}
    for path in map(Path, sources):
        alone = path.parts[0] == "tests" or path.stem in separate.split()
        groups.setdefault(path if alone else path.parent, []).append(str(path))
    return list(groups.values())


def tidy_passes(options: list[str], files: list[str], headers: frozenset[str]) -> bool:
    """Several files are concatenated, not included, because some checks examine only the main file."""
    main_file, compilation = files[0], ["-p", str(BUILD)]
    if len(files) > 1:
        main_file = str(BUILD / files[0].replace("/", "_"))
        Path(main_file).write_bytes(b"".join(Path(file).read_bytes() for file in files))
        commands = json.loads((BUILD / "compile_commands.json").read_text())
        words = shlex.split(next(entry["command"] for entry in commands if entry["file"].endswith("/" + files[0])))
        compilation = ["--", *words[1 : words.index("-o")]]
    reported = json.dumps([{"name": name} for name in headers | {main_file}])
    command = ["clang-tidy", *options, f"--line-filter={reported}", main_file, *compilation]
    origins = [f"{file}:{line + 1}" for file in files for line in range(Path(file).read_bytes().count(b"\n"))]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if result.returncode != 0:
        findings = re.sub(rf"\S*{re.escape(main_file)}:(\d+)", lambda at: origins[int(at[1]) - 1], result.stdout)
        print(f"clang-tidy failed:\n{findings}", flush=True)
    return result.returncode == 0


def clang_tidy(cache: Path) -> bool:
    # clang-tidy needs a compile command for each file, and cannot read GCC's precompiled headers.
    plain = ["-DCMAKE_UNITY_BUILD=OFF", "-DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON"]
    subprocess.run(["cmake", "--preset", "dev", "-B", BUILD, *plain], stdout=subprocess.DEVNULL, check=True)
    sources, headers = new_files(".cc"), set(new_files(".h"))
    unvisited = headers.difference(*map(with_includes, sources))
    version = subprocess.check_output(["clang-tidy", "--version"])

    def check(files: list[str]) -> bool:
        options = ["--quiet", "--warnings-as-errors=*", "--header-filter=.*"]
        if files[0].startswith("tests/"):
            # Path analysis of GoogleTest's macros takes minutes per file.
            options.append("--checks=-clang-analyzer-*")

        def stamp(file: str) -> Path:
            digest = hashlib.sha256(version + " ".join(options + sorted(with_includes(file) & headers)).encode())
            for name in [".clang-tidy", *sorted(with_includes(file))]:
                digest.update(Path(name).read_bytes())
            return cache / digest.hexdigest()

        changed = {file: stamp(file) for file in files if not stamp(file).exists()}
        included = frozenset[str]().union(*map(with_includes, changed))
        if changed and not tidy_passes(options, list(changed), included & headers):
            return False
        for path in changed.values():
            path.touch()
        return True

    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return all(list(pool.map(check, batches(sources) + [[header] for header in sorted(unvisited)])))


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
