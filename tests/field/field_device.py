"""A device, its producers, and the list of everything that they have produced."""

import json
import math
import shutil
import time
from contextlib import ExitStack
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from random import Random

from field_clock import HostClock
from field_host import Host, Json, reserve_port, wait_until
from field_hub import SPOOL, Hub
from field_logger import Logger
from field_outbox import Application
from field_relay import Relay
from soak_producers import HOST, DirectoryProducer, HttpProducer, MqttProducer

PHOTO_BYTES = (2_000, 20_000, 300_000)  # the largest travels in parts
PIECE_BYTES = 8 << 20


class Uplink(Enum):
    FREE = "a free link"
    BUDGET = "a budget"
    STICK = "only sticks"


class BootClock(Enum):
    NTP = "NTP"
    UNSET = "a clock in 1970"
    RESUMED = "the clock of its last shutdown"


@dataclass(frozen=True)
class DevicePlan:
    name: str
    uplink: Uplink
    boot_clock: BootClock


@dataclass
class Message:
    id: str
    subject: str
    content: Json | bytes
    made: float
    # When the device had certainly accepted it. A file is known to be accepted only after a `sync`.
    accepted_by: float = math.inf
    # Set by a destructive event that may have destroyed it.
    endangered: bool = False
    # It was still queued when the device began to evict.
    may_be_evicted: bool = False
    # The code in the site's `losses` that accounts for it, if the hub cannot count it.
    loss_code: str | None = None


class Device(Host):
    service_command = "run"

    def __init__(
        self, plan: DevicePlan, program: Path, directory: Path, clock: HostClock, hub: Hub, cleanup: ExitStack
    ) -> None:
        super().__init__(plan.name, program, directory, clock, cleanup)
        self.plan = plan
        self.hub = hub
        self.sites = [plan.name]  # the last is the current name
        self.messages: list[Message] = []
        self.messages_on_former_cards = 0
        self.link = Relay(hub.gateways[0].port)
        cleanup.callback(self.link.close)
        self.http_port = reserve_port(cleanup)
        self.mqtt_port = reserve_port(cleanup)
        self.max_records: int | None = None
        self.evicts = True
        self.expect_every = ""
        self.more_tables = ""  # targets and routes, which come before the usual routes
        self.is_on = False
        self.clock_at_shutdown = clock.true_time.now() - 3600
        self.has_used_stick = False
        self.keys = 0
        self.application = Application(clock.true_time)
        self.application_port = self.application.listen(cleanup)
        self.takes_messages = False
        self.keeps_delivered = False
        self.records_films = False
        self.has_new_card = False
        self.erase_files()
        self.run("keygen", "spool.key")
        self.add_key()

    @property
    def site(self) -> str:
        return self.sites[-1]

    @property
    def public_key(self) -> str:
        return (self.directory / f"device-{self.keys}.key.pub").read_text().strip()

    def add_key(self) -> None:
        self.keys += 1
        self.run("keygen", "--pair", f"device-{self.keys}.key")

    def erase_state(self) -> None:
        super().erase_state()
        self.has_new_card = True

    def erase_files(self) -> None:
        for name in ("camera", "logger"):
            shutil.rmtree(self.directory / name, ignore_errors=True)
            (self.directory / name).mkdir()
        self.logger = Logger(self.directory / "logger")

    def is_listening(self, status: Json) -> bool:
        return all(source["state"] == "flowing" for source in status["sources"])

    def configuration(self) -> str:
        link = ""
        if self.plan.uplink is not Uplink.STICK:
            link = f'url = "{"https" if self.hub.plan.has_tls else "http"}://{HOST}:{self.link.port}"\n'
            link += f'tls_ca = "{self.hub.directory}/ca.pem"\n' if self.hub.plan.has_tls else ""
        if self.plan.uplink is Uplink.BUDGET:
            link += 'uplinks = ["modem"]\n\n[[uplink]]\nname = "modem"\nbudget = "20MB/day"\n'
        limit = f"max_records = {self.max_records}\n" if self.max_records else ""
        limit += 'evict = ["low"]\n' if self.max_records and self.evicts else ""
        limit += 'keep_delivered = "365d"\n' if self.keeps_delivered else ""
        return f"""[appliance]
site = "{self.site}"
state_dir = "state"

{SPOOL}{limit}
[[source]]
name = "http"
type = "http"
listen = "{HOST}:{self.http_port}"
batch = {100 + self.reloads % 2}
{f'expect_every = "{self.expect_every}"' if self.expect_every else ""}

[[source]]
name = "mqtt"
type = "mqtt"
listen = "{HOST}:{self.mqtt_port}"

[[source]]
name = "camera"
type = "directory"
directory = "{self.directory}/camera"
subject = "photo.camera"
ready = "renamed"
{f"pieces_above = {PIECE_BYTES}" if self.records_films else ""}

[[source]]
name = "logger"
type = "directory"
directory = "{self.directory}/logger"
subject = "reading.csv"
include = ["*.csv"]
follow = true
split = "csv"

[[target]]
name = "hub"
type = "gateway"
gateway_key = "{self.hub.keys[-1]}.pub"
key_file = "device-{self.keys}.key"
{link}
{self.more_tables}
[[route]]
subjects = ["alarm.>"]
targets = ["hub"]
priority = "urgent"

[[route]]
subjects = [">"]
targets = ["hub"]
priority = "low"

{self.downlink() if self.takes_messages else ""}
"""

    def downlink(self) -> str:
        return f"""[[source]]
name = "commands"
type = "gateway"
target = "hub"

[[target]]
name = "application"
type = "http"
url = "http://{HOST}:{self.application_port}/"
keep_order = true

[[route]]
sources = ["commands"]
subjects = ["cmd.>"]
targets = ["application"]
"""

    def boot(self) -> None:
        """Switches the device on, if it is off, without starting the service."""
        if self.is_on:
            return
        self.is_on = True
        if self.plan.boot_clock is BootClock.RESUMED:
            self.clock.boot(self.clock_at_shutdown)
        else:
            self.clock.boot()
        if self.plan.boot_clock is BootClock.NTP:
            self.clock.synchronise()

    def start(self) -> None:
        self.boot()
        super().start()

    def cut_power(self) -> None:
        self.kill()
        if self.is_on:
            self.clock_at_shutdown = self.clock.now()
        self.is_on = False

    def shut_down(self) -> None:
        if self.process:
            self.status()  # some alerts end with time
        self.stop()
        self.cut_power()

    def sync(self, timeout_s: int, *options: str) -> Json:
        self.boot()
        report = super().sync(timeout_s, *options)
        local = [source for source in report["sources"] if source["name"] != "commands"]
        if local and all(source["complete"] for source in local):
            now = self.clock.true_time.now()
            for message in self.messages:
                message.accepted_by = min(message.accepted_by, now)
        return report

    def load(self, stick: Path, *options: str) -> None:
        self.boot()
        self.has_used_stick = True
        self.carry("load", stick, *options)

    def new_message(self, subject: str, dice: Random) -> Message:
        identifier = f"{self.name}-{len(self.messages)}"
        content = {"id": identifier, "value": dice.randrange(-(10**6), 10**6) / 8}
        self.messages.append(Message(identifier, subject, content, self.clock.true_time.now()))
        return self.messages[-1]

    def send(self, kind: str, protocol: str, count: int, dice: Random) -> None:
        """Sends readings or alarms to the running service, by "http" or "mqtt"."""
        producer = HttpProducer(self.http_port) if protocol == "http" else MqttProducer(self.mqtt_port)
        for _ in range(count):
            message = self.new_message(f"{kind}.{protocol}", dice)

            def is_accepted() -> bool:
                try:
                    producer.send(kind, message.id, json.dumps(message.content).encode())
                except OSError:
                    if self.max_records is None:
                        raise
                    return False  # a full spool refuses messages until it has evicted others
                return True

            if not wait_until(is_accepted):
                raise OSError(f"{self.name} does not accept {message.id}")
            message.accepted_by = self.clock.true_time.now()

    def offer(self, message: Message) -> bool:
        """Posts a reading once, and returns whether it was accepted."""
        try:
            HttpProducer(self.http_port).send("reading", message.id, json.dumps(message.content).encode())
        except OSError:
            return False
        message.accepted_by = self.clock.true_time.now()
        return True

    def log_rows(self, count: int, dice: Random) -> None:
        for _ in range(count):
            content = self.new_message("reading.csv", dice).content
            assert isinstance(content, dict)
            # Without a date and a time, a ring file would repeat its rows.
            content["time"] = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(self.clock.true_time.now()))
            self.logger.log(content)

    def take_photo(self, dice: Random) -> None:
        message = self.new_message("photo.camera", dice)
        message.content = dice.randbytes(dice.choice(PHOTO_BYTES))
        DirectoryProducer(self.directory / "camera").send("photo", message.id, message.content)

    def record_film(self, dice: Random) -> None:
        """It travels in two or three pieces, which compress well."""
        message = self.new_message("photo.camera", dice)
        frame = dice.randbytes(10_007)
        message.content = frame * (dice.randint(PIECE_BYTES, 5 * PIECE_BYTES // 2) // len(frame) + 1)
        DirectoryProducer(self.directory / "camera").send("photo", message.id, message.content)
