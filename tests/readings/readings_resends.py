"""A device that has missed its acknowledgements, and sends those MQTT messages again."""

import struct
from collections.abc import Sequence
from contextlib import closing
from copy import copy

from readings_inputs import KINDS, Kind, Phase, Script, Sender, kind
from readings_model import Feed, Transport
from readings_sources import MqttSource
from soak_producers import MqttProducer, mqtt_packet, mqtt_string

RISING_IDS = 16  # holdfast recognises only the resends of later messages
DUP = 0x08


class ResendingProducer(MqttProducer):
    """Each call has its own connection. A message that was sent before gets its packet id again, and DUP."""

    client_id = "resender"

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.ids: dict[tuple[str, bytes], bytes] = {}

    def publish(self, messages: Sequence[tuple[str, bytes]], retain: bool = False) -> None:
        with closing(self), self.connection() as (out, replies):
            for topic, payload in messages:
                flags = DUP * ((topic, payload) in self.ids)
                packet_id = self.ids.setdefault((topic, payload), struct.pack("!H", len(self.ids) + 1))
                out.sendall(mqtt_packet(0x32 | flags, mqtt_string(topic) + packet_id + payload))
            if any(replies.read(4) != mqtt_packet(0x40, self.ids[message]) for message in messages):
                raise OSError("no PUBACK")


@kind(lambda feed: feed.transport is Transport.MQTT_LISTENER, 0)
def resends(sender: Sender) -> Script:
    assert isinstance(sender.source, MqttSource)
    source = sender.source = copy(sender.source)
    source.producer = ResendingProducer(source.producer.port)
    yield Phase.FIRST_RUN
    sender.send([sender.object() for _ in range(RISING_IDS + 3)])
    sender.send([sender.object()], repeats=sender.readings[-3:])
    yield Phase.SECOND_RUN
    sender.send([sender.object()], repeats=sender.readings[-2:])


def resend_kinds(feed: Feed) -> list[Kind]:
    """Every listener gets them. They are never drawn, so a seed keeps its other choices."""
    return [one for one in KINDS if one.name == "resends" and one.suits(feed)]
