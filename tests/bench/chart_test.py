#!/usr/bin/env python3
"""Runs chart.py on made-up results, and reads the bars back."""

import json
import subprocess
import unittest
from pathlib import Path
from xml.etree import ElementTree


def result(name: str, ours: float, limit: float) -> str:
    return json.dumps({"name": name, "ours": ours, "limit": limit})


RESULTS = [
    result("density_readings_nats", 80, 120),
    result("wire_bytes_http_lines", 10, 18),
    result("wire_bytes_leaf", 20, 40),
    result("wire_bytes_direct", 20, 860),
]


def chart(lines: list[str]) -> subprocess.CompletedProcess[str]:
    script = Path(__file__).resolve().with_name("chart.py")
    return subprocess.run([script], input="\n".join(lines), capture_output=True, text=True, check=False)


class Chart(unittest.TestCase):
    def test_bars_show_the_latest_results_on_one_scale(self) -> None:
        drawn = chart(["a warning", result("wire_bytes_leaf", 1, 2), result("other", 5000, 0), *RESULTS])
        rows = ElementTree.fromstring(drawn.stdout).findall("{*}g")
        self.assertEqual(
            [(label.text, number.text, bar.get("width")) for label, bar, number in rows],
            [
                ("holdfast", "80", "40.0"),
                ("NATS leaf node", "120", "60.0"),
                ("holdfast, compressed HTTP lines", "10", "5.0"),
                ("holdfast, through a gateway", "20", "10.0"),
                ("NATS leaf node, compressed", "40", "20.0"),
                ("holdfast, to NATS directly", "860", "430.0"),
            ],
        )

    def test_missing_or_broken_results_draw_nothing(self) -> None:
        for last in ["", '{"name": "wire_by', result("wire_bytes_direct", 20, 0)]:
            refused = chart([*RESULTS[:-1], last])
            self.assertEqual((refused.returncode, refused.stdout), (1, ""))
            self.assertIn("run.sh density wire_bytes", refused.stderr)


if __name__ == "__main__":
    unittest.main()
