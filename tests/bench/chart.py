#!/usr/bin/env python3
"""Draws the disk and uplink bytes per reading beside those of a NATS leaf node, as SVG.

tests/bench/run.sh density wire_bytes | tests/bench/chart.py >docs/images/bytes.svg
"""

import json
import sys
from collections.abc import Iterable
from typing import NamedTuple


class Bar(NamedTuple):
    label: str
    benchmark: str
    field: str  # "limit" holds the other side of a comparison
    colour: str = "#1f6fb2"


GREY = "#8c959f"
PANELS = {
    "Bytes per reading on disk": [
        Bar("holdfast", "density_readings_nats", "ours"),
        Bar("NATS leaf node", "density_readings_nats", "limit", GREY),
    ],
    "Bytes per reading on the uplink": [
        Bar("holdfast, compressed HTTP lines", "wire_bytes_http_lines", "ours"),
        Bar("holdfast, through a gateway", "wire_bytes_leaf", "ours"),
        Bar("NATS leaf node, compressed", "wire_bytes_leaf", "limit", GREY),
        Bar("holdfast, to NATS directly", "wire_bytes_direct", "limit"),
    ],
}
WIDTH, LABEL_WIDTH, LONGEST_BAR, ROW_HEIGHT = 760, 270, 430, 28


def read_values(lines: Iterable[str]) -> dict[Bar, float]:
    """Ignores lines other than JSON objects. The last result of a benchmark counts."""
    results = {result.get("name"): result for result in (json.loads(line) for line in lines if line.startswith("{"))}
    values = {}
    for bars in PANELS.values():
        for bar in bars:
            value = results.get(bar.benchmark, {}).get(bar.field)
            if not isinstance(value, (int, float)) or value <= 0:
                raise ValueError(f"the input has no result for {bar.benchmark}")
            values[bar] = float(value)
    return values


def draw(values: dict[Bar, float]) -> str:
    """All bars start at zero and share one scale."""
    scale = LONGEST_BAR / max(values.values())
    shapes = []
    y = 0
    for heading, bars in PANELS.items():
        y += ROW_HEIGHT
        shapes.append(f'<text x="16" y="{y}" font-weight="bold">{heading}</text>')
        for bar in bars:
            y += ROW_HEIGHT
            width = values[bar] * scale
            shapes.append(
                f'<g><text x="16" y="{y}">{bar.label}</text>'
                f'<rect x="{LABEL_WIDTH}" y="{y - 14}" width="{width:.1f}" height="18" fill="{bar.colour}"/>'
                f'<text x="{LABEL_WIDTH + width + 6:.1f}" y="{y}">{values[bar]:.0f}</text></g>'
            )
        y += ROW_HEIGHT // 2
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}"',
        ' role="img" font-family="sans-serif" font-size="14">',
        "<title>Disk and uplink bytes per reading, for holdfast and a NATS leaf node</title>",
        '<rect width="100%" height="100%" fill="white"/>',
    ]
    return "\n".join([*head, *shapes, "</svg>"])


if __name__ == "__main__":
    if sys.argv[1:]:
        sys.exit(__doc__)
    try:
        print(draw(read_values(sys.stdin)))
    except ValueError as error:
        sys.exit(f"cannot draw the chart: {error}. Give it the output of tests/bench/run.sh density wire_bytes.")
