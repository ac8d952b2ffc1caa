#!/usr/bin/env python3
"""Compares the sizes of the core and its features (cmake/features.cmake) with the table in ARCHITECTURE.md."""

import functools
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CORE = "core"
MODULES = ["crypto", "spool", "forwarder", "appliance"]
TOLERANCE = 0.05


@functools.cache
def prefixes() -> dict[str, tuple[str, ...]]:
    text = (ROOT / "cmake/features.cmake").read_text()
    calls = re.findall(r"^holdfast_feature\((\w+)\s([^)]*)\)", text, re.MULTILINE)
    return {name: tuple(paths.split()) for name, paths in calls}


def feature_of(path: str) -> str:
    matches = [(len(prefix), name) for name, paths in prefixes().items() for prefix in paths if path.startswith(prefix)]
    return max(matches, default=(0, CORE))[1]


def findings() -> Iterator[str]:
    files = [path for top in MODULES for path in (ROOT / top).rglob("*") if path.suffix in (".h", ".cc")]
    names = [str(file.relative_to(ROOT)) for file in files]
    sizes: Counter[str] = Counter()
    for name, file in zip(names, files):
        sizes[feature_of(name)] += file.read_bytes().count(b"\n")
    for prefix in (prefix for paths in prefixes().values() for prefix in paths):
        if not any(name.startswith(prefix) for name in names):
            yield f"cmake/features.cmake: no file begins with {prefix}; remove it"
    rows = re.findall(r"^\| `(\w+)` \|.*\| ([\d,]+) \|$", (ROOT / "ARCHITECTURE.md").read_text(), re.MULTILINE)
    stated = {name: int(lines.replace(",", "")) for name, lines in rows}
    for name in sorted(sizes.keys() | stated.keys()):
        if abs(stated.get(name, 0) - sizes[name]) > TOLERANCE * sizes[name]:
            yield f"ARCHITECTURE.md: `{name}` has {sizes[name]:,} lines; correct its row in the table of features"


if __name__ == "__main__":
    sys.exit("\n".join(findings()) or 0)
