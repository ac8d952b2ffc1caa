"""States, of which only each subject's newest counts: in an upserted row, or as the last message at a subscriber."""

from dataclasses import replace
from random import Random

from readings_inputs import KINDS, RUNS, Kind, Phase, Script, Sender
from readings_model import JAMMED, Feed, Store

UPSERT_SHARE = 0.4


def states(sender: Sender) -> Script:
    """Three valves move. A table that upserts rejects an early state, which is requeued after a newer one."""
    for phase in RUNS:
        yield phase
        if phase is Phase.SECOND_RUN and sender.feed.upserts:
            sender.send([sender.object({"note": JAMMED}, device="valve-a")])
        sender.send([sender.object(device=f"valve-{letter}") for _ in sender.some(7) for letter in "abc"])
    while sender.feed.upserts:
        yield Phase.REJECTED
        sender.send([sender.object(device="valve-b")])


STATES = Kind("states", lambda _: False, states, 0)  # with_states() adds it, so that it changes no other choice
KINDS.append(STATES)


def with_states(feeds: dict[Feed, list[Kind]], seed: int) -> dict[Feed, list[Kind]]:
    """Adds states to seeds with only live messages. The order of a subject's files is open."""
    first = next(iter(feeds))
    if any(feed.has_files or feed.mistake for feed in feeds):
        return feeds
    upserts = first.store.is_sql and Random(f"states {seed}").random() < UPSERT_SHARE
    if not upserts and first.store is not Store.THINGSBOARD:
        return feeds
    return {replace(feed, upserts=upserts): kinds + [STATES] * (feed is first) for feed, kinds in feeds.items()}
