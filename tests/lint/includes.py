#!/usr/bin/env -S python3 -B
"""Checks the product's includes against allowed_includes.txt, its files against root_files.txt, and folder sizes."""

import os
import re
import sys
from collections import Counter
from pathlib import Path, PurePath

from features import CORE, feature_of

TABLE = "tests/lint/allowed_includes.txt"
ROOT_FILES = "tests/lint/root_files.txt"
MODULES = ["crypto", "spool", "forwarder", "appliance"]
# A listing of more source files does not fit on a screen.
MOST_FILES = 40


def expand(pattern: str) -> list[PurePath]:
    return [path for path in Path().glob(pattern) if path.is_dir()]


def source_files(folders: list[str]) -> list[Path]:
    return sorted(path for top in folders for path in Path(top).rglob("*") if path.suffix in (".h", ".cc"))


def read_table() -> dict[PurePath, set[PurePath]]:
    """Maps each folder to all folders that it may include. The first row that matches a folder applies."""
    allowed: dict[PurePath, set[PurePath]] = {}
    for row in Path(TABLE).read_text().splitlines():
        if not row or row.startswith("#"):
            continue
        pattern, *others = row.split()
        reachable: set[PurePath] = set()
        for other in (folder for name in others for folder in expand(name)):
            if other not in allowed:
                sys.exit(f"{TABLE}: {pattern} names {other}, which has no row above it")
            reachable |= allowed[other]
        for folder in expand(pattern):
            allowed.setdefault(folder, reachable | {folder})
    return allowed


def root_file_errors() -> list[str]:
    listed = {Path(row) for row in Path(ROOT_FILES).read_text().splitlines() if row and not row.startswith("#")}
    folders = {path.parent for path in listed}
    found = {file.with_suffix("") for folder in folders for file in folder.iterdir() if file.suffix in (".h", ".cc")}
    unlisted = [f"{name}: is not in {ROOT_FILES}; move it to a subfolder" for name in sorted(found - listed)]
    return unlisted + [f"{name}: does not exist; remove it from {ROOT_FILES}" for name in sorted(listed - found)]


def folder_size_errors(files: list[Path]) -> list[str]:
    return [
        f"{folder}: has {count} source files, and the limit is {MOST_FILES}; group them in subfolders"
        for folder, count in Counter(file.parent for file in files).items()
        if count > MOST_FILES
    ]


def main() -> int:
    os.chdir(Path(__file__).resolve().parents[2])
    allowed = read_table()
    files = source_files(MODULES)
    errors, count = root_file_errors() + folder_size_errors(files + source_files(["tests/integration"])), 0
    for file in files:
        if file.parent not in allowed:
            errors.append(f"{file}: its folder has no row in {TABLE}")
            continue
        for header in re.findall(r'^\s*#\s*include\s*"(.+?)"', file.read_text(), re.MULTILINE):
            count += 1
            if PurePath(header).parent not in allowed[file.parent]:
                errors.append(f"{file}: must not include {header}")
            if feature_of(str(file)) == CORE and feature_of(header) != CORE:
                errors.append(f"{file}: is in the core, and must not include {header} of a feature")
    print(*errors, f"{count} includes checked against {TABLE}: {len(errors)} errors", sep="\n")
    return 1 if errors or count == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
