#!/usr/bin/env python3
"""Checks the length of the beginner's path, and that the manual's index lists every page."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

MAX_BEGINNER_WORDS = 3500
INDEX = Path("docs/README.md")


def findings() -> Iterator[str]:
    words = sum(len(page.read_bytes().split()) for page in [Path("README.md"), *Path("docs/start").rglob("*.md")])
    if words > MAX_BEGINNER_WORDS:
        yield f"README.md and docs/start have {words} words, but may have {MAX_BEGINNER_WORDS}: move details to a guide"
    index = INDEX.read_text()
    for page in sorted(set(INDEX.parent.rglob("*.md")) - {INDEX}):
        if page.parent == INDEX.parent:
            yield f"{page}: move it to start, guides, reference or development"
        elif f"]({page.relative_to(INDEX.parent)})" not in index:
            yield f"{page}: list it in {INDEX}"


if __name__ == "__main__":
    os.chdir(Path(__file__).resolve().parents[2])
    sys.exit("\n".join(findings()) or 0)
