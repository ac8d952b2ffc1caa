"""What a seed chooses. The choice does not depend on the machine."""

from dataclasses import dataclass
from enum import Enum
from random import Random

import readings_model as model
import readings_uploads  # noqa: F401 (it adds its kinds)
from readings_contract import USUAL_TIME_NAMES
from readings_inputs import KINDS, ZONES, Kind, Phase
from readings_model import Feed, Mistake, Store, Timing, Transport
from readings_resends import resend_kinds
from readings_rows import with_row_kinds
from readings_servers import MOSQUITTO, NATS, PROGRAMS
from readings_states import with_states

STORES = (Store.INFLUXDB, Store.POSTGRES, Store.THINGSBOARD, Store.INFLUXDB, Store.MARIADB, Store.VICTORIA_METRICS)
TRANSPORTS = {
    Transport.HTTP: 3,
    Transport.MQTT_LISTENER: 2,
    Transport.MQTT_SUBSCRIBER: 3,
    Transport.NATS_LISTENER: 1,
    Transport.NATS_STREAM: 1,
    Transport.DROPPED: 3,
    Transport.FOLLOWED: 3,
}
LOCAL_STYLES = (model.LOCAL_ISO, model.LOCAL_SPACED, model.LOCAL_DOTTED)
OFFSET_STYLES = (model.OFFSET_SECONDS, model.OFFSET_MILLISECONDS, model.OFFSET_MICROSECONDS)
STYLES = (*LOCAL_STYLES, *LOCAL_STYLES, *OFFSET_STYLES, model.UNIX_SECONDS, model.UNIX_MILLISECONDS)
KINDS_PER_FEED = 3


class Way(Enum):
    DIRECT = "directly"
    STATELESS = "through a stateless gateway"
    SPOOL = "through a gateway with a spool"


class Refill(Enum):
    NONE = "no refill"
    NEEDLESS = "a refill of what is there"
    AFTER_LOSS = "a refill after a loss"


@dataclass(frozen=True)
class Plan:
    site: str
    way: Way
    feeds: dict[Feed, list[Kind]]  # `init` sets up the first, and `add` the others
    outage_from: Phase
    cuts_uplink: bool  # instead of the gateway's link to the destination
    loses_replies: bool  # instead of refusing connections
    kills_gateway: bool
    refill: Refill

    @property
    def first(self) -> Feed:
        return next(iter(self.feeds))

    def programs(self) -> list[str]:
        """The servers that the seed needs."""
        brokers = {Transport.MQTT_SUBSCRIBER: MOSQUITTO, Transport.NATS_STREAM: NATS}
        transports = {feed.transport for feed in self.feeds}
        return PROGRAMS[self.first.store] + [name for transport, name in brokers.items() if transport in transports]


def draw_timing(transport: Transport, has_rows: bool, may_err: bool, dice: Random) -> Timing:
    style = dice.choice(STYLES)
    has_lines = transport in (Transport.DROPPED, Transport.FOLLOWED) and not has_rows
    mistakes = [Mistake.WRONG_ZONE] if style.is_local else []
    mistakes += [Mistake.NO_ZONE] if style.is_local and not has_lines else []
    # A NATS listener refuses what it quarantines, so its producer would have to send the message again.
    if style.needs_format and not has_lines and transport is not Transport.NATS_LISTENER:
        mistakes += [Mistake.WRONG_FORMAT] * 3
    mistake = dice.choice(mistakes) if mistakes and may_err and dice.random() < 0.6 else None
    return Timing(dice.choice(USUAL_TIME_NAMES), style, dice.choice(ZONES), mistake)


def draw_kinds(feed: Feed, dice: Random) -> list[Kind]:
    kinds = [kind for kind in KINDS if kind.suits(feed)]
    drawn = []
    for _ in range(KINDS_PER_FEED):
        drawn += dice.choices(kinds, [kind.weight for kind in kinds])
        kinds.remove(drawn[-1])
    return drawn


def draw_plan(seed: int) -> Plan:
    dice = Random(seed)
    store = STORES[seed % len(STORES)]
    maps_fields = store.is_sql and dice.random() < 0.7
    feeds: dict[Feed, list[Kind]] = {}
    for letter in "ab"[: dice.randint(1, 2)]:
        transport = dice.choices(list(TRANSPORTS), list(TRANSPORTS.values()))[0]
        has_files = transport in (Transport.DROPPED, Transport.FOLLOWED)
        has_rows = has_files and dice.random() < 0.7
        has_times = dice.random() < (0.7 if has_rows else 0.4)
        # Only `init` errs, because `add` would take a missing zone from the configuration.
        timing = draw_timing(transport, has_rows, not feeds, dice) if has_times else None
        has_one_logger = has_files and dice.random() < 0.3
        feed = Feed(f"farm{seed}{letter}", transport, timing, has_rows, has_one_logger, store, maps_fields)
        feeds[feed] = draw_kinds(feed, dice) + resend_kinds(feed)
    way = dice.choice([Way.DIRECT, Way.DIRECT, Way.STATELESS, Way.SPOOL])
    return Plan(
        site=f"site{seed}",
        way=way,
        feeds=with_states(with_row_kinds(feeds), seed),
        outage_from=dice.choice([Phase.BEFORE_START, Phase.BEFORE_START, Phase.STOPPED]),
        cuts_uplink=way is not Way.DIRECT and dice.random() < 0.5,
        loses_replies=dice.random() < 0.5,
        kills_gateway=way is not Way.DIRECT and dice.random() < 0.3,
        refill=dice.choices(list(Refill), [8, 1, 1])[0],
    )
