"""Uploads that stall while their file is open."""

import time

from field_host import wait_until
from readings_inputs import RUNS, Script, Sender, kind
from readings_model import Transport
from readings_sources import FileSource
from soak_producers import PATIENCE_S


def await_scan(sender: Sender, source: FileSource, name: str) -> None:
    """Files go oldest first. So once this one is claimed, the device has judged all that were there before."""
    reading = sender.object()
    reading.file = f"{name}-{reading.file}"
    sender.send([reading])
    if not wait_until(lambda: not (source.directory / reading.file).exists(), PATIENCE_S):
        raise OSError(f"the device does not take {reading.file}")


@kind(lambda feed: feed.transport is Transport.DROPPED and feed.mistake is None, 4)
def stalled_upload(sender: Sender) -> Script:
    """It writes under the final name, and pauses within its last row."""
    source = sender.source
    assert isinstance(source, FileSource)
    yield sender.dice.choice(RUNS)
    await_scan(sender, source, "before")
    readings = [sender.object() for _ in sender.some()]
    text = source.text(readings, has_header=True)
    cut = len(text.rstrip()) - sender.dice.randint(1, 3)
    for reading in readings:
        reading.sent_at = time.time_ns()
    sender.readings += readings
    with open(source.directory / readings[0].file, "wb", buffering=0) as file:
        file.write(text[:cut])
        for name in ("claimed", "stored"):  # the second claim follows the commit of the first
            await_scan(sender, source, name)
        file.write(text[cut:])
