#!/usr/bin/env python3
"""Checks the lengths of the manual's parts, that its index lists every page, and the code tour."""

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

MAX_BEGINNER_WORDS = 3500
MAX_MANUAL_WORDS = 62_000
MANUAL = ["docs/start", "docs/guides", "docs/reference"]
INDEX = Path("docs/README.md")
TOUR = Path("docs/development/tour.md")
MAX_TOUR_WORDS = 1500


def tour_findings() -> Iterator[str]:
    """The tour writes "`NAME` in `FILE`" for a function or a class."""
    text = TOUR.read_text()
    if (words := len(re.findall(r"\S*\w\S*", text))) > MAX_TOUR_WORDS:
        yield f"{TOUR} has {words} words, but may have {MAX_TOUR_WORDS}: move details to extending.md"
    for path in re.findall(r"`([\w/]+(?:/|\.[a-z]+))`", text):
        if not Path(path).exists():
            yield f"{TOUR}: {path} does not exist"
    for names, path in re.findall(r"((?:`[\w:]+`\s+(?:and\s+)?)+)in\s+`([\w/.]+)`", text):
        source = Path(path).read_text() if Path(path).is_file() else ""
        for name in re.findall(r"`(.+?)`", names):
            if not re.search(rf"\b{name}\b", source):
                yield f"{TOUR}: {name} is not in {path}"


def findings() -> Iterator[str]:
    yield from tour_findings()
    words = sum(len(page.read_bytes().split()) for page in [Path("README.md"), *Path("docs/start").rglob("*.md")])
    if words > MAX_BEGINNER_WORDS:
        yield f"README.md and docs/start have {words} words, but may have {MAX_BEGINNER_WORDS}: move details to a guide"
    words = sum(len(page.read_bytes().split()) for folder in MANUAL for page in Path(folder).rglob("*.md"))
    if words > MAX_MANUAL_WORDS:
        yield f"the manual has {words} words, but may have {MAX_MANUAL_WORDS}: cut what no owner needs"
    index = INDEX.read_text()
    for page in sorted(set(INDEX.parent.rglob("*.md")) - {INDEX}):
        # Hosting sites look for the security policy there.
        if page.parent == INDEX.parent and page.name != "SECURITY.md":
            yield f"{page}: move it to start, guides, reference or development"
        elif f"]({page.relative_to(INDEX.parent)})" not in index:
            yield f"{page}: list it in {INDEX}"


if __name__ == "__main__":
    os.chdir(Path(__file__).resolve().parents[2])
    sys.exit("\n".join(findings()) or 0)
