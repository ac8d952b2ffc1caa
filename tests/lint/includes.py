#!/usr/bin/env python3
"""Checks every project #include of the product against allowed_includes.txt, and files against root_files.txt."""

import os
import re
import sys
from pathlib import Path, PurePath

TABLE = "tests/lint/allowed_includes.txt"
ROOT_FILES = "tests/lint/root_files.txt"
MODULES = ["crypto", "spool", "forwarder", "appliance"]


def expand(pattern: str) -> list[PurePath]:
    return [path for path in Path().glob(pattern) if path.is_dir()]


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


def main() -> int:
    os.chdir(Path(__file__).resolve().parents[2])
    allowed = read_table()
    errors, count = root_file_errors(), 0
    for file in sorted(path for top in MODULES for path in Path(top).rglob("*") if path.suffix in (".h", ".cc")):
        if file.parent not in allowed:
            errors.append(f"{file}: its folder has no row in {TABLE}")
            continue
        for header in re.findall(r'^\s*#\s*include\s*"(.+?)"', file.read_text(), re.MULTILINE):
            count += 1
            if PurePath(header).parent not in allowed[file.parent]:
                errors.append(f"{file}: must not include {header}")
    print(*errors, f"{count} includes checked against {TABLE}: {len(errors)} errors", sep="\n")
    return 1 if errors or count == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
